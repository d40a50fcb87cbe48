// Creates the services that a broker's ranges share.

import type { Scope } from '../base/scope.ts'
import { FollowerFailureDetector } from '../core/segment/follower-failure-detector.ts'
import type { Counter, Metrics } from '../ports/metrics.ts'
import type { BrokerOptions } from './common/options.ts'
import { RangeLog } from './common/range-log.ts'
import { timeoutCounter, type WaitingState } from './common/timeouts.ts'
import { TrafficMeter } from './common/traffic.ts'
import { reachable } from './monitoring/describe-cluster.ts'
import type { BrokerParts } from './parts.ts'
import type { RangeContext } from './range/context.ts'
import { DeliveryMeter } from './range/delivery-meter.ts'
import { IdMeter } from './range/id-meter.ts'
import { LeaderAckMarks } from './range/leader-ack-marks.ts'
import { LeaderTicker } from './range/leader-ticker.ts'
import { PartitionMeter } from './range/partition-meter.ts'
import { BlockedLeaders, ProduceQueueBudget } from './range/produce-queue.ts'
import { RangeWorkMeter } from './range/range-work-meter.ts'
import { ReplicaIndex } from './range/replica-index.ts'
import type { ReplicatorFactory } from './range/replicator.ts'
import { SegmentSealer } from './range/segment-sealer.ts'
import { StagedSnapshots } from './range/staged-snapshots.ts'
import type { CoordinatorClient } from './range/types.ts'

export interface ContextHooks {
  readonly scope: Scope
  /** A getter, because the control plane is created after the context. */
  readonly control: () => CoordinatorClient
  readonly replicators: ReplicatorFactory
  readonly onSegmentClosed: RangeContext['onSegmentClosed']
  readonly stored: RangeContext['stored']
  readonly damaged: RangeContext['damaged']
}

export function makeContext(
  options: BrokerOptions,
  { store, metadata, ports, budget }: BrokerParts,
  { scope, control, replicators, onSegmentClosed, stored, damaged }: ContextHooks,
): RangeContext {
  const { clock, log, metrics } = ports
  const traffic = new TrafficMeter()
  const work = new RangeWorkMeter(metrics.eventLoopBusyMs?.bind(metrics))
  const detector = new FollowerFailureDetector(options.segmentTiming.replicaAckTimeoutMs, (node) =>
    options.links.isDown(node),
  )
  return {
    store,
    budget,
    metadata,
    clock,
    log,
    rangeLog: new RangeLog(ports),
    nodeId: options.nodeId,
    producerIdExpiryMs: options.producerIdExpiryMs,
    timing: options.segmentTiming,
    hwStaleMs: options.hwStaleMs,
    produceBudget: new ProduceQueueBudget(options.queuedProduceBytesMax),
    systemProduceBudget: new ProduceQueueBudget(options.queuedProduceBytesMax / 4),
    blockedLeaders: new BlockedLeaders(),
    transactionalLeaders: new Set(),
    leaderAckMarks: new LeaderAckMarks(scope, metadata),
    idMeter: new IdMeter(ports),
    ticker: new LeaderTicker(scope, detector, () => store.oldestSyncAgeMs()),
    staged: new StagedSnapshots(),
    replicaIndex: new ReplicaIndex((topicId) => metadata.shardOf(topicId)),
    seals: new SegmentSealer(scope, log),
    partitionMeter: new PartitionMeter(scope, (key, written) => control().reportLoad(key, written)),
    hooks: {
      onEndProposed: (key, proposed) => control().hooks.onEndProposed(key, proposed),
      onStaged: (key, token, report) => control().hooks.onStaged(key, token, report),
      onProducerBlocked: (key) => control().hooks.onProducerBlocked(key),
    },
    replicators,
    parked: new Set(),
    watched: new Set(),
    leased: (key) => control().leased(key),
    isDegraded: (node) => control().degradedBrokers().has(node),
    reachable: (nodes) => reachable(options, nodes),
    onSegmentClosed,
    stored,
    damaged,
    totals: { batches: 0, bytes: 0 },
    traffic,
    deliveries: new DeliveryMeter(clock, metrics, traffic, work),
    work,
    counters: makeCounters(metrics),
  }
}

function makeCounters(metrics: Metrics): RangeContext['counters'] {
  const countTimeout = timeoutCounter(metrics)
  const timeouts = (state: WaitingState, name: string, help: string): Counter => {
    const counter = metrics.counter(name, help)
    return {
      add(amount) {
        counter.add(amount)
        countTimeout(state)
      },
    }
  }
  return {
    rolls: metrics.counter('eastguard_segment_rolls_total', 'Completed segment rolls'),
    endsWithoutFollowers: metrics.counter(
      'eastguard_segment_ends_without_followers_total',
      'Segment rolls started because followers failed',
    ),
    endsTakenBack: timeouts(
      'roll',
      'eastguard_segment_ends_taken_back_total',
      'Attempts to cancel a segment roll that timed out',
    ),
    queueTimeouts: timeouts(
      'produce_queue',
      'eastguard_produce_wait_timeouts_total',
      'Produce requests that timed out while their range was not writable',
    ),
  }
}
