// Types shared by the input formats of `produce`.

import type { Data } from '../../client/api.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'

/** The longest line, row or array element. */
export const ITEM_BYTES_MAX: number = BATCH_BYTES_MAX

export interface InputOptions {
  readonly keyField?: string
  readonly delimiter?: string
  readonly keySeparator?: string
  readonly tombstone?: true
  readonly jsonl?: true
  readonly values?: true
  readonly csv?: true
}

export interface Header {
  readonly key: string
  readonly value: Data | null
}

export interface InputRecord {
  readonly key: Data | null
  readonly value: Data | null
  readonly headers?: readonly Header[]
  readonly timestamp?: number | undefined
  readonly partition?: number | undefined
}

interface RecordChunk {
  readonly records: readonly InputRecord[]
  /** The input that the records took. */
  readonly bytes: number
}

/** Throws for invalid input, and for a record whose partition is not below `partitions`. */
export type RecordReader = (
  input: AsyncIterable<Uint8Array>,
  partitions: number,
) => AsyncIterable<RecordChunk>
