// Divides memory_bytes among the broker's budgets. docs/reference/platforms.md shows the result.

import { DECOMPRESSED_BYTES_MAX } from '../base/compression/budget.ts'
import { BATCH_BYTES_MAX } from './limits.ts'
import { MIB } from './topic/policy.ts'

/** Node itself, and the broker's code. */
const RUNTIME_BYTES = 256 * MIB
/** The budgets take about five units. The rest is for metadata, connections and garbage. */
const UNITS = 7
const UNIT_BYTES_MIN = 32 * MIB
/** About all that the cache and garbage leave, so that ids which fit are not refused. */
const ID_SHARE = 0.75
/** For the ids that arrive between two checks of their budget, and the garbage of hashing them. */
const ID_RESERVE_BYTES = 12 * MIB

export const DEFAULT_MEMORY_BYTES: number = 2048 * MIB

/**
 * A request takes memory from the pools in this order and never waits for an earlier one, so
 * requests cannot deadlock.
 *
 *   logins     frames before a login that are long enough for a JWT; they count in the next pool too
 *   received   request frames, from their length prefix until their response
 *   large      instead of the next two, for a request that would fill them and delay all others
 *   decoded    requests as objects, and responses whose size follows from the request
 *   polls      the same for requests that may wait long, such as fetches
 *   streams    what a connection keeps between requests, such as consume streams
 *   responses  records and other responses, until the operating system has taken them
 */
export const POOL_NAMES = [
  'logins',
  'received',
  'large',
  'decoded',
  'polls',
  'streams',
  'responses',
] as const
export type PoolName = (typeof POOL_NAMES)[number]

export interface MemoryLimits {
  readonly totalBytes: number
  readonly pools: Readonly<Record<PoolName, number>>
  /** A request that would need more than this when decoded is refused. */
  readonly decodedRequestBytes: number
  /** Queries that run at a time. Their working memory follows from the broker's state. */
  readonly queries: number
  /** The records of one batch. */
  readonly decompressedBytes: number
  /** Reads from segment files, and as much again for reads from other brokers. */
  readonly fileReadBytes: number
  readonly queuedProduceBytes: number
  readonly indexCacheBytes: number
  /** The deduplication ids of all replicas. It overlaps the other budgets, which are seldom full. */
  readonly idBytes: number
  /** The indexes of all schedule logs here. It overlaps the other budgets too. */
  readonly scheduleBytes: number
  /** The defaults of cache_bytes and compaction_memory_bytes. */
  readonly cacheBytes: number
  readonly compactionBytes: number
}

export function memoryLimits(memoryBytes: number): MemoryLimits {
  const unit = Math.max(UNIT_BYTES_MIN, (memoryBytes - RUNTIME_BYTES) / UNITS)
  const units = (count: number): number => Math.floor((count * unit) / MIB) * MIB
  const oneRequest = Math.min(Math.max(units(1), BATCH_BYTES_MAX), DECOMPRESSED_BYTES_MAX)
  return {
    totalBytes: memoryBytes,
    pools: {
      logins: units(1 / 16),
      received: units(1 / 2),
      large: units(1 / 2),
      decoded: units(1 / 4),
      polls: units(1 / 4),
      streams: units(5 / 8),
      responses: units(3 / 8),
    },
    decodedRequestBytes: oneRequest,
    queries: Math.max(2, Math.floor(unit / UNIT_BYTES_MIN)),
    decompressedBytes: oneRequest,
    fileReadBytes: units(1 / 4),
    // Less than the received pool, so that an unavailable range cannot block the others.
    queuedProduceBytes: units(1 / 4),
    indexCacheBytes: units(1 / 4),
    idBytes:
      Math.floor(ID_SHARE * Math.max(memoryBytes - RUNTIME_BYTES, memoryBytes / 2)) -
      ID_RESERVE_BYTES,
    scheduleBytes: units(5 / 2),
    cacheBytes: units(1),
    compactionBytes: units(1 / 4),
  }
}

const TRANSFERS_MAX = 4

/** How many segments a broker sends to the object store at a time, if each needs this much memory. */
export function transfersAtOnce({ fileReadBytes }: MemoryLimits, eachBytes: number): number {
  return Math.min(TRANSFERS_MAX, Math.ceil(fileReadBytes / eachBytes))
}
