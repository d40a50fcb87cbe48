// Fixed limits of the formats and protocols. Adjustable limits are in the configuration.

import { assert } from '../base/assert.ts'
import { MIB, POLICY_TABLE } from './topic/policy.ts'

/** The largest native frame, excluding its length prefix: the largest batch plus headers. */
export const FRAME_BYTES_MAX: number = 72 * MIB
/** The largest max_message_bytes that a topic may have. */
export const BATCH_BYTES_MAX: number = POLICY_TABLE.maxMessageBytes.max
/** Frame size limit until the handshake completes. */
export const HELLO_BYTES_MAX = 4096
export const REQUESTS_IN_FLIGHT_MAX = 10_000
/** Partitions or batches per request. Bounds how long a request blocks the event loop. */
export const REQUEST_PARTITIONS_MAX = 1000
/** Limits of one WAL group commit. */
export const WAL_GROUP_ENTRIES_MAX = 20_000
export const WAL_GROUP_BYTES_MAX: number = 10 * MIB
/**
 * Batches that one producer may have in flight in one partition (docs/internals/replication.md).
 */
export const PRODUCER_WINDOW = 5
/**
 * Producer-partition pairs per range; beyond this the least recently used expires. Bounds the state
 * transferred at each roll.
 */
export const RANGE_PRODUCERS_MAX = 500_000
/**
 * No produced batch ends beyond this offset. Offsets must stay below 2^53, and the rest is left for
 * transaction markers and for the gaps that a recovery leaves.
 */
export const PRODUCED_OFFSET_MAX: number = 2 ** 52
/** Uncommitted bytes per segment, which bounds its tail. One batch may exceed the limit. */
export const IN_FLIGHT_BYTES_MAX: number = 32 * MIB

assert(FRAME_BYTES_MAX > BATCH_BYTES_MAX, 'a frame holds the largest batch that a policy may allow')

/** A range state or tail of up to this size is staged in a shared log instead of its own file. */
export const SMALL_SNAPSHOT_BYTES_MAX: number = 16 * 1024

/** A sealed segment up to this size is settled by its roll, copied with others and flushed late. */
export const TINY_SEGMENT_BYTES_MAX: number = 64 * 1024

/** Named listeners per broker. */
export const LISTENERS_MAX = 16
/** Stands for `client_port`, `kafka_port` and the other unnamed listeners in metrics and logs. */
export const DEFAULT_LISTENER = 'default'

/** A broker that has stalled for this long refuses the administrative changes that waited for it. */
export const CHANGE_STALL_MS: number = 5000
/** For this long, in which they are read and pass their read barrier. */
export const CHANGE_REFUSAL_MS: number = 5000
/** The time for a read barrier, and whatever else precedes a change's proposal. */
export const CHANGE_PREPARATION_MS: number = 4000
/** So a change takes effect within this time or never: the stall, the preparation and 8 s to propose. */
export const CHANGE_MS_MAX: number = CHANGE_STALL_MS + CHANGE_PREPARATION_MS + 8000

/** The event loop utilization from which a broker delays readers and hands over work. */
export const SATURATED = 0.75
