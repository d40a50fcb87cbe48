// Wires a broker's part in transactions together, and implements TransactionsApi.

import { EastGuardError } from '../../base/errors.ts'
import { checkGroupName } from '../../model/group/name.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import {
  groupPartition,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../model/topic/system-topics.ts'
import {
  checkTransactionalId,
  TRANSACTION_LIMITS,
  type TransactionalProducer,
} from '../../model/transaction/types.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { TransactionsApi } from '../api/transactions.ts'
import type { ClusterTime } from '../common/wall-clocks.ts'
import { openReplicas } from '../forwarding/locations.ts'
import type { Router } from '../forwarding/router.ts'
import type { KafkaGroupCoordinator } from '../groups/kafka/coordinator.ts'
import { atCoordinator } from '../groups/kafka/forwarding.ts'
import { COMMIT_IN_TRANSACTION } from '../groups/kafka/methods.ts'
import type { OffsetCoordinator } from '../groups/offset-coordinator.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { findCoordinator, leaderCall, withHiddenRetries } from '../system/leader-call.ts'
import type { SystemTopics, TransactionalAppend } from '../system/system-topics.ts'
import { BatchVerifier } from './batch-verifier.ts'
import type { CommitHolds } from './commit-holds.ts'
import { TransactionCoordinator } from './coordinator.ts'
import { type CoordinatorCalls, coordinatorCalls } from './coordinator-calls.ts'
import { TransactionDeadlines } from './deadlines.ts'
import { abortAfterGaps } from './lost-markers.ts'
import { MarkerWriter } from './marker-writer.ts'
import { ABORT_HANGING, COMMIT_OFFSETS, WRITE_MARKERS } from './methods.ts'
import { reportStalls } from './stalls.ts'
import { ABORT_HANGING_MS, TRANSACTION_RETRY_MS } from './timings.ts'

interface Dependencies
  extends Uses<'scope' | 'options' | 'ports' | 'wallClocks' | 'metadata' | 'runtimes'> {
  readonly transactionalLeaders: Set<RangeLeader>
  readonly router: Router
  readonly systemTopics: SystemTopics
  readonly offsets: OffsetCoordinator
  readonly kafkaGroups: KafkaGroupCoordinator
  now(): ClusterTime
  allocateProducerId(): Promise<number>
  /** Starts a group commit. */
  commit(): void
}

export class Transactions {
  readonly api: TransactionsApi
  readonly verifier: BatchVerifier
  readonly holds: CommitHolds
  private readonly deps: Dependencies
  private readonly coordinators: CoordinatorCalls

  constructor(deps: Dependencies) {
    const { ports, systemTopics } = deps
    const { clock, log, metrics } = ports
    const { calls } = deps.router
    const { timeoutMsMax, idExpiryMs } = deps.options.transactions ?? TRANSACTION_LIMITS
    const committed = metrics.counter(
      'eastguard_transactions_committed_total',
      'Committed transactions',
    )
    const aborted = metrics.counter('eastguard_transactions_aborted_total', 'Aborted transactions')
    const coordinator = new TransactionCoordinator({
      ...deps,
      clock,
      log,
      calls,
      leaders: deps.router.leaders,
      timeoutMsMax,
      committed,
      aborted,
    })
    const coordinators = coordinatorCalls({ systemTopics, calls }, coordinator)
    const markers = new MarkerWriter({ ...deps, clock, coordinators })
    calls.register(WRITE_MARKERS, (request) => markers.write(request))
    calls.register(ABORT_HANGING, (partition) => markers.abortHanging(partition))
    abortAfterGaps(deps.scope, log, deps.transactionalLeaders, markers)
    reportStalls(ports, deps.transactionalLeaders, timeoutMsMax, () => deps.now())
    this.deps = deps
    this.holds = coordinator.holds
    this.coordinators = coordinators
    this.verifier = new BatchVerifier({ ...deps, coordinators })
    new TransactionDeadlines({ ...deps, coordinator, idExpiryMs }).start(deps.scope)
    this.api = { ...this.producerCalls(), ...this.offsetCalls(), ...this.adminCalls() }
  }

  private retrying<R>(context: RequestContext, call: () => Promise<R>): Promise<R> {
    const { router } = this.deps
    return withHiddenRetries(
      router.clock,
      context,
      call,
      router.isCutOff() ? 0 : TRANSACTION_RETRY_MS,
    )
  }

