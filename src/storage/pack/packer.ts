// Flushes tiny segments together into a pack. A segment that is packed already moves to the new pack
// with its additional block.

import { concatBytes } from '../../base/bytes.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../model/limits.ts'
import type { BuiltBlock } from '../segment/block.ts'
import { HEADER_PAGE_BYTES } from '../segment/format.ts'
import { segmentBase, UNNAMED } from '../segment/paths.ts'
import type { SegmentEnv } from '../segment/types.ts'
import type { Segment } from '../segment-log.ts'
import type { SegmentBlocks } from './format.ts'

/** Fewer segments get a file each, which is simpler to inspect and to delete. */
const PACK_SEGMENTS_MIN = 8
/** Removing a segment rewrites its pack, so packs are small. */
const PACK_SEGMENTS_MAX = 256
const PACK_BYTES_MAX = 512 * 1024
const CONCURRENT_READS = 4

export class Packer {
  private readonly env: SegmentEnv

  constructor(env: SegmentEnv) {
    this.env = env
  }

  /** Whether this many tiny segments should share a pack. */
  isWorthwhile(count: number): boolean {
    return count >= (this.env.options.packSegmentsMin ?? PACK_SEGMENTS_MIN)
  }

  /** Whether the segment is tiny, has no file of its own, and has entries to flush. */
  accepts(segment: Segment): boolean {
    const { bytes, files, isPacked, writer, damage, key } = segment
    if (bytes > TINY_SEGMENT_BYTES_MAX || (files !== undefined && !isPacked)) return false
    // A shared job must not wait for one segment's old files to be removed.
    if (segment.pathFree !== undefined) return false
    // A pack records the topic's name, so that must be final.
    const isNamed = this.env.catalog.topicName(key.topicId) !== UNNAMED
    return isNamed && damage === undefined && writer.writtenEnd < segment.flushLimit
  }

  /** The first segments that fit into one pack. */
  nextBatch(segments: Iterable<Segment>): readonly Segment[] {
    const batch: Segment[] = []
    let bytes = 0
    for (const segment of segments) {
      bytes += segment.bytes
      if (batch.push(segment) === PACK_SEGMENTS_MAX || bytes >= PACK_BYTES_MAX) break
    }
    return batch
  }

  /** Returns the segments that it left out. They are to be flushed by themselves. */
  async pack(segments: readonly Segment[]): Promise<readonly Segment[]> {
    const packed = new Map<Segment, SegmentBlocks & { readonly block: BuiltBlock }>()
    await forEachConcurrently(segments, CONCURRENT_READS, async (segment) => {
      const topicName = this.env.catalog.topicName(segment.key.topicId)
      if (topicName === undefined || segment.retired || !this.accepts(segment)) return
      const earlier = await packedBlocks(segment)
      if (earlier === undefined) return
      const block = await segment.writer.buildNextBlock()
      const blocks = concatBytes([earlier, ...block.buffers])
      packed.set(segment, { topicName, key: segment.key, blocks, block })
    })
    if (packed.size > 0) await this.env.disk.add([...packed.values()])
    for (const [segment, { topicName, block }] of packed) {
      segment.writer.onPacked(segmentBase(topicName, segment.key), block.header)
    }
    return segments.filter((segment) => !packed.has(segment))
  }
}

/** Undefined if they cannot be read in full. */
async function packedBlocks({ files, writer }: Segment): Promise<Uint8Array | undefined> {
  if (files === undefined) return new Uint8Array(0)
  const length = writer.fileBytes - HEADER_PAGE_BYTES
  const blocks = await files.log.read(HEADER_PAGE_BYTES, length).catch(() => undefined)
  return blocks?.length === length ? blocks : undefined
}
