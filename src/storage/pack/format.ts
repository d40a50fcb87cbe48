// The format of a pack, `topics/packs/<number>.pack`:
//
//   | u32 n | directory | the blocks of each segment ... | directory | u32 n |
//
//   directory (n bytes)   u32 CRC32C of the rest | u32 format | u32 count | entries
//   entry                 text topic name | 16B topic id | u32 range | u64 segment | u32 position | u32 bytes
//
// A segment's blocks are the bytes of its segment file (format 1) after the header page, and have
// their own checksums. The directory is stored twice, because without it no segment can be found.

import { concatBytes, getU32, putU32 } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { TOPICS_DIR } from '../segment/paths.ts'

export const PACKS_DIR: string = `${TOPICS_DIR}/packs`
export const LENGTH_BYTES = 4

const FORMAT = 1
const CRC_BYTES = 4

export interface PackedSegment {
  readonly topicName: string
  readonly key: SegmentKey
}

export interface PackEntry extends PackedSegment {
  /** Of the segment's first block in the pack. */
  readonly position: number
  readonly bytes: number
}

export interface SegmentBlocks extends PackedSegment {
  readonly blocks: Uint8Array
}

const ENTRIES: s.Schema<readonly PackEntry[]> = s.list(
  s.struct({
    topicName: s.text,
    key: s.struct({ topicId: TOPIC_ID, range: s.u32, segment: s.u53 }),
    position: s.u32,
    bytes: s.u32,
  }),
)

export function packPath(number: number): string {
  return `${PACKS_DIR}/${String(number).padStart(12, '0')}.pack`
}

/** Undefined unless the name is that of a pack, perhaps with a further extension. */
export function packNumberOf(fileName: string): number | undefined {
  return /^\d{12}\.pack/.test(fileName) ? Number.parseInt(fileName, 10) : undefined
}

export function encodePack(segments: readonly SegmentBlocks[]): {
  readonly entries: readonly PackEntry[]
  readonly buffers: readonly Uint8Array[]
} {
  const entriesFrom = (start: number): readonly PackEntry[] => {
    let end = start
    return segments.map(({ topicName, key, blocks: { length: bytes } }) => {
      end += bytes
      return { topicName, key, position: end - bytes, bytes }
    })
  }
  // The size of a directory does not depend on the positions in it.
  const entries = entriesFrom(encodeEnds(entriesFrom(0)).head.length)
  const { head, tail } = encodeEnds(entries)
  return { entries, buffers: [head, concatBytes(segments.map(({ blocks }) => blocks)), tail] }
}

/** The first and last bytes of a pack, each with a copy of the directory. */
export function encodeEnds(entries: readonly PackEntry[]): {
  readonly head: Uint8Array
  readonly tail: Uint8Array
} {
  const writer = new ByteWriter().u32(0).u32(FORMAT)
  ENTRIES.write(writer, entries)
  const directory = writer.finish()
  putU32(directory, 0, crc32c(directory.subarray(CRC_BYTES)))
  const length = new ByteWriter().u32(directory.length).finish()
  return { head: concatBytes([length, directory]), tail: concatBytes([directory, length]) }
}

/** Undefined if this copy is damaged. Throws DATA_DIR_NEWER. */
export function decodeDirectory(bytes: Uint8Array, path: string): readonly PackEntry[] | undefined {
  if (bytes.length <= 2 * CRC_BYTES) return undefined
  if (getU32(bytes, 0) !== crc32c(bytes.subarray(CRC_BYTES))) return undefined
  const reader = new ByteReader(bytes, CRC_BYTES)
  const format = reader.u32()
  if (format === FORMAT) return ENTRIES.read(reader)
  const message = `${path} has format ${format}, this version supports ${FORMAT}`
  throw new EastGuardError('DATA_DIR_NEWER', message)
}
