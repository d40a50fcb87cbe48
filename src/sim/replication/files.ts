// Segment file parser, independent of the storage code that it is used to check.
//
//   file    header page │ block │ block │ ...
//   block   48-byte header │ 48 bytes per piece │ entries
//   entry   88-byte envelope │ batch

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

export function segmentFiles(disk: SimDisk): SegmentFiles {
  const found = new Map<string, ReadonlyMap<number, Uint8Array>>()
  for (const path of disk.paths()) {
    const segment = segmentOf(path)
    if (segment !== undefined) found.set(segment, entriesOf(disk.bytesOf(path)))
  }
  return found
}

/** The entries that would survive a power cut now. */
function durableFiles(disk: SimDisk): SegmentFiles {
  const found = new Map<string, ReadonlyMap<number, Uint8Array>>()
  for (const [path, bytes] of disk.durable(['topics/'])) {
    const segment = segmentOf(path)
    if (segment !== undefined) found.set(segment, entriesOf(bytes))
  }
  return found
}

/** The entries in segment files that a power cut would lose. */
export function* unsyncedEntries(disk: SimDisk): Generator<{
  readonly segment: string
  readonly entry: number
  readonly batch: Buffer
}> {
  const durable = durableFiles(disk)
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
    const path = disk.paths().find((one) => segmentOf(one) === key)
    const entry = path === undefined ? undefined : entriesOf(disk.bytesOf(path)).get(end - 1)
    if (entry !== undefined) return Buffer.from(entry.subarray(ENVELOPE_BYTES))
  }
  return undefined
}

export function segmentOf(path: string): string | undefined {
  const match = /^topics\/.*-([0-9a-f]{32})\/range-(\d+)\/(\d{20})\.log$/.exec(path)
  return match === null ? undefined : `${match[1]}/${match[2]}/${Number(match[3])}`
}

/** Entries by number, with the bytes that may differ between replicas zeroed. */
function entriesOf(bytes: Uint8Array): ReadonlyMap<number, Uint8Array> {
  const found = new Map<number, Uint8Array>()
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = HEADER_PAGE_BYTES; at + 48 <= bytes.length; ) {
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
