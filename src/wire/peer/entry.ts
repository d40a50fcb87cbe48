// Codec for Raft entries and memberships. These layouts are stored on disk and must not change. A
// new layout needs a new payload kind; readers reject unknown kinds.
//
//   entry     u64 index │ u64 term │ payload
//   payload   u8 0                                empty
//             u8 1 │ text id │ blob data          command
//             u8 2 │ text id │ members            members
//   members   u8 count, 16B voters │ u8 count, 16B learners
//
// Numbers have a fixed width so that they are readable in a hex dump.

import { unreachable } from '../../base/assert.ts'
import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import type { Entry, Members, Payload } from '../../model/cluster/raft.ts'
import { readNodeIds, writeNodeIds } from '../../model/id-bytes.ts'
import { readBlobCopy } from './fields.ts'

const EMPTY = 0
const COMMAND = 1
const MEMBERS = 2

const ENTRY_BYTES_MIN = 17

export function writeEntry(w: ByteWriter, entry: Entry): void {
  w.i64(entry.index).i64(entry.term)
  writePayload(w, entry.payload)
}
export function readEntry(r: ByteReader): Entry {
  return { index: r.u53(), term: r.u53(), payload: readPayload(r) }
}

export function writePayload(w: ByteWriter, payload: Payload): void {
  switch (payload.kind) {
    case 'empty':
      w.u8(EMPTY)
      return
    case 'command':
      w.u8(COMMAND).text(payload.id).blob(payload.data)
      return
    case 'members':
      w.u8(MEMBERS).text(payload.id)
      writeMembers(w, payload.members)
      return
    default:
      unreachable(payload)
  }
}
export function readPayload(r: ByteReader): Payload {
  const kind = r.u8()
  switch (kind) {
    case EMPTY:
      return { kind: 'empty' }
    case COMMAND:
      return { kind: 'command', id: r.text(), data: readBlobCopy(r) }
    case MEMBERS:
      return { kind: 'members', id: r.text(), members: readMembers(r) }
    default:
      throw new Truncated(`unknown payload kind ${kind}`)
  }
}

export function writeMembers(w: ByteWriter, members: Members): void {
  writeNodeIds(w, members.voters)
  writeNodeIds(w, members.learners)
}
export function readMembers(r: ByteReader): Members {
  return { voters: readNodeIds(r), learners: readNodeIds(r) }
}

/** Writes a u32 count followed by consecutive entries. */
export function writeEntries(w: ByteWriter, entries: readonly Entry[]): void {
  w.u32(entries.length)
  for (const entry of entries) writeEntry(w, entry)
}
/** `first`, if given, is the required index of the first entry. */
export function readEntries(r: ByteReader, first?: number): readonly Entry[] {
  const entries: Entry[] = []
  let index = first
  for (let left = r.count(ENTRY_BYTES_MIN); left > 0; left--) {
    const entry = readEntry(r)
    if (index !== undefined && entry.index !== index) {
      throw new Truncated(`expected entry ${index}, got ${entry.index}`)
    }
    index = entry.index + 1
    entries.push(entry)
  }
  return entries
}
