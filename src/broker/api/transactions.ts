// The transaction calls of BrokerApi (docs/internals/transactions.md).

import type { GroupStatus, MemberCommit } from '../../model/group/kafka-group.ts'
import type { CommitRequest, TopicPartition } from '../../model/group/offsets.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type {
  EndRequest,
  InitRequest,
  ProducerEpoch,
  TransactionalProducer,
  TransactionDetails,
  TransactionSummary,
} from '../../model/transaction/types.ts'
import type { RequestContext } from './request-context.ts'

/**
 * A transactional id's coordinator is the leader of its partition of the transaction log. Calls are
 * forwarded to it, and may be repeated.
 */
export interface TransactionsApi {
  findCoordinator(context: RequestContext, transactionalId: string): Promise<RedirectBroker>
  /** Fences the id's earlier producers, and aborts their transaction. */
  init(context: RequestContext, request: InitRequest): Promise<ProducerEpoch>
  /** Begins a transaction if none is open. */
  addPartitions(
    context: RequestContext,
    producer: TransactionalProducer,
    partitions: readonly TopicPartition[],
  ): Promise<void>
  addGroup(context: RequestContext, producer: TransactionalProducer, group: string): Promise<void>
  /** Like `OffsetsApi.commit`, taking effect with the transaction. Adds the group to it. */
  commitOffsets(
    context: RequestContext,
    producer: TransactionalProducer,
    request: CommitRequest,
  ): Promise<void>
  /** The same for `KafkaGroupsApi.commit`. Without a member, it is accepted for an active group too. */
  commitKafkaOffsets(
    context: RequestContext,
    producer: TransactionalProducer & { readonly addsPartition: boolean },
    request: MemberCommit,
  ): Promise<GroupStatus>
  /**
   * Resolves with the producer's next epoch once the outcome is fixed. With `awaitsMarkers`, it first
   * waits briefly for the outcome to reach readers.
   */
  end(
    context: RequestContext,
    request: EndRequest & { readonly awaitsMarkers: boolean },
  ): Promise<ProducerEpoch>
  /** Rejects with UNKNOWN_TRANSACTIONAL_ID. */
  describe(context: RequestContext, transactionalId: string): Promise<TransactionDetails>
  /** The ids in one partition of the transaction log. Without `all`, only those with an open transaction. */
  list(
    context: RequestContext,
    query: { readonly logPartition: number; readonly all: boolean },
  ): Promise<readonly TransactionSummary[]>
  /** The ids that this broker coordinates. */
  listLocal(context: RequestContext): Promise<readonly TransactionSummary[]>
  /** Aborts like a time-out. Rejects with INVALID_TRANSACTION_STATE unless the id's state is Ongoing. */
  abort(context: RequestContext, transactionalId: string): Promise<void>
  /**
   * Aborts the partition's oldest open transaction, which no coordinator may know, and returns its
   * first offset. Otherwise rejects with INVALID_TRANSACTION_STATE.
   */
  abortHanging(context: RequestContext, partition: TopicPartition): Promise<number>
}
