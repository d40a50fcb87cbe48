import { EMPTY } from '../../../base/bytes.ts'
import { ACKS_ALL } from '../../../broker/api.ts'
import {
  BATCH_HEADER_BYTES,
  baseOffset as baseOffsetOf,
  baseSequence,
  isTransactional,
  maxTimestamp,
  NO_PRODUCER,
  producerId,
} from '../../../model/batch/header.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { topicNameFault } from '../../../model/topic/name.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { PRODUCE } from '../../../wire/kafka/messages/produce.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { type Failure, failure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession, perSession } from '../handler.ts'
import { type PartitionWrite, ProducePipeline } from '../produce-pipeline.ts'
import { addRecordErrors } from '../record-errors.ts'
import { localTopic } from '../topics.ts'

type Request = RequestOf<typeof PRODUCE>
type PartitionResponse = Item<Item<ResponseOf<typeof PRODUCE>['responses']>['partitionResponses']>

/** Older versions are advertised only because librdkafka otherwise disables compression. */
const VERSION_MIN = 3
/** Kafka applies the time-out only to replication, so clients may send 0. */
const TIMEOUT_MS_MIN = 1000
/** Kafka ignores the time-out with acks=0, since no response is due. This is its usual value. */
const NO_ACKS_TIMEOUT_MS_MIN = 30_000
const NO_BATCH = failure('INVALID_RECORD', 'a partition needs exactly one record batch v2')
const NO_PARTITION = failure('UNKNOWN_TOPIC_OR_PARTITION', 'there is no such partition')
const ABORTABLE_VERSION = 11
/** Clients send it under `transaction.version=2`, without AddPartitionsToTxn. */
const IMPLICIT_ADD_VERSION = 12
const NO_TRANSACTIONAL_ID = failure(
  'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  'a transactional batch needs a transactional id',
)

const pipelineOf = perSession((session) => new ProducePipeline(session))

export const produce: Handler = handler(PRODUCE, async (request, session, { version }) => {
  const transactionalId = request.transactionalId || null
  const rejected = checkRequest(request, version)
  const topics = request.topicData.map(({ name, partitionData }) => {
    const found = localTopic(session, { name }) ?? checkName(name)
    const [view, failed] =
      found !== undefined && 'errorCode' in found ? [undefined, found] : [found, undefined]
    const writes = partitionData.map(({ index: partition, records }): PartitionWrite => {
      const batch = records ?? EMPTY
      return {
        topic: name,
        partition,
        batch,
        view,
        baseOffset: -1,
        failed: failed ?? checkWrite(rejected, view, partition, batch),
      }
    })
    return { name, writes }
  })
  const all = topics.flatMap(({ writes }) => writes)
  const acks = request.acks === -1 ? ACKS_ALL : request.acks
  const bytes = all.reduce((sum, { batch }) => sum + batch.length, 0)
  const throttleTimeMs = session.broker.records.chargeQuota(session.context, bytes)
  session.onProduce(request.acks, all.every(isIdempotent))
  const transaction =
    transactionalId === null
      ? undefined
      : { transactionalId, addsPartition: version >= IMPLICIT_ADD_VERSION }
  const leastMs = acks === 0 ? NO_ACKS_TIMEOUT_MS_MIN : TIMEOUT_MS_MIN
  const deadline = session.ports.clock.monotonic() + Math.max(leastMs, request.timeoutMs)
  await pipelineOf(session).run(all, { acks, deadline, version, transaction })
  if (transactionalId !== null) {
    for (const write of all)
      write.failed &&= transactionalFailure(session, transactionalId, write.failed, version)
  }
  const firstFailure = all.find(({ failed }) => failed !== undefined)?.failed
  if (firstFailure === undefined) session.cutOff.onRecords()
  if (request.acks === 0) {
    // Closing the connection is the only way to make this client refresh its metadata.
    if (firstFailure !== undefined)
      session.close(`a write with acks=0 failed: ${firstFailure.errorMessage}`)
    return undefined
  }
  if (firstFailure !== undefined) {
    const wellFormed = all.filter(({ batch }) => checkHeader(batch) === undefined)
    await addRecordErrors(session, wellFormed)
  }
  const brokers = new Brokers(session)
  const responses = topics.map(({ name, writes }) => ({
    name,
    partitionResponses: writes.map((write) => respond(write, brokers)),
  }))
  const hasMoved = responses.some((topic) =>
    topic.partitionResponses.some((each) => each.currentLeader),
  )
  return { responses, throttleTimeMs, nodeEndpoints: hasMoved ? brokers.nodes() : undefined }
})

