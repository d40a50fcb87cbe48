// Types shared by the input formats of `produce`.

import type { Data } from '../../client/api.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'

/** The longest line, row or array element. */
export const ITEM_BYTES_MAX: number = BATCH_BYTES_MAX

export interface InputOptions {
  readonly keyField?: string
  readonly idField?: string
  readonly scheduleId?: string
  readonly scheduleIdField?: string
  readonly literalIds?: true
  readonly delimiter?: string
  readonly keySeparator?: string
  readonly tombstone?: true
  readonly jsonl?: true
  readonly values?: true
  readonly csv?: true
  readonly keepPartitions?: true
  readonly file?: string
  /** Records before this position are skipped. */
  readonly startAt?: number
}

export interface Header {
  readonly key: string
  readonly value: Data | null
}

export interface InputRecord {
  readonly key: Data | null
  readonly value: Data | null
  readonly headers?: readonly Header[]
  readonly deduplicationId?: string | undefined
  readonly scheduleId?: string
  readonly timestamp?: number | undefined
  readonly partition?: number | undefined
  /** Of the topic from which it was exported. */
  readonly partitionCount?: number | undefined
  /** It has an offset, so another topic chose its partition. */
  readonly isExported?: boolean
}

/** The unit of an input position: a line number, or an index into a JSON array. Both start at 1. */
export type PositionUnit = 'line' | 'element'

export interface RecordChunk {
  readonly records: readonly InputRecord[]
  /** Where each record begins. */
  readonly positions: readonly number[]
  readonly unit: PositionUnit
  /** The first position that this chunk and the earlier ones do not cover. */
  readonly next: number
  /** The input that the records took. */
  readonly bytes: number
}

/**
 * Throws for invalid input, and for a record whose partition does not fit a topic with `partitions`.
 * It first yields the records before that point, unless the input is of a topic with other partitions.
 */
export type RecordReader = (
  input: AsyncIterable<Uint8Array>,
  partitions: number,
) => AsyncIterable<RecordChunk>
