// A pipeline batch carries the source positions of its records, so both are stored atomically.
// It is uncompressed and has no producer id and the producer epoch PIPELINE_EPOCH. The last header
// of its first record is `eastguard.source`: "<first offset>.<index>-<last offset>.<index> <source>".

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import * as s from '../../base/schema.ts'
import { RecordReader } from '../batch/decode.ts'
import { batchCodec, NO_PRODUCER, producerEpoch, producerId } from '../batch/header.ts'
import { TOPIC_ID } from '../id-bytes.ts'
import { groupPartitionList, TOPIC_PARTITION, type TopicPartition } from './offsets.ts'

export const PIPELINE_EPOCH = -2
export const SOURCE_HEADER = 'eastguard.source'
const SPAN_BYTES_MAX = 2048
const SPAN = /^(\d{1,15})\.(\d{1,9})-(\d{1,15})\.(\d{1,9}) (.+)$/s

/** Identifies an output record: its input record's offset, and its index among that one's outputs. */
export interface SourcePosition {
  readonly offset: number
  readonly index: number
}

export interface SourceSpan {
  /** Names one input partition of one pipeline. */
  readonly source: string
  readonly first: SourcePosition
  readonly last: SourcePosition
}

/** Asks for the stored positions that lie at or after an offset of each input partition. */
export const OUTPUTS_QUERY = {
  group: s.text,
  output: TOPIC_ID,
  inputs: groupPartitionList({ ...TOPIC_PARTITION, offset: s.u53 }),
}
export type OutputsQuery = s.Struct<typeof OUTPUTS_QUERY>

/** The last output that an output `partition` has from the query's `input`-th input partition. */
const STORED_OUTPUT = s.struct({ input: s.u32, partition: s.u32, offset: s.u53, index: s.u32 })
export type StoredOutput = s.ValueOf<typeof STORED_OUTPUT>
export const STORED_OUTPUTS = s.list(STORED_OUTPUT)

export function sourceName(group: string, { topicId, partition }: TopicPartition): string {
  return `${topicId}/${partition}/${group}`
}

export function lastOffsetOf(outputs: readonly StoredOutput[]): number {
  return outputs.reduce((last, { offset }) => Math.max(last, offset), -1)
}

export function isAfter(a: SourcePosition, b: SourcePosition): boolean {
  return a.offset === b.offset ? a.index > b.index : a.offset > b.offset
}

export function isPipelineBatch(batch: Uint8Array): boolean {
  return producerEpoch(batch) === PIPELINE_EPOCH && producerId(batch) === NO_PRODUCER
}

export function encodeSpan({ source, first, last }: SourceSpan): Uint8Array {
  return utf8(`${first.offset}.${first.index}-${last.offset}.${last.index} ${source}`)
}

/** Undefined unless this is a well-formed pipeline batch. */
export function spanOf(batch: Uint8Array): SourceSpan | undefined {
  if (!isPipelineBatch(batch) || batchCodec(batch) !== 'none') return undefined
  const match = SPAN.exec(spanText(batch))
  if (match?.[5] === undefined) return undefined
  const first = { offset: Number(match[1]), index: Number(match[2]) }
  const last = { offset: Number(match[3]), index: Number(match[4]) }
  return isAfter(first, last) ? undefined : { source: match[5], first, last }
}

function spanText(batch: Uint8Array): string {
  try {
    const header = new RecordReader(batch).next()?.headers.at(-1)
    if (header?.key !== SOURCE_HEADER || header.value === null) return ''
    return header.value.length > SPAN_BYTES_MAX ? '' : fromUtf8(header.value)
  } catch {
    // An undecodable record or text holds no span.
    return ''
  }
}
