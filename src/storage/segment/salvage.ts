// Salvage files preserve a damaged segment's valid WAL entries before the WAL is reused. The
// entries follow a gap, so they cannot go into the segment file until `repair` rebuilds it.
//
//   <segment>.salvage    a checksummed file of entries (envelope, batch) in entry order
//
// A lost entry whose number and offsets are known is stored as a hole.

import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import { isHole } from '../../model/batch/hole.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  putEnvelope,
  type SegmentRef,
} from '../../model/segment/entry.ts'
import type { Disk } from '../../ports/disk.ts'
import { directoryOf, readChecked, writeChecked } from '../checked-file.ts'
import { entriesIn } from './check.ts'

function salvagePath(base: string): string {
  return `${base}.salvage`
}

/** Durably merges entries into the salvage file. */
export async function addSalvage(
  disk: Disk,
  base: string,
  ref: SegmentRef,
  entries: readonly Entry[],
): Promise<void> {
  const path = salvagePath(base)
  const all = new Map<number, Entry>()
  for (const entry of entries) all.set(entry.entryNumber, entry)
  for (const entry of await readSalvage(disk, base, ref).catch(() => [])) {
    if (all.has(entry.entryNumber) && isHole(entry.batch)) continue
    all.set(entry.entryNumber, entry)
  }
  const parts: Uint8Array[] = []
  for (const entry of [...all.values()].sort((a, b) => a.entryNumber - b.entryNumber)) {
    const envelope = new Uint8Array(ENVELOPE_BYTES)
    putEnvelope(envelope, 0, ref, entry)
    parts.push(envelope, entry.batch)
  }
  assert(parts.length > 0, 'a salvage file must have entries')
  let dir = directoryOf(path)
  await disk.makeDir(dir)
  while (dir !== '.') {
    dir = directoryOf(dir)
    await disk.syncDir(dir)
  }
  await writeChecked(disk, path, concatBytes(parts))
}

/** Empty if there is no salvage file. Throws DAMAGED if it is corrupt. */
export async function readSalvage(
  disk: Disk,
  base: string,
  ref: SegmentRef,
): Promise<readonly Entry[]> {
  const content = await readChecked(disk, salvagePath(base))
  return content === undefined ? [] : entriesIn(ref, content).map(({ entry }) => entry)
}
