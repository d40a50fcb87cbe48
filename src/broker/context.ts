// What a broker's ranges share, made once at its start.

import { reachable } from './admin/describe-cluster.ts'
import type { BrokerOptions, BrokerParts } from './common/options.ts'
import type { RangeContext } from './range/context.ts'
import { LeaderTicker } from './range/leader-ticker.ts'
import { BlockedLeaders, ProduceQueueBudget } from './range/produce-queue.ts'
import { ReplicaIndex } from './range/replica-index.ts'
import type { Replicators } from './range/replicator.ts'
import { SegmentSealer } from './range/segment-sealer.ts'
import { StagedSnapshots } from './range/staged-snapshots.ts'
import type { CoordinatorClient } from './range/types.ts'
import { FILE_READS_BYTES_MAX, FileReads } from './read/file-reads.ts'

export interface ContextHooks {
  /** There before anything of it is asked. */
  readonly control: () => CoordinatorClient
  readonly sendings: Replicators
  readonly over: RangeContext['over']
  readonly stored: RangeContext['stored']
  readonly damaged: RangeContext['damaged']
}

export function makeContext(
  options: BrokerOptions,
  { store, metadata, ports }: BrokerParts,
  { control, sendings, over, stored, damaged }: ContextHooks,
): RangeContext {
  const { clock, log, metrics } = ports
  return {
    store,
    metadata,
    clock,
    log,
    nodeId: options.nodeId,
    producerIdExpiryMs: options.producerIdExpiryMs,
    timing: options.segmentTiming,
    hwStaleMs: options.hwStaleMs,
    held: new ProduceQueueBudget(options.heldBytesMax),
    reads: new FileReads(FILE_READS_BYTES_MAX),
    holding: new BlockedLeaders(),
    ticking: new LeaderTicker(clock),
    staged: new StagedSnapshots(),
    census: new ReplicaIndex((topicId) => metadata.shardOf(topicId)),
    seals: new SegmentSealer(clock, log),
    hooks: {
      gave: (key, given) => control().hooks.gave(key, given),
      staged: (key, token, report) => control().hooks.staged(key, token, report),
      waits: (key) => control().hooks.waits?.(key),
    },
    sendings,
    parked: new Set(),
    watched: new Set(),
    leased: (key) => control().leased(key),
    reachable: (nodes) => reachable(options, nodes),
    over,
    stored,
    damaged,
    totals: { batches: 0, bytes: 0 },
    counters: {
      rolls: metrics.counter('eastguard_segment_rolls_total', 'Segments sealed and succeeded'),
      endsWithoutFollowers: metrics.counter(
        'eastguard_segment_ends_without_followers_total',
        'Ends that leaders gave because followers had failed',
      ),
      endsTakenBack: metrics.counter(
        'eastguard_segment_ends_taken_back_total',
        'Ends of which nothing became for too long',
      ),
      heldTimeouts: metrics.counter(
        'eastguard_produce_wait_timeouts_total',
        'Produces whose deadline passed while their range was not writable',
      ),
    },
  }
}