function transactionalFailure(
  { broker, context }: KafkaClientSession,
  name: string,
  failed: Failure,
  version: number,
): Failure {
  const { errorCode, errorMessage } = failed
  if (errorCode === KAFKA_ERROR.INVALID_TXN_STATE && version >= ABORTABLE_VERSION)
    return failure('TRANSACTION_ABORTABLE', errorMessage)
  const action = { operation: 'produce', resource: 'transactional-id', name } as const
  return errorCode === KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED &&
    !broker.access.allows(context, action)
    ? failure('TRANSACTIONAL_ID_AUTHORIZATION_FAILED', errorMessage)
    : failed
}

function checkRequest(request: Request, version: number): Failure | undefined {
  const { acks, transactionalId, topicData } = request
  if (version < VERSION_MIN)
    return failure('UNSUPPORTED_VERSION', 'Produce needs version 3 or later')
  if (Math.abs(acks) > 1) return failure('INVALID_REQUIRED_ACKS', `acks is ${acks}, not -1, 0 or 1`)
  if (transactionalId) return undefined
  for (const { partitionData } of topicData) {
    for (const { records } of partitionData)
      if (records && records.length >= BATCH_HEADER_BYTES && isTransactional(records))
        return NO_TRANSACTIONAL_ID
  }
  return undefined
}

function isIdempotent({ batch }: PartitionWrite): boolean {
  return batch.length >= BATCH_HEADER_BYTES && producerId(batch) !== NO_PRODUCER
}

function checkName(name: string): Failure | undefined {
  const fault = topicNameFault(name)
  return fault === undefined ? undefined : failure('UNKNOWN_TOPIC_OR_PARTITION', fault)
}

/** As in Kafka, an unknown partition is reported first. The pipeline looks for a new one. */
function checkWrite(
  rejected: Failure | undefined,
  view: TopicView | undefined,
  partition: number,
  batch: Uint8Array,
): Failure | undefined {
  const failed = rejected ?? (partition < 0 ? NO_PARTITION : checkHeader(batch))
  if (failed === undefined || failed === NO_TRANSACTIONAL_ID) return failed
  return partition >= 0 && partition < (view?.policy.partitions ?? 0) ? failed : NO_PARTITION
}

function checkHeader(batch: Uint8Array): Failure | undefined {
  if (batch.length < BATCH_HEADER_BYTES) return NO_BATCH
  if (baseOffsetOf(batch) !== 0)
    return failure('INVALID_RECORD', 'the base offset of a batch must be 0')
  if (producerId(batch) >= 0 && baseSequence(batch) < 0)
    return failure('INVALID_RECORD', 'a batch with a producer id needs a sequence')
  return undefined
}

function respond(write: PartitionWrite, brokers: Brokers): PartitionResponse {
  const { partition: index, baseOffset, view, failed, batch } = write
  const logStartOffset = view?.logStartOffsets[index]
  if (failed !== undefined) {
    // Without sequence numbers, a client that switches at once overtakes its batches in flight.
    const currentLeader = isIdempotent(write)
      ? brokers.currentLeader({ name: write.topic }, index, failed.errorCode)
      : undefined
    return { index, baseOffset, logStartOffset, currentLeader, ...failed }
  }
  const logAppendTimeMs = view?.policy.timestampType === 'log_append' ? maxTimestamp(batch) : -1
  return { index, baseOffset, logStartOffset, logAppendTimeMs }
}
