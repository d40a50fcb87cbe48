// The calls between brokers that compaction uses.

import * as z from 'zod'
import type * as s from '../../base/schema.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { COMPACTION_PHASES } from '../../model/topic/compaction.ts'
import { decodeEntries, encodeEntries } from '../../wire/data/entries.ts'
import { KEY } from '../../wire/data/messages.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'

/** The unit of reading and writing. Small, because writes share the WAL with producers. */
export const CHUNK_BYTES: number = 256 * 1024

export interface Chunk {
  readonly key: SegmentKey
  readonly entries: readonly Entry[]
}

const CHUNK: s.Schema<Chunk> = {
  minBytes: KEY.minBytes + 8,
  write(w, { key, entries }) {
    KEY.write(w, key)
    const { count, bytes, pieces } = encodeEntries(segmentRefOf(key), entries)
    w.u32(count).u32(bytes)
    for (const chunk of pieces) w.raw(chunk)
  },
  read(r) {
    const key = KEY.read(r)
    const count = r.u32()
    return { key, entries: decodeEntries(r.raw(r.u32()), 0, count).entries }
  },
}

const JSON_KEY = z.object({ topicId: JSON_TOPIC_ID, range: z.number(), segment: z.number() })

/**
 * Reads from an input segment. The key names the exact generation, so a broker with stale metadata
 * cannot supply an older one.
 */
export const READ_INPUT = {
  name: 'compaction.read',
  request: json(z.object({ key: JSON_KEY, partition: z.number(), offset: z.number() })),
  response: CHUNK,
}
export type InputPosition = s.ValueOf<typeof READ_INPUT.request>

export const WRITE_OUTPUT = { name: 'compaction.write', request: CHUNK, response: json(z.void()) }

/** Returns the digest of the synced file. */
export const SEAL_OUTPUT = {
  name: 'compaction.seal',
  request: json(JSON_KEY),
  response: json(z.string()),
}

export const IS_COMPACTING = {
  name: 'compaction.running',
  request: json(JSON_TOPIC_ID),
  response: json(z.boolean()),
}

/** `first` marks the first call of a request, which retries a failed job. */
export const REQUEST = {
  name: 'compaction.request',
  request: json(
    z.object({
      topicId: JSON_TOPIC_ID,
      endOffsets: z.array(z.number()).readonly(),
      first: z.boolean(),
    }),
  ),
  response: json(
    z.object({ phase: z.enum(COMPACTION_PHASES), bytesRead: z.number(), bytesTotal: z.number() }),
  ),
}
export type CompactionRequest = s.ValueOf<typeof REQUEST.request>
