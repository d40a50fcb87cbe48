// Before a transaction's first batch in a partition, asks its coordinator whether the partition belongs
// to it. The batch waits for the answer in `service/admission.ts`.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import {
  TRANSACTION_PARTITIONS_MAX,
  type TransactionalProducer,
} from '../../model/transaction/types.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { CoordinatorCalls } from './coordinator-calls.ts'

const REFUSALS = new Set<ErrorCode>([
  'PRODUCER_FENCED',
  'TRANSACTION_ABORTED',
  'INVALID_TRANSACTION_STATE',
  'UNKNOWN_TRANSACTIONAL_ID',
  'TRANSACTION_LIMIT',
  'INVALID_ARGUMENT',
])

/** The partitions that one turn asks about, in one call. */
interface Join {
  readonly partitions: TopicPartition[]
  readonly serial: Promise<number>
}

interface Dependencies {
  readonly coordinators: Pick<CoordinatorCalls, 'join'>
  readonly transactionalLeaders: Set<RangeLeader>
}

export class BatchVerifier {
  private readonly deps: Dependencies
  private readonly joins = new Map<string, Join>()

  constructor(deps: Dependencies) {
    this.deps = deps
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
