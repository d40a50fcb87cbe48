// The calls between brokers that compaction uses.

import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { placeOfKey, type SegmentKey } from '../../model/segment/key.ts'
import type { CompactionProgress } from '../../model/topic/compaction.ts'
import { decodeEntries, encodeEntries } from '../../wire/data/entries.ts'
import { KEY } from '../../wire/data/types.ts'
import { type BodyCodec, jsonCodec, jsonMethod, type PeerMethod } from '../rpc/method.ts'

/** The unit of reading and writing. Small, because writes share the WAL with producers. */
export const CHUNK_BYTES: number = 256 * 1024
export const CALL_MS = 30_000
export const STATUS_MS = 3000

export interface Chunk {
  readonly key: SegmentKey
  readonly entries: readonly Entry[]
}

export interface InputPosition {
  readonly key: SegmentKey
  readonly partition: number
  readonly offset: number
}

export interface CompactionRequest {
  readonly topicId: TopicId
  readonly endOffsets: readonly number[]
  /** The first call of a request, which retries a failed job. */
  readonly first: boolean
}

const CHUNK: BodyCodec<Chunk> = {
  write(w, { key, entries }) {
    KEY.write(w, key)
    const { count, bytes, pieces } = encodeEntries(placeOfKey(key), entries)
    w.u32(count).u32(bytes)
    for (const piece of pieces) w.raw(piece)
  },
  read(r) {
    const key = KEY.read(r)
    const count = r.u32()
    return { key, entries: decodeEntries(r.raw(r.u32()), 0, count).entries }
  },
}

/** Names the exact generation, so a broker with stale metadata cannot supply an older one. */
export const READ_INPUT: PeerMethod<InputPosition, Chunk> = {
  name: 'compaction.read',
  request: jsonCodec(),
  response: CHUNK,
}
export const WRITE_OUTPUT: PeerMethod<Chunk, void> = {
  name: 'compaction.write',
  request: CHUNK,
  response: jsonCodec(),
}
/** Returns the digest of the synced file. */
export const SEAL_OUTPUT: PeerMethod<SegmentKey, string> = jsonMethod('compaction.seal')
export const IS_COMPACTING: PeerMethod<TopicId, boolean> = jsonMethod('compaction.running')
export const REQUEST: PeerMethod<
  CompactionRequest,
  Omit<CompactionProgress, 'sealedBytes'>
> = jsonMethod('compaction.request')
