// Before a transaction's first batch in a partition, asks its coordinator whether the partition belongs
// to it. The producer's later batches wait behind that batch. Other producers do not.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { producerEpoch, producerId } from '../../model/batch/header.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import { MIB } from '../../model/topic/policy.ts'
import {
  TRANSACTION_PARTITIONS_MAX,
  type TransactionalProducer,
} from '../../model/transaction/types.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { ProduceRequest } from '../common/sinks.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { CoordinatorCalls } from './coordinator-calls.ts'

const QUEUED_BYTES_MAX = 64 * MIB
/** The memory of a waiting batch, apart from its bytes. */
const OVERHEAD_BYTES = 1024

const REFUSALS = new Set<ErrorCode>([
  'PRODUCER_FENCED',
  'TRANSACTION_ABORTED',
  'INVALID_TRANSACTION_STATE',
  'UNKNOWN_TRANSACTIONAL_ID',
  'TRANSACTION_LIMIT',
  'INVALID_ARGUMENT',
])

type Refusal = EastGuardError | undefined

/** The partitions that one turn asks about, in one call. */
interface Join {
  readonly partitions: TopicPartition[]
  readonly serial: Promise<number>
}

interface Dependencies {
  readonly coordinators: Pick<CoordinatorCalls, 'join'>
  readonly transactionalLeaders: Set<RangeLeader>
  /** Starts a group commit. */
  commit(): void
}

export class BatchVerifier {
  private readonly deps: Dependencies
  /** The last waiting batch of each partition and producer. */
  private readonly tails = new Map<string, Promise<Refusal>>()
  private readonly joins = new Map<string, Join>()
  private queuedBytes = 0

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  /** Calls `done` in the order of the producer's batches, at once if nothing needs to be asked. */
  admit(leader: RangeLeader, request: ProduceRequest, done: (refusal: Refusal) => void): void {
    const { partition, batch, transaction } = request
    const [id, epoch] = [producerId(batch), producerEpoch(batch)]
    if (transaction === undefined || id < 0 || epoch < 0) {
      const message = 'a transactional batch needs a transactional id, a producer id and an epoch'
      return done(new EastGuardError('UNSUPPORTED_BATCH', message))
    }
    const { transactionalId, addsPartition } = transaction
    const key = `${leader.replica.topic.topicId}/${partition}/${id}/${epoch}/${transactionalId}`
    const previous = this.tails.get(key)
    if (previous === undefined && leader.transactions.covers(request)) return done(undefined)
    if (this.queuedBytes >= QUEUED_BYTES_MAX)
      return done(new EastGuardError('TOO_MANY_REQUESTS', "the broker's produce queue is full"))
    const bytes = batch.length + OVERHEAD_BYTES
    this.queuedBytes += bytes
    const producer = { transactionalId, producerId: id, epoch }
    const verified =
      previous ??
      this.verify(leader, partition, producer, addsPartition).then(
        () => undefined,
        toEastGuardError,
      )
    const tail = verified.then((refusal) => {
      this.queuedBytes -= bytes
      if (this.tails.get(key) === tail) this.tails.delete(key)
      done(refusal)
      this.deps.commit()
      return refusal
    })
    this.tails.set(key, tail)
  }

  /** Rejects with the coordinator's refusal, or with CONCURRENT_TRANSACTIONS if it has no answer. */
  async verify(
    leader: RangeLeader,
    partition: number,
    producer: TransactionalProducer,
    adds: boolean,
  ): Promise<void> {
    const { topicId } = leader.replica.topic
    try {
      await leader.transactions.verify(partition, producer.producerId, async () => ({
        serial: await this.join(producer, { topicId, partition }, adds),
        writer: producer,
      }))
    } catch (thrown) {
      const error = toEastGuardError(thrown)
      if (REFUSALS.has(error.code)) throw error
      // The client must not take the coordinator's error for one of this partition.
      const message = `the transaction could not be verified: ${error.message}`
      throw new EastGuardError('CONCURRENT_TRANSACTIONS', message, { cause: error })
    }
    if (leader.replica.role === leader) this.deps.transactionalLeaders.add(leader)
  }

  private join(
    producer: TransactionalProducer,
    partition: TopicPartition,
    adds: boolean,
  ): Promise<number> {
    const key = `${adds}/${producer.producerId}/${producer.epoch}/${producer.transactionalId}`
    let join = this.joins.get(key)
    if (join === undefined || join.partitions.length === TRANSACTION_PARTITIONS_MAX) {
      const partitions: TopicPartition[] = []
      const serial = Promise.resolve().then(() => {
        this.joins.delete(key)
        return this.deps.coordinators.join({ ...producer, partitions, adds })
      })
      join = { partitions, serial }
      this.joins.set(key, join)
    }
    join.partitions.push(partition)
    return join.serial
  }
}
