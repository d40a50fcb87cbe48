// The one step that a produced batch passes before its leader appends it, whatever its protocol:
// first the topic's record rules, and then its transaction. Most batches pass without a wait.
//
// Two checks take time, and later batches wait behind them to keep their order. A compressed batch
// holds up its partition while it is decompressed. The first batch of a transaction in a partition
// holds up only its own producer, until the transaction coordinator has answered.

import { EastGuardError } from '../../base/errors.ts'
import {
  BATCH_HEADER_BYTES,
  batchFault,
  isTransactional,
  producerEpoch,
  producerId,
} from '../../model/batch/header.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import { hasRecordRules } from '../../model/topic/record-rules.ts'
import { redirectIn } from '../../model/topic/redirect.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import { toEastGuardError } from '../common/errors.ts'
import { ACKS_ALL, type ProduceRequest } from '../common/sinks.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { Schedules } from '../schedules/schedules.ts'
import type { BatchVerifier } from '../transactions/batch-verifier.ts'
import { AdmissionQueue, type Refusal } from './admission-queue.ts'
import {
  checkRecords,
  checkRecordsSync,
  isUncompressed,
  type RecordCheckDeps,
} from './record-checks.ts'

interface Dependencies extends RecordCheckDeps {
  readonly verifier: Pick<BatchVerifier, 'verify'>
  readonly schedules: Pick<Schedules, 'admit'>
  /** The partition's leader on this broker, or the error that redirects the producer. */
  leaderOf(runtime: TopicRuntime, partition: number): RangeLeader | EastGuardError
  /** Starts a group commit. */
  commit(): void
}

export class Admission {
  private readonly deps: Dependencies
  private readonly queue: AdmissionQueue

  constructor(deps: Dependencies) {
    this.deps = deps
    this.queue = new AdmissionQueue(() => deps.commit())
  }

  /** Hands the batch to its leader or refuses it, now or later. */
  admit(runtime: TopicRuntime, leader: RangeLeader, request: ProduceRequest): void {
    const { topic } = runtime
    // Replicas index only committed records, so a schedule is acknowledged only as one.
    if (isScheduleLog(topic.name))
      return this.awaitRecordCheck(runtime, { ...request, acks: ACKS_ALL })
    const hasRules = request.meetsRulesOf !== topic.policy && hasRecordRules(topic.policy)
    // Checks that began before the topic's rules were removed may still be in the queue.
    const isBehind = !this.queue.isEmpty && this.queue.lastOf(keyOf(runtime, request)) !== undefined
    if (isBehind || (hasRules && !isUncompressed(request.batch)))
      return this.awaitRecordCheck(runtime, request)
    const fault = hasRules ? checkRecordsSync(this.deps, topic, request.batch) : undefined
    if (fault === undefined) this.append(runtime, leader, request)
    else refuse(request, fault)
  }

  private awaitRecordCheck(runtime: TopicRuntime, request: ProduceRequest): void {
    // The batches behind a refused one would overtake it, if only their arrival orders them.
    const overflow =
      request.sink.isOrderedByArrival === true ? undefined : this.queue.overflowOf('records')
    if (overflow !== undefined) return refuse(request, overflow)
    const { topic } = runtime
    const check = isScheduleLog(topic.name)
      ? this.deps.schedules.admit(topic, request.batch)
      : checkRecords(this.deps, topic, request.batch)
    this.queue.add('records', keyOf(runtime, request), request.batch, check, (refusal) => {
      const leader = this.leaderAfterCheck(runtime, request, refusal)
      if (leader !== undefined) this.append(runtime, leader, request)
    })
  }

  private append(runtime: TopicRuntime, leader: RangeLeader, request: ProduceRequest): void {
    const { batch } = request
    if (batch.length < BATCH_HEADER_BYTES || !isTransactional(batch)) leader.produce(request)
    else this.appendInTransaction(runtime, leader, request)
  }

  private appendInTransaction(
    runtime: TopicRuntime,
    leader: RangeLeader,
    request: ProduceRequest,
  ): void {
    const { batch, partition, transaction } = request
    const { name, policy } = runtime.topic
    // Markers do not pass through here, so a transaction that is already open can still end.
    if (policy.transactions === 'disabled') {
      const message = `the topic ${name} refuses transactional writes: its policy has transactions=disabled`
      return refuse(request, { code: 'TRANSACTIONS_DISABLED', message })
    }
    // A damaged batch must not add its partition to a transaction.
    const fault = batchFault(batch, batchBytesMax(policy))
    if (fault !== undefined) return refuse(request, fault)
    const [id, epoch] = [producerId(batch), producerEpoch(batch)]
    if (transaction === undefined || id < 0 || epoch < 0) {
      const message = 'a transactional batch needs a transactional id, a producer id and an epoch'
      return refuse(request, { code: 'UNSUPPORTED_BATCH', message })
    }
    const done = (refusal: Refusal | undefined): void =>
      // A commit must not include a batch that a fail-over can lose.
      this.leaderAfterCheck(runtime, request, refusal)?.produce({ ...request, acks: ACKS_ALL })
    const { transactionalId, addsPartition } = transaction
    const key = `${keyOf(runtime, request)}/${id}/${epoch}/${transactionalId}`
    const previous = this.queue.lastOf(key)
    if (previous === undefined && leader.transactions.covers(request)) return done(undefined)
    const overflow = this.queue.overflowOf('transaction')
    if (overflow !== undefined) return refuse(request, overflow)
    const producer = { transactionalId, producerId: id, epoch }
    // The coordinator's answer for the first batch also holds for those that wait behind it.
    const check =
      previous ??
      this.deps.verifier
        .verify(leader, partition, producer, addsPartition)
        .then(() => undefined, toEastGuardError)
    this.queue.add('transaction', key, batch, check, done)
  }

  /** Refuses the request if its check has failed, or if the leadership has moved during the check. */
  private leaderAfterCheck(
    runtime: TopicRuntime,
    request: ProduceRequest,
    refusal: Refusal | undefined,
  ): RangeLeader | undefined {
    if (refusal !== undefined) {
      refuse(request, refusal)
      return undefined
    }
    const found = this.deps.leaderOf(runtime, request.partition)
    if (!(found instanceof EastGuardError)) return found
    request.sink.refused(request.slot, found.code, found.message, redirectIn(found))
    return undefined
  }
}

function keyOf({ topic }: TopicRuntime, { partition }: ProduceRequest): string {
  return `${topic.topicId}/${partition}`
}

function refuse({ sink, slot }: ProduceRequest, { code, message }: Refusal): void {
  sink.refused(slot, code, message)
}
