// Encoding and recovery of Raft state in the metadata journal.
//
//   record      u8 1 │ hard state
//               u8 2 │ entry        truncates the log from its index, unless it is a duplicate
//               u8 3 │ members      initial membership of a log that starts at entry 1
//   snapshot    u16 version (1) │ hard state │ i64 index │ i64 term │ members │ metadata state
//   hard state  i64 term │ bool voted │ 16B candidate
//
// A snapshot includes the hard state because it may replace the only record of it. Later records
// can hold an older hard state, so the higher term wins, and within a term a vote wins.

import { toHex } from '../../../base/bytes.ts'
import { ByteReader, ByteWriter, Truncated } from '../../../base/cursor.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Restored } from '../../../core/raft/types.ts'
import type { Entry, HardState, Members, Snapshot } from '../../../model/cluster/raft.ts'
import { nodeId } from '../../../model/ids.ts'
import type { RecoveredShard } from '../../../storage/journal/journal.ts'
import { ENTRY, MEMBERS } from '../../../wire/peer/entry.ts'

const KIND_HARD_STATE = 1
const KIND_ENTRY = 2
const KIND_FOUNDED = 3
const VERSION = 1

const NO_MEMBERS: Members = { voters: [], learners: [] }

export function hardStateRecord(hardState: HardState): Uint8Array {
  const w = new ByteWriter(32).u8(KIND_HARD_STATE)
  writeHardState(w, hardState)
  return w.finish()
}

export function entryRecord(entry: Entry): Uint8Array {
  const w = new ByteWriter(128).u8(KIND_ENTRY)
  ENTRY.write(w, entry)
  return w.finish()
}

export function foundedRecord(members: Members): Uint8Array {
  const w = new ByteWriter(64).u8(KIND_FOUNDED)
  MEMBERS.write(w, members)
  return w.finish()
}

export function encodeShardSnapshot(hardState: HardState, snapshot: Snapshot): Uint8Array {
  const w = new ByteWriter(128 + snapshot.data.length).u16(VERSION)
  writeHardState(w, hardState)
  w.i64(snapshot.index).i64(snapshot.term)
  MEMBERS.write(w, snapshot.members)
  return w.raw(snapshot.data).finish()
}

/** Throws DAMAGED. */
export function restoreShard(shard: number, found: RecoveredShard): Restored {
  try {
    return restore(found)
  } catch (error) {
    if (!(error instanceof Truncated)) throw error
    const message = `metadata shard ${shard} in the journal cannot be read: ${error.message}`
    throw new EastGuardError('DAMAGED', message, { cause: error })
  }
}

function restore({ snapshot: bytes, records }: RecoveredShard): Restored {
  let hardState: HardState = { term: 0, vote: undefined }
  let snapshot: Snapshot | undefined
  let members = NO_MEMBERS
  const entries: Entry[] = []
  if (bytes !== undefined) {
    const read = decodeShardSnapshot(bytes)
    hardState = read.hardState
    snapshot = read.snapshot
  }
  for (const { bytes: record } of records) {
    const r = new ByteReader(record)
    const kind = r.u8()
    if (kind === KIND_HARD_STATE) hardState = later(hardState, readHardState(r))
    else if (kind === KIND_FOUNDED) members = MEMBERS.read(r)
    else if (kind === KIND_ENTRY) {
      const entry = ENTRY.read(r)
      if (entry.index <= (snapshot?.index ?? 0)) continue
      // A checkpoint rewrote this entry and may have crashed midway. Do not truncate: later entries
      // may have been acknowledged.
      if (entries[entry.index - (entries[0]?.index ?? 0)]?.term === entry.term) continue
      while ((entries.at(-1)?.index ?? 0) >= entry.index) entries.pop()
      entries.push(entry)
    } else throw new Truncated(`unknown record kind ${kind}`)
    r.done()
  }
  return { hardState, snapshot, entries, members }
}

function later(known: HardState, read: HardState): HardState {
  if (read.term !== known.term) return read.term > known.term ? read : known
  return read.vote === undefined ? known : read
}

function decodeShardSnapshot(bytes: Uint8Array): {
  readonly hardState: HardState
  readonly snapshot: Snapshot
} {
  const r = new ByteReader(bytes)
  const version = r.u16()
  if (version !== VERSION) throw new Truncated(`unsupported shard snapshot version ${version}`)
  const hardState = readHardState(r)
  const index = r.i64()
  const term = r.i64()
  const members = MEMBERS.read(r)
  return { hardState, snapshot: { index, term, members, data: r.raw(r.left) } }
}

function writeHardState(w: ByteWriter, { term, vote }: HardState): void {
  w.i64(term).bool(vote !== undefined)
  if (vote !== undefined) w.hex(vote)
}

function readHardState(r: ByteReader): HardState {
  const term = r.i64()
  return { term, vote: r.bool() ? nodeId(toHex(r.raw(16))) : undefined }
}
