// The rules that a topic's policy sets for each produced record.

import { messageOf } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import {
  RECORD_HEADERS_MAX,
  RecordReader,
  type StoredRecord,
  tooManyHeaders,
} from '../batch/decode.ts'
import type { BatchFault } from '../batch/header.ts'
import type { TopicView } from './metadata.ts'
import { isCompacted, type TopicPolicy } from './policy.ts'

const NO_TIMESTAMP = -1

/** `bytes` is the record's size without its length field. */
export type RecordRule = (
  record: Pick<StoredRecord, 'key' | 'timestamp'>,
  bytes: number,
) => BatchFault | undefined

export function hasRecordRules(policy: TopicPolicy): boolean {
  const { timestampBeforeMaxMs = -1, timestampAfterMaxMs = -1 } = policy
  return (
    isCompacted(policy) ||
    (policy.maxDecompressedRecordBytes ?? -1) >= 0 ||
    (policy.timestampType !== 'log_append' &&
      (timestampBeforeMaxMs >= 0 || timestampAfterMaxMs >= 0))
  )
}

/** The rule for the records of a batch that arrived at `nowMs`. */
export function recordRule(
  { name, policy }: Pick<TopicView, 'name' | 'policy'>,
  isCompressed: boolean,
  nowMs: number,
): RecordRule {
  const needsKey = isCompacted(policy)
  const keepsTimestamps = policy.timestampType !== 'log_append'
  const beforeMs = limit(keepsTimestamps, policy.timestampBeforeMaxMs)
  const afterMs = limit(keepsTimestamps, policy.timestampAfterMaxMs)
  const bytesMax = limit(isCompressed, policy.maxDecompressedRecordBytes)
  return ({ key, timestamp }, bytes) => {
    if (bytes > bytesMax) {
      const message = `a record decompresses to ${bytes} bytes, and the topic ${name} allows ${bytesMax}`
      return { code: 'RECORD_TOO_LARGE', message }
    }
    if (needsKey && key === null) {
      const message = `the topic ${name} is compacted, and the batch has a record without a key`
      return { code: 'KEY_REQUIRED', message }
    }
    const aheadMs = timestamp - nowMs
    if (timestamp === NO_TIMESTAMP || (aheadMs <= afterMs && -aheadMs <= beforeMs)) return undefined
    const [side, maxMs] = aheadMs > 0 ? ['after', afterMs] : ['before', beforeMs]
    const message = `the timestamp ${timestamp} is ${Math.abs(aheadMs)} ms ${side} the broker's time, and the topic ${name} allows ${maxMs} ms`
    return { code: 'INVALID_TIMESTAMP', message }
  }
}

function limit(applies: boolean, value: number = -1): number {
  return applies && value >= 0 ? value : Infinity
}

/** The first record that breaks the rules. Pass the decompressed `records` of a compressed batch. */
export function* recordFault(
  topic: TopicView,
  batch: Uint8Array,
  arrivedMs: number,
  records?: Uint8Array,
): Steps<BatchFault | undefined> {
  const rule = recordRule(topic, records !== undefined, arrivedMs)
  try {
    const reader = new RecordReader(batch, records)
    for (let record = reader.skim(); record !== undefined; record = reader.skim()) {
      if (reader.headerCount > RECORD_HEADERS_MAX) throw tooManyHeaders(reader.headerCount)
      const fault = rule(record, reader.recordBytes)
      if (fault !== undefined) return fault
      if (reader.shouldYield()) yield
    }
    return undefined
  } catch (error) {
    return corruptBatch(error)
  }
}

export function corruptBatch(error: unknown): BatchFault {
  return { code: 'CORRUPT_BATCH', message: messageOf(error) }
}
