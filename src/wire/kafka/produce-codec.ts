// Hand-written codecs for Produce, which is the most frequent request. A test compares them with the
// general codec.

import { Truncated } from '../../base/cursor.ts'
import {
  decodeHeader,
  finishResponse,
  type RequestHeader,
  startRequest,
  startResponse,
} from './frame.ts'
import { PRODUCE } from './messages/produce.ts'
import type { KafkaReader } from './primitives.ts'
import type { Item, RequestOf } from './schema.ts'

type ProduceRequest = RequestOf<typeof PRODUCE>
type TopicData = Item<ProduceRequest['topicData']>
type PartitionData = Item<TopicData['partitionData']>

export interface StoredBatch {
  readonly index: number
  readonly baseOffset: number
  readonly logAppendTimeMs: number
  readonly logStartOffset: number
}

export interface StoredTopic {
  readonly name: string
  readonly partitionResponses: readonly StoredBatch[]
}

/** Enough for a response about one partition of a topic with a usual name. */
const RESPONSE_BYTES = 128

/** Throws Truncated. */
export function decodeProduce(header: RequestHeader): ProduceRequest {
  const r = startRequest(PRODUCE, header)
  const transactionalId = header.version >= 3 ? r.string() : null
  const acks = r.i16()
  const timeoutMs = r.i32()
  const topicData: TopicData[] = []
  for (let left = r.arrayLength('topicData'); left > 0; left--) topicData.push(readTopic(r))
  r.endStruct()
  return { transactionalId, acks, timeoutMs, topicData }
}

/** Whether a Produce frame has acks=0. False if it is malformed. */
export function hasNoAcks(frame: Uint8Array): boolean {
  try {
    const header = decodeHeader(frame)
    const r = startRequest(PRODUCE, header)
    if (header.version >= 3) r.string()
    return r.i16() === 0
  } catch (error) {
    if (error instanceof Truncated) return false
    throw error
  }
}

function readTopic(r: KafkaReader): TopicData {
  const name = r.string()
  if (name === null) throw new Truncated('name is null')
  const partitionData: PartitionData[] = []
  for (let left = r.arrayLength('partitionData'); left > 0; left--) {
    const index = r.i32()
    const length = r.lengthPrefix()
    partitionData.push({ index, records: length < 0 ? null : r.raw(length) })
    r.endStruct()
  }
  r.endStruct()
  return { name, partitionData }
}

/** The response to a request whose batches were all stored. */
export function encodeStored(
  header: Pick<RequestHeader, 'version' | 'correlationId'>,
  responses: readonly StoredTopic[],
  throttleTimeMs: number,
): Uint8Array[] {
  const { version } = header
  const w = startResponse(PRODUCE, header, RESPONSE_BYTES)
  w.lengthPrefix(responses.length)
  for (const { name, partitionResponses } of responses) {
    w.string(name).lengthPrefix(partitionResponses.length)
    for (const { index, baseOffset, logAppendTimeMs, logStartOffset } of partitionResponses) {
      w.i32(index).u16(0).i64(baseOffset)
      if (version >= 2) w.i64(logAppendTimeMs)
      if (version >= 5) w.i64(logStartOffset)
      // No record errors, and no error message.
      if (version >= 8) w.lengthPrefix(0).string(null)
      w.endStruct()
    }
    w.endStruct()
  }
  if (version >= 1) w.i32(throttleTimeMs)
  return finishResponse(w.endStruct())
}
