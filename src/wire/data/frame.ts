// Data port framing. A frame holds one message: a header (`head`) followed by any entries.
//
//   u32 length │ u32 CRC32C │ u8 kind │ u32 count of entries │ u32 bytes of the head │ head │ entries
//              └──────────── covers kind to head ────────────────────────────────────┘
//
// `length` counts the bytes after it. Entries have their own checksums and are not covered again.
// The CRC covers their count, so a missing entry is detected.

import { putU32 } from '../../base/bytes.ts'
import { crc32c, crc32cOf } from '../../base/checksum.ts'
import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import type { VersionRange } from '../../model/cluster/versions.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ENVELOPE_BYTES } from '../../model/segment/entry.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { EncodedEntries } from './entries.ts'

/** 'EGDL', the data port's magic number. */
export const DATA_MAGIC = 0x4547444c
export const DATA_VERSION = 3
export const DATA_VERSIONS: VersionRange = { min: 3, max: DATA_VERSION }

/** Target frame size, to limit head-of-line blocking. A larger entry gets its own frame. */
export const DATA_FRAME_BYTES_TARGET: number = MIB
/** Largest accepted frame, excluding the length field: the largest entry plus headroom. */
export const DATA_FRAME_BYTES_MAX: number = BATCH_BYTES_MAX + ENVELOPE_BYTES + 2 * MIB

const LENGTH_BYTES = 4
const CRC_AT = 4
const KIND_AT = 8
const HEAD_BYTES_AT = 13
const HEAD_AT = 17

/** The buffers of one frame: its head, then the pieces of the entries. */
export function frameOf(
  kind: number,
  head: (w: ByteWriter) => void,
  { count, bytes, pieces }: EncodedEntries,
  capacity: number = 128,
): readonly Uint8Array[] {
  const w = new ByteWriter(capacity).u32(0).u32(0).u8(kind).u32(count).u32(0)
  head(w)
  const { size } = w
  w.setU32(0, size - LENGTH_BYTES + bytes)
  w.setU32(HEAD_BYTES_AT, size - HEAD_AT)
  const begin = w.finish()
  putU32(begin, CRC_AT, crc32cOf(begin, KIND_AT, size))
  return [begin, ...pieces]
}

/** A frame without entries, whose head ends in `blob`. That is not copied, so it must not change. */
export function frameWithBlob(
  kind: number,
  head: (w: ByteWriter) => void,
  blob: Uint8Array,
): readonly Uint8Array[] {
  const w = new ByteWriter(32).u32(0).u32(0).u8(kind).u32(0).u32(0)
  head(w)
  const size = w.u32(blob.length).size + blob.length
  w.setU32(0, size - LENGTH_BYTES)
  w.setU32(HEAD_BYTES_AT, size - HEAD_AT)
  const begin = w.finish()
  putU32(begin, CRC_AT, crc32c(blob, crc32cOf(begin, KIND_AT, begin.length)))
  return [begin, blob]
}

export interface OpenedFrame {
  readonly kind: number
  readonly head: ByteReader
  readonly entries: number
  /** Byte offset of the first entry in the frame. */
  readonly entriesAt: number
}

/** Parses a frame without its length field. Throws Truncated. */
export function openFrame(frame: Uint8Array): OpenedFrame {
  const r = new ByteReader(frame)
  const crc = r.u32()
  const kind = r.u8()
  const entries = r.u32()
  const headBytes = r.u32()
  const headAt = r.at
  r.raw(headBytes)
  if (crc32cOf(frame, KIND_AT - LENGTH_BYTES, r.at) !== crc) {
    throw new Truncated('frame checksum does not match')
  }
  return { kind, head: new ByteReader(frame, headAt, r.at), entries, entriesAt: r.at }
}
