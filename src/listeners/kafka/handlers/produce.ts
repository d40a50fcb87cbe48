import { EMPTY } from '../../../base/bytes.ts'
import { ACKS_ALL, type TransactionalWrite } from '../../../broker/api.ts'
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
import { encodeResponse, type RequestHeader } from '../../../wire/kafka/frame.ts'
import { PRODUCE } from '../../../wire/kafka/messages/produce.ts'
import { decodeProduce, encodeStored, type StoredBatch } from '../../../wire/kafka/produce-codec.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { costOf } from '../costs.ts'
import { type Failure, failure } from '../errors.ts'
import {
  type Handler,
  type KafkaClientSession,
  perSession,
  type Reply,
  replyWith,
} from '../handler.ts'
import { ProducePipeline } from '../produce-pipeline.ts'
import type { PartitionWrite, ProduceCall } from '../produce-submission.ts'
import { addRecordErrors } from '../record-errors.ts'
import { NO_ACKS_TIMEOUT_MS_MIN, PRODUCE_TIMEOUT_MS_MIN } from '../timings.ts'
import { localTopic } from '../topics.ts'

type Request = RequestOf<typeof PRODUCE>
type PartitionResponse = Item<Item<ResponseOf<typeof PRODUCE>['responses']>['partitionResponses']>

/** Older versions are advertised only because librdkafka otherwise disables compression. */
const VERSION_MIN = 3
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

export const produce: Handler<Request> = {
  api: PRODUCE,
  cost: costOf(PRODUCE),
  decode: decodeProduce,
  run(request, session, header, reply) {
    const call = new Call(request, session, header, reply)
    session.onProduce(request.acks, call.writes.every(isIdempotent))
    pipelineOf(session).run(call)
  },
}

class Call implements ProduceCall {
  /** In the order of the request. */
  readonly writes: PartitionWrite[] = []
  readonly acks: number
  readonly deadline: number
  readonly version: number
  readonly transaction: TransactionalWrite | undefined
  private readonly request: Request
  private readonly session: KafkaClientSession
  private readonly header: RequestHeader
  private readonly reply: Reply
  private readonly throttleTimeMs: number

  constructor(request: Request, session: KafkaClientSession, header: RequestHeader, reply: Reply) {
    const { transactionalId, acks } = request
    const { version } = header
    this.request = request
    this.session = session
    this.header = header
    this.reply = reply
    this.version = version
    this.acks = acks === -1 ? ACKS_ALL : acks
    this.transaction = transactionalId
      ? { transactionalId, addsPartition: version >= IMPLICIT_ADD_VERSION }
      : undefined
    const leastMs = acks === 0 ? NO_ACKS_TIMEOUT_MS_MIN : PRODUCE_TIMEOUT_MS_MIN
    this.deadline = session.ports.clock.monotonic() + Math.max(leastMs, request.timeoutMs)
    this.throttleTimeMs = session.broker.records.chargeQuota(session.context, this.addWrites())
  }

  /** Returns the bytes of their batches. */
  private addWrites(): number {
    const rejected = checkRequest(this.request, this.version)
    let bytes = 0
    for (const { name, partitionData } of this.request.topicData) {
      const found = localTopic(this.session, { name }) ?? checkName(name)
      const failed = found !== undefined && 'errorCode' in found ? found : undefined
      const view = failed === undefined ? (found as TopicView | undefined) : undefined
      for (const { index: partition, records } of partitionData) {
        const batch = records ?? EMPTY
        bytes += batch.length
        this.writes.push({
          topic: name,
          partition,
          batch,
          view,
          failed: failed ?? checkWrite(rejected, view, partition, batch),
          baseOffset: -1,
          isSettled: false,
          mayHaveOvertaken: false,
          meetsRulesOf: undefined,
        })
      }
    }
    return bytes
  }

  onComplete(): void {
    if (this.writes.some(hasFailed)) return replyWith(this.reply, this.failedResponse())
    this.session.cutOff.onRecords()
    this.reply.send(
      this.acks === 0 ? [] : encodeStored(this.header, this.byTopic(stored), this.throttleTimeMs),
    )
  }

  onFailure(error: unknown): void {
    this.reply.fail(error)
  }

  private async failedResponse(): Promise<readonly Uint8Array[]> {
    const { session, writes, transaction, version, throttleTimeMs } = this
    // Leaves the commit that may have called, because closing the connection enters the broker again.
    await Promise.resolve()
    if (transaction !== undefined) {
      const { transactionalId } = transaction
      for (const write of writes)
        write.failed &&= transactionalFailure(session, transactionalId, write.failed, version)
    }
    if (this.acks === 0) {
      // Closing the connection is the only way to make this client refresh its metadata.
      session.close(`a write with acks=0 failed: ${writes.find(hasFailed)?.failed?.errorMessage}`)
      return []
    }
    const wellFormed = writes.filter(({ batch }) => checkHeader(batch) === undefined)
    await addRecordErrors(session, wellFormed)
    const brokers = new Brokers(session)
    const responses = this.byTopic((write) => respond(write, brokers))
    const hasMoved = responses.some((topic) =>
      topic.partitionResponses.some((each) => each.currentLeader),
    )
    const nodeEndpoints = hasMoved ? brokers.nodes() : undefined
    return encodeResponse(PRODUCE, this.header, { responses, throttleTimeMs, nodeEndpoints })
  }

  private byTopic<T>(
    responseOf: (write: PartitionWrite) => T,
  ): { name: string; partitionResponses: T[] }[] {
    let next = 0
    return this.request.topicData.map(({ name, partitionData }) => ({
      name,
      partitionResponses: partitionData.map(() =>
        responseOf(this.writes[next++] as PartitionWrite),
      ),
    }))
  }
}

function hasFailed({ failed }: PartitionWrite): boolean {
  return failed !== undefined
}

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

function stored({ partition: index, baseOffset, view, batch }: PartitionWrite): StoredBatch {
  const logAppendTimeMs = view?.policy.timestampType === 'log_append' ? maxTimestamp(batch) : -1
  return { index, baseOffset, logAppendTimeMs, logStartOffset: view?.logStartOffsets[index] ?? -1 }
}

function respond(write: PartitionWrite, brokers: Brokers): PartitionResponse {
  const { partition: index, baseOffset, view, failed } = write
  if (failed === undefined) return stored(write)
  // Without sequence numbers, a client that switches at once overtakes its batches in flight.
  const currentLeader = isIdempotent(write)
    ? brokers.currentLeader({ name: write.topic }, index, failed.errorCode)
    : undefined
  return {
    index,
    baseOffset,
    logStartOffset: view?.logStartOffsets[index],
    currentLeader,
    ...failed,
  }
}
