// Predicts which records of `produce` the producer or the broker will refuse. They still decide, so a
// false alarm only costs a round trip.

import { EMPTY } from '../../base/bytes.ts'
import type { Codec } from '../../base/compression/codecs.ts'
import type { Data } from '../../client/api.ts'
import { RECORD_HEADERS_MAX } from '../../model/batch/decode.ts'
import { ID_HEADER } from '../../model/batch/deduplication.ts'
import { TIMESTAMP_MAX } from '../../model/batch/encode.ts'
import { BATCH_HEADER_BYTES } from '../../model/batch/header.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { hasRecordRules, recordRule } from '../../model/topic/record-rules.ts'
import type { Header } from '../input/types.ts'

export interface OutgoingRecord {
  readonly topic: string
  readonly key: Data | null
  readonly value: Data | null
  readonly headers: readonly Header[] | undefined
  readonly timestamp: number | undefined
  readonly deduplicationId: string | undefined
  readonly partition: number | undefined
}

/** `bytes` is the record's `sizeBound`. */
export type RefusalCheck = (record: OutgoingRecord, bytes: number) => boolean

/** Upper bounds on what the encoding adds to a record, and to each of its headers. */
const RECORD_OVERHEAD_BYTES = 36
const HEADER_OVERHEAD_BYTES = 10

export function refusalCheck(name: string, policy: TopicPolicy, codec: Codec): RefusalCheck {
  const bytesMax = policy.maxMessageBytes - BATCH_HEADER_BYTES
  const hasRules = hasRecordRules(policy)
  return (record, bytes) => {
    const { key, headers, timestamp = -1 } = record
    const hasId = record.deduplicationId !== undefined
    if (hasId && (policy.deduplicationWindowMs ?? 0) === 0) return true
    if (timestamp > TIMESTAMP_MAX || (headers?.length ?? 0) + Number(hasId) > RECORD_HEADERS_MAX)
      return true
    if (bytes > bytesMax) return true
    if (!hasRules) return false
    const rule = recordRule({ name, policy }, codec !== 'none' && !hasId, Date.now())
    return rule({ key: key === null ? null : EMPTY, timestamp }, bytes) !== undefined
  }
}

export function sizeBound({ key, value, headers, deduplicationId }: OutgoingRecord): number {
  let bytes = RECORD_OVERHEAD_BYTES + sizeOf(key) + sizeOf(value)
  if (deduplicationId !== undefined)
    bytes += HEADER_OVERHEAD_BYTES + ID_HEADER.length + sizeOf(deduplicationId)
  if (headers === undefined) return bytes
  for (const header of headers)
    bytes += HEADER_OVERHEAD_BYTES + sizeOf(header.key) + sizeOf(header.value)
  return bytes
}

function sizeOf(data: Data | null): number {
  return typeof data === 'string' ? Buffer.byteLength(data) : (data?.byteLength ?? 0)
}