  private producerCalls(): Pick<
    TransactionsApi,
    'findCoordinator' | 'init' | 'addPartitions' | 'end'
  > {
    const { coordinators } = this
    const { systemTopics } = this.deps
    return {
      async findCoordinator(_context, transactionalId) {
        checkTransactionalId(transactionalId)
        return await findCoordinator(
          systemTopics,
          TRANSACTIONS_TOPIC,
          groupPartition(transactionalId),
        )
      },
      init: (context, request) =>
        this.retrying(context, () =>
          coordinators.init({ ...request, user: context.principal?.name }),
        ),
      addPartitions: async (context, producer, partitions) => {
        await this.checkPartitions(partitions)
        await this.retrying(context, () =>
          coordinators.join({ ...producer, partitions, adds: true }),
        )
      },
      end: (context, request) => this.retrying(context, () => coordinators.end(request)),
    }
  }

  private offsetCalls(): Pick<
    TransactionsApi,
    'addGroup' | 'commitOffsets' | 'commitKafkaOffsets'
  > {
    const { systemTopics, offsets, kafkaGroups, router } = this.deps
    const deps = { systemTopics, calls: router.calls, clock: router.clock }
    const commitAsMember = atCoordinator(
      deps,
      COMMIT_IN_TRANSACTION,
      ({ producer, addsPartition, user, ...request }) =>
        kafkaGroups.commitInTransaction(request, this.appendAs(producer, addsPartition), user),
    )
    const commit = leaderCall(
      deps,
      OFFSETS_TOPIC,
      COMMIT_OFFSETS,
      async ({ producer, ...request }) => {
        await offsets.commit({ ...request, transaction: this.appendAs(producer, true) })
        return {}
      },
    )
    const check = ({ transactionalId }: TransactionalProducer, group: string): void => {
      checkTransactionalId(transactionalId)
      checkGroupName(group)
    }
    return {
      addGroup: async (context, producer, group) => {
        check(producer, group)
        const { topicId } = await systemTopics.ensure(OFFSETS_TOPIC)
        const partitions = [{ topicId, partition: groupPartition(group) }]
        await this.retrying(context, () =>
          this.coordinators.join({ ...producer, partitions, adds: true }),
        )
      },
      async commitOffsets({ principal }, producer, request) {
        check(producer, request.group)
        await commit(groupPartition(request.group), { ...request, producer, user: principal?.name })
      },
      commitKafkaOffsets: async (context, { addsPartition, ...producer }, request) => {
        check(producer, request.group)
        return await commitAsMember(context, { producer, addsPartition, ...request })
      },
    }
  }

  private adminCalls(): Pick<
    TransactionsApi,
    'describe' | 'list' | 'listLocal' | 'abort' | 'abortHanging'
  > {
    const { coordinators } = this
    const { systemTopics, runtimes, router, offsets } = this.deps
    return {
      // Authorisation calls this before `init` and `end`, so it must retry during a change of
      // coordinator as they do.
      describe: (context, transactionalId) =>
        this.retrying(context, () => coordinators.describe({ transactionalId })),
      list: (_context, query) => coordinators.list(query),
      async listLocal() {
        const led = Array.from({ length: SYSTEM_PARTITIONS }, (_, partition) => partition).filter(
          (partition) => systemTopics.leads(TRANSACTIONS_TOPIC, partition),
        )
        const lists = led.map((logPartition) => coordinators.list({ logPartition, all: true }))
        return (await Promise.all(lists)).flat()
      },
      async abort(_context, transactionalId) {
        await coordinators.abort({ transactionalId })
      },
      async abortHanging(_context, target) {
        await offsets.checkPartitions([target])
        await router.leaders.settle(target)
        const runtime = runtimes.get(target.topicId)
        const [leader] = runtime ? openReplicas({ runtime, partition: target.partition }) : []
        if (leader === undefined) throw new EastGuardError('UNKNOWN_TOPIC', 'the topic was deleted')
        return await router.calls.call(leader, ABORT_HANGING, target, ABORT_HANGING_MS)
      },
    }
  }

  /**
   * Refuses system topics and unknown partitions. A transaction with an unknown partition could
   * never store all its markers.
   */
  private async checkPartitions(partitions: readonly TopicPartition[]): Promise<void> {
    for (const { name } of (await this.deps.offsets.checkPartitions(partitions)).values()) {
      if (isSystemTopic(name))
        throw new EastGuardError(
          'TOPIC_PROTECTED',
          `the topic ${name} is written by the cluster itself`,
        )
    }
  }

  private appendAs(producer: TransactionalProducer, adds: boolean): TransactionalAppend {
    return {
      producer,
      verify: (leader, partition) => this.verifier.verify(leader, partition, producer, adds),
    }
  }
}
