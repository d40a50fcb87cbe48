// The methods through which one broker reads and writes the partitions of another.

import * as z from 'zod'
import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { ABORT } from '../../model/transaction/marker.ts'
import { ISOLATIONS } from '../../model/transaction/types.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'
import { ERROR_CODEC } from '../rpc/method.ts'

// Batches and entries are on the produce and fetch paths, so they are encoded by hand.

const KEYED_BATCH: s.Schema<Pick<Entry, 'batch' | 'leastKeyHash' | 'greatestKeyHash'>> = {
  minBytes: 12,
  write: (w, entry) => void w.u32(entry.leastKeyHash).u32(entry.greatestKeyHash).blob(entry.batch),
  read: (r) => ({ leastKeyHash: r.u32(), greatestKeyHash: r.u32(), batch: r.blob() }),
}

const ENTRY: s.Schema<Entry> = {
  minBytes: 52,
  write(w, entry) {
    w.i64(entry.entryNumber).u32(entry.partition).i64(entry.baseOffset).u32(entry.recordCount)
    KEYED_BATCH.write(w.i64(entry.logTimeMs).i64(entry.highWatermark), entry)
  },
  read: (r) => ({
    entryNumber: r.i64(),
    partition: r.u32(),
    baseOffset: r.i64(),
    recordCount: r.u32(),
    logTimeMs: r.i64(),
    highWatermark: r.i64(),
    ...KEYED_BATCH.read(r),
  }),
}

const PARTITION = z.object({ topicId: JSON_TOPIC_ID, partition: z.number() })
const ISOLATION = { isolation: z.enum(ISOLATIONS).optional() }
const POSITION = PARTITION.extend({ offset: z.number(), ...ISOLATION })

/** Reads without waiting. With `maxBytes` 0 it only checks the offset and reports the end. */
export const READ = {
  name: 'records.read',
  bulk: true as const,
  request: json(POSITION.extend({ maxBytes: z.number() })),
  response: s.struct({ end: s.i64, entries: s.list(ENTRY) }),
}

/** Returns the high watermark once it exceeds the offset, or after half of the call's timeout. */
export const WAIT = { name: 'records.wait', request: json(POSITION), response: json(z.number()) }

export const FIND_OFFSET = {
  name: 'records.findOffset',
  request: json(
    PARTITION.extend({
      at: z.union([z.enum(['earliest', 'latest']), z.number()]),
      fromSegment: z.number().exactOptional(),
      ...ISOLATION,
    }),
  ),
  response: json(
    z.object({
      offset: z.number(),
      timestamp: z.number(),
      recordsEnd: z.number().exactOptional(),
      highWatermark: z.number().exactOptional(),
    }),
  ),
}

/** From a replica of the open segment: where to find the aborts of [from, to). */
export const ABORT_INDEX = {
  name: 'records.abortIndex',
  request: json(PARTITION.extend({ from: z.number(), to: z.number() })),
  response: s.struct({
    stableOffset: s.u53,
    highWatermark: s.u53,
    floor: s.u53,
    recent: s.list(ABORT),
    pages: s.list(s.u53),
  }),
}

/** From a replica of the open segment: the last stable offsets of a range. */
export const STABLE_OFFSETS = {
  name: 'records.stableOffsets',
  request: json(PARTITION),
  response: s.struct({ firstPartition: s.u32, offsets: s.list(s.u53) }),
}

export const PRODUCE = {
  name: 'records.produce',
  request: s.struct({
    topicId: TOPIC_ID,
    partition: s.u32,
    acks: s.u8,
    batches: s.list(KEYED_BATCH),
  }),
  response: s.struct({
    /** The results of the batches before the first failure. */
    stored: s.list(s.struct({ baseOffset: s.i64, logTimeMs: s.i64 })),
    error: s.optional(ERROR_CODEC),
  }),
}
export type ProduceCall = s.ValueOf<typeof PRODUCE.request>
export type ProduceReply = s.ValueOf<typeof PRODUCE.response>

/** Appends batches in order, like PRODUCE, and reports the outcome of each. */
export const PRODUCE_EACH = {
  name: 'records.produceEach',
  request: PRODUCE.request,
  response: s.list(
    s.struct({
      error: s.optional(ERROR_CODEC),
      baseOffset: s.i64,
      logTimeMs: s.i64,
      /** The leader sets it on a topic with log-append time. */
      maxTimestamp: s.i64,
    }),
  ),
}
export type ProduceOutcome = s.ValueOf<typeof PRODUCE_EACH.response>[number]

/** PRODUCE_EACH for batches with a producer id. */
export const PRODUCE_SEQUENCED = {
  name: 'records.produceSequenced',
  request: s.struct({
    call: PRODUCE.request,
    transaction: s.optional(s.struct({ transactionalId: s.text, addsPartition: s.bool })),
    /** For the first batch. See ProduceSink. */
    allowsAnyFirstSequence: s.bool,
  }),
  response: PRODUCE_EACH.response,
}

/**
 * Returns when the batches that a Kafka client has sent for these partitions are answered. `epoch`
 * is that of the caller's leadership term, and `movedAtMs` the start of the latest of those terms.
 * Reports whether the client has lately sent this broker a batch for one of those partitions.
 */
export const DRAIN = {
  name: 'records.drainAndReport',
  request: s.struct({
    client: s.u32,
    movedAtMs: s.i64,
    partitions: s.list(s.struct({ topicId: TOPIC_ID, partition: s.u32, epoch: s.u32 })),
  }),
  response: s.struct({ hasRecentWrite: s.bool }),
}

/**
 * DRAIN for a further connection of a pool that the caller has drained before. It reports
 * only batches that have come from `host` since then.
 */
export const DRAIN_AGAIN = {
  name: 'records.drainAgain',
  request: s.struct({
    drain: DRAIN.request,
    host: s.text,
    /** For each partition of `drain`. */
    drainedAgoMs: s.list(s.u53),
  }),
  response: DRAIN.response,
}
export type DrainRequest = s.ValueOf<typeof DRAIN.request>
export type DrainedPartition = s.ValueOf<typeof DRAIN.request>['partitions'][number]

/**
 * For each position, the response of this broker that may be delivering its record to that Kafka
 * client.
 */
export const DELIVERING = {
  name: 'records.delivering',
  request: s.struct({
    client: s.u32,
    positions: s.list(s.struct({ topicId: TOPIC_ID, partition: s.u32, offset: s.u53 })),
  }),
  response: s.struct({
    /** The time since the client last completed a rebalance through this broker. */
    rebalancedAgoMs: s.optional(s.u53),
    deliveries: s.list(
      s.optional(
        s.struct({
          /** Undefined while the fetch is unanswered. */
          answeredAgoMs: s.optional(s.u53),
          /** How long the consumer has lately taken to handle a response. */
          handlingMs: s.u53,
        }),
      ),
    ),
  }),
}
export type DeliveryReport = s.ValueOf<typeof DELIVERING.response>
export type PossibleDelivery = NonNullable<DeliveryReport['deliveries'][number]>
