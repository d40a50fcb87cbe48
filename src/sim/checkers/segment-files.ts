// Segment file parser, independent of the storage code that it is used to check.
//
//   file    header page │ block │ block │ ...
//   pack    u32 n │ directory of n bytes │ the blocks of each segment │ directory │ u32 n
//   block   48-byte header │ 48 bytes per piece │ entries
//   entry   88-byte envelope │ batch

import { toHex } from '../../base/bytes.ts'
import { ByteReader } from '../../base/cursor.ts'
import type { SimDisk } from '../ports/disk.ts'

export const HEADER_PAGE_BYTES = 4096
const BLOCK_MAGIC = 0x45475342
const ENVELOPE_BYTES = 88
/** Envelope bytes that may differ between replicas: the checksum and the high watermark. */
const UNEQUAL: readonly (readonly [from: number, to: number])[] = [
  [0, 4],
  [64, 72],
]

/** Entries by `<topic id>/<range>/<segment>` and entry number. */
export type SegmentFiles = ReadonlyMap<string, ReadonlyMap<number, Uint8Array>>

/** A segment's blocks, in its own file or in a pack. */
export interface Copy {
  readonly path: string
  readonly isPacked: boolean
  /** The position of `blocks` in the file. */
  readonly at: number
  readonly blocks: Uint8Array
}

/** The copies by `<topic id>/<range>/<segment>`, as a running broker sees them. */
export function currentCopies(disk: SimDisk): ReadonlyMap<string, Copy> {
  const paths = disk.paths().filter((path) => /^topics\/.*\.(log|pack)$/.test(path))
  return copiesIn(paths.map((path) => [path, disk.bytesOf(path)]))
}

/** The copies that would survive a power cut now. */
export function durableCopies(disk: SimDisk): ReadonlyMap<string, Copy> {
  return copiesIn([...disk.durable(['topics/'])])
}

/** A pack takes precedence over a segment's own file, and over older packs. */
function copiesIn(files: readonly (readonly [string, Uint8Array])[]): ReadonlyMap<string, Copy> {
  const found = new Map<string, Copy>()
  const at = HEADER_PAGE_BYTES
  for (const [path, bytes] of files) {
    const segment = segmentOf(path)
    if (segment !== undefined)
      found.set(segment, { path, isPacked: false, at, blocks: bytes.subarray(at) })
  }
  const packs = files.filter(([path, bytes]) => path.endsWith('.pack') && bytes.length > 0)
  for (const [path, bytes] of packs.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    for (const [segment, copy] of copiesInPack(path, bytes)) found.set(segment, copy)
  }
  return found
}

function* copiesInPack(path: string, bytes: Uint8Array): Generator<readonly [string, Copy]> {
  // After the directory's length, checksum and format.
  const r = new ByteReader(bytes, 12)
  for (let left = r.u32(); left > 0; left--) {
    r.text()
    const segment = `${toHex(r.raw(16))}/${r.u32()}/${r.i64()}`
    const at = r.u32()
    yield [segment, { path, isPacked: true, at, blocks: bytes.subarray(at, at + r.u32()) }]
  }
}

export function segmentFiles(disk: SimDisk): SegmentFiles {
  return entriesBySegment(currentCopies(disk))
}

function entriesBySegment(copies: ReadonlyMap<string, Copy>): SegmentFiles {
  return new Map(Array.from(copies, ([segment, { blocks }]) => [segment, entriesOf(blocks)]))
}

/** The entries in segment files that a power cut would lose. */
export function* unsyncedEntries(disk: SimDisk): Generator<{
  readonly segment: string
  readonly entry: number
  readonly batch: Buffer
}> {
  const durable = entriesBySegment(durableCopies(disk))
  for (const [segment, entries] of segmentFiles(disk)) {
    const kept = durable.get(segment)
    for (const [entry, bytes] of entries) {
      const same = kept?.get(entry)
      if (same !== undefined && Buffer.compare(same, bytes) === 0) continue
      yield { segment, entry, batch: Buffer.from(bytes.subarray(ENVELOPE_BYTES)) }
    }
  }
}

/** The batch of entry `end - 1`, from the first disk that has it in a segment file. */
export function lastEntry(disks: readonly SimDisk[], key: string, end: number): Buffer | undefined {
  for (const disk of disks) {
    const copy = currentCopies(disk).get(key)
    const entry = copy && entriesOf(copy.blocks).get(end - 1)
    if (entry !== undefined) return Buffer.from(entry.subarray(ENVELOPE_BYTES))
  }
  return undefined
}

function segmentOf(path: string): string | undefined {
  const match = /^topics\/.*-([0-9a-f]{32})\/range-(\d+)\/(\d{20})\.log$/.exec(path)
  return match === null ? undefined : `${match[1]}/${match[2]}/${Number(match[3])}`
}

/** Entries by number, with the bytes that may differ between replicas zeroed. */
function entriesOf(bytes: Uint8Array): ReadonlyMap<number, Uint8Array> {
  const found = new Map<number, Uint8Array>()
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = 0; at + 48 <= bytes.length; ) {
    const headerBytes = view.getUint32(at + 8)
    const end = at + headerBytes + view.getUint32(at + 12)
    if (view.getUint32(at) !== BLOCK_MAGIC || end > bytes.length) break
    for (let entry = at + headerBytes; entry + ENVELOPE_BYTES <= end; ) {
      const next = entry + ENVELOPE_BYTES + view.getUint32(entry + 80)
      const copy = bytes.slice(entry, next)
      for (const [from, to] of UNEQUAL) copy.fill(0, from, to)
      found.set(Number(view.getBigUint64(entry + 32)), copy)
      entry = next
    }
    at = end
  }
  return found
}
