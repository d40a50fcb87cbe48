// Hand-written codecs for Fetch. A client without a session lists all its partitions in each request,
// and gets them all back. A test compares these codecs with the general one.

import { Truncated } from '../../base/cursor.ts'
import { encode } from './codec.ts'
import { finishResponse, type RequestHeader, startRequest, startResponse } from './frame.ts'
import { FETCH } from './messages/fetch.ts'
import { copiedBytes, type KafkaReader, type KafkaWriter } from './primitives.ts'
import { type Item, type RequestOf, type ResponseOf, ZERO_UUID } from './schema.ts'

export type FetchRequest = RequestOf<typeof FETCH>
type FetchedTopicRequest = Item<FetchRequest['topics']>
export type FetchedPartitionRequest = Item<FetchedTopicRequest['partitions']>
type ForgottenTopic = Item<FetchRequest['forgottenTopicsData']>
type GeneralPartition = Item<Item<ResponseOf<typeof FETCH>['responses']>['partitions']>

/** Every field is set, so that all responses have one hidden class. */
export interface PartitionResponse {
  readonly partitionIndex: number
  readonly errorCode: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly logStartOffset: number
  readonly divergingEpoch: GeneralPartition['divergingEpoch']
  readonly currentLeader: GeneralPartition['currentLeader']
  readonly abortedTransactions: NonNullable<GeneralPartition['abortedTransactions']> | null
  readonly preferredReadReplica: number
  readonly records: readonly Uint8Array[]
}

export interface TopicResponse {
  readonly topic: string
  readonly topicId: string
  readonly partitions: readonly PartitionResponse[]
}

export const TOPIC_ID_VERSION = 13
const PARTITION_SCHEMA = FETCH.response.responses[1].partitions[1]
/** Upper bounds for the fields of a fixed size, and for the length prefixes. */
const RESPONSE_BYTES = 32
const TOPIC_BYTES = 24
const PARTITION_BYTES = 44

/** Throws Truncated. */
export function decodeFetch(header: RequestHeader): FetchRequest {
  const { version } = header
  const r = startRequest(FETCH, header)
  const replicaId = version <= 14 ? r.i32() : -1
  const maxWaitMs = r.i32()
  const minBytes = r.i32()
  const maxBytes = r.i32()
  const isolationLevel = r.i8()
  const sessionId = version >= 7 ? r.i32() : 0
  const sessionEpoch = version >= 7 ? r.i32() : -1
  const topics: FetchedTopicRequest[] = []
  for (let left = r.arrayLength('topics'); left > 0; left--) topics.push(readTopic(r, version))
  const forgottenTopicsData: ForgottenTopic[] = []
  for (let left = version >= 7 ? r.arrayLength('forgottenTopicsData') : 0; left > 0; left--)
    forgottenTopicsData.push(readForgottenTopic(r, version))
  const rackId = version >= 11 ? readText(r, 'rackId') : ''
  r.endStruct()
  return {
    replicaId,
    maxWaitMs,
    minBytes,
    maxBytes,
    isolationLevel,
    sessionId,
    sessionEpoch,
    topics,
    forgottenTopicsData,
    rackId,
  }
}

function readText(r: KafkaReader, field: string): string {
  const text = r.string()
  if (text === null) throw new Truncated(`${field} is null`)
  return text
}

function readTopic(r: KafkaReader, version: number): FetchedTopicRequest {
  const topic = version < TOPIC_ID_VERSION ? readText(r, 'topic') : ''
  const topicId = version < TOPIC_ID_VERSION ? ZERO_UUID : r.uuid()
  const partitions: FetchedPartitionRequest[] = []
  for (let left = r.arrayLength('partitions'); left > 0; left--) {
    partitions.push({
      partition: r.i32(),
      currentLeaderEpoch: version >= 9 ? r.i32() : -1,
      fetchOffset: r.i64(),
      lastFetchedEpoch: version >= 12 ? r.i32() : -1,
      logStartOffset: version >= 5 ? r.i64() : -1,
      partitionMaxBytes: r.i32(),
    })
    r.endStruct()
  }
  r.endStruct()
  return { topic, topicId, partitions }
}

function readForgottenTopic(r: KafkaReader, version: number): ForgottenTopic {
  const topic = version < TOPIC_ID_VERSION ? readText(r, 'topic') : ''
  const topicId = version < TOPIC_ID_VERSION ? ZERO_UUID : r.uuid()
  const partitions: number[] = []
  for (let left = r.arrayLength('partitions'); left > 0; left--) partitions.push(r.i32())
  r.endStruct()
  return { topic, topicId, partitions }
}

/** A response that is not throttled, has no error of its own and names no brokers. */
export function encodeFetched(
  header: Pick<RequestHeader, 'version' | 'correlationId'>,
  sessionId: number,
  responses: readonly TopicResponse[],
): Uint8Array[] {
  const { version } = header
  const w = startResponse(FETCH, header, usualSize(responses)).i32(0)
  if (version >= 7) w.u16(0).i32(sessionId)
  w.lengthPrefix(responses.length)
  for (const { topic, topicId, partitions } of responses) {
    if (version < TOPIC_ID_VERSION) w.string(topic)
    else w.hex(topicId)
    w.lengthPrefix(partitions.length)
    for (const partition of partitions) writePartition(w, version, partition)
    w.endStruct()
  }
  return finishResponse(w.endStruct())
}

function usualSize(responses: readonly TopicResponse[]): number {
  let bytes = RESPONSE_BYTES
  for (const { topic, partitions } of responses) {
    bytes += TOPIC_BYTES + topic.length
    for (const { records } of partitions) bytes += PARTITION_BYTES + copiedBytes(records)
  }
  return bytes
}

function writePartition(w: KafkaWriter, version: number, partition: PartitionResponse): void {
  const { abortedTransactions: aborts, divergingEpoch, currentLeader } = partition
  if (divergingEpoch !== undefined || currentLeader !== undefined || (aborts?.length ?? 0) > 0)
    return encode(w, PARTITION_SCHEMA, version, partition)
  w.i32(partition.partitionIndex).u16(partition.errorCode)
  w.i64(partition.highWatermark).i64(partition.lastStableOffset)
  if (version >= 5) w.i64(partition.logStartOffset)
  w.lengthPrefix(aborts === null ? -1 : 0)
  if (version >= 11) w.i32(partition.preferredReadReplica)
  w.records(partition.records)
  w.endStruct()
}
