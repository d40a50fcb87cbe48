// Takes this broker's periodic measurements and evaluates the alert rules on them.

import { repeat } from '../../base/periodic-task.ts'
import type {
  Alert,
  BrokerResources,
  BrokerSample,
  EventLoopTime,
} from '../../model/cluster/monitoring.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DiskSpace } from '../../ports/disk.ts'
import type { LogStore } from '../../storage/types.ts'
import type { RecordsApi } from '../api/records.ts'
import { timeoutCounter } from '../common/timeouts.ts'
import type { TrafficMeter } from '../common/traffic.ts'
import type { OffsetCoordinator } from '../groups/offset-coordinator.ts'
import type { MemoryBudget } from '../memory/budget.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { RangeContext } from '../range/context.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { AlertTracker } from './alert-tracker.ts'
import { type ClusterState, clusterStateOf } from './cluster-state.ts'
import { localDamageAlerts } from './describe-cluster.ts'
import { faultConditions } from './fault-conditions.ts'
import { GroupLagMeter } from './group-lag.ts'
import type { ObjectStorageState } from './object-storage-state.ts'
import { RequestMeter } from './requests.ts'
import {
  brokerConditions,
  clusterConditions,
  evictionConditions,
  groupConditions,
  type MarginState,
  marginConditions,
  missedConditions,
  objectStorageConditions,
} from './rules.ts'
import { ALERT_EVALUATION_MS } from './timings.ts'
import type { TopicTotals } from './topic-totals.ts'
import { Trend } from './trend.ts'

/**
 * The limit on a broker's alerts. Only group alerts can be so many, and they come last, so no
 * others are cut off.
 */
const ALERTS_MAX = 1000
const QUEUE_GAUGES = [
  'eastguard_metadata_proposals',
  'eastguard_ranges_waiting',
  'eastguard_sealed_segments_waiting',
]

/** A scan visits every segment, so a broker with more segments does it less often. */
const RESCAN_MS_PER_SEGMENT = 5

interface Dependencies
  extends Uses<'scope' | 'options' | 'ports' | 'metadata' | 'store' | 'runtimes'> {
  readonly memory: MemoryBudget
  readonly totals: TopicTotals
  readonly removals: { localBytes(): number }
  readonly control: CoordinatorClient
  readonly context: Pick<RangeContext, 'replicaIndex' | 'traffic'>
  readonly offsets: OffsetCoordinator
  readonly records: RecordsApi
  readonly margin: { readonly state: MarginState | undefined; measure(): Promise<void> }
  space(): Promise<DiskSpace>
  objectStorage(): ObjectStorageState
}

interface StorageState {
  readonly bytesByTopic: ReadonlyMap<string, number>
  readonly damaged: number
}

export class Monitor {
  readonly requests: RequestMeter
  readonly traffic: TrafficMeter
  readonly lag: GroupLagMeter
  readonly cluster: () => ClusterState
  readonly storage: () => StorageState
  /** 0 until it has been measured. */
  diskTotalBytes = 0
  private readonly deps: Dependencies
  private readonly tracker: AlertTracker
  private readonly queueTrend = new Trend()
  private readonly startedMs: number
  private isMeasuringLag = false

  constructor(deps: Dependencies) {
    const { clock, log, metrics } = deps.ports
    this.deps = deps
    this.startedMs = clock.monotonic()
    this.traffic = deps.context.traffic
    this.requests = new RequestMeter(clock, this.traffic, deps.runtimes)
    this.lag = new GroupLagMeter({ ...deps, clock })
    this.cluster = clusterStateOf(deps)
    this.storage = storageStateOf(deps.store, deps.metadata, clock)
    const countTimeout = timeoutCounter(metrics)
    this.tracker = new AlertTracker({
      onFired({ name: alert, subject, message, hint }) {
        if (alert === 'DrainStalled') countTimeout('drain')
        // Membership already warns about a failed broker, and a stopped one needs no warning.
        const level = alert === 'BrokerDown' ? 'info' : 'warn'
        log[level]('an alert fired', { alert, subject, why: message, hint })
      },
      onCleared: ({ name: alert, subject }) => log.info('an alert cleared', { alert, subject }),
    })
  }

  start(): void {
    repeat(this.deps.scope, { intervalMs: ALERT_EVALUATION_MS, aligned: true }, () => this.tick())
    void this.measureDisk()
  }

  /** Metadata changes in flight, plus the ranges and segments that wait for the coordinator. */
  queueDepth(): number {
    const { metrics } = this.deps.ports
    return QUEUE_GAUGES.reduce((sum, name) => sum + (metrics.readGauge(name) ?? 0), 0)
  }

  /** A lower bound: scrubs, reads and range loads may find the same damage. */
  damagedSegments(): number {
    const { ports, context } = this.deps
    return Math.max(
      ports.metrics.readGauge('eastguard_scrub_unrepaired_segments') ?? 0,
      localDamageAlerts(context.replicaIndex).length,
      this.storage().damaged,
    )
  }

  /** Evaluates the rules and returns the alerts that this broker sees. */
  alerts(): readonly Alert[] {
    const { options, metadata, store, ports } = this.deps
    const freeShare = this.diskTotalBytes === 0 ? 1 : store.freeBytes / this.diskTotalBytes
    const number = metadata.state.nodes.get(options.nodeId)?.number ?? 0
    const cluster = this.cluster()
    const conditions = [
      ...clusterConditions(cluster),
      ...faultConditions(cluster),
      ...marginConditions(this.deps.margin.state),
      ...brokerConditions({
        number,
        queue: { depth: this.queueDepth(), rises: this.queueTrend.rises },
        disk: {
          freeShare,
          isFull: store.isFull,
          obstacle: this.deps.control.moves.reliefObstacle(),
          keptBytes: () => this.deps.removals.localBytes(),
        },
        damaged: this.damagedSegments(),
        quarantined: ports.metrics.readGauge('eastguard_quarantined_segments') ?? 0,
        failedAssertions: ports.metrics.readGauge('eastguard_failed_assertions') ?? 0,
        peersWithoutUdp: ports.metrics.readGauge('eastguard_members_without_udp') ?? 0,
        isCollectionSuspended: metadata.isCollectionSuspended,
        isRetentionHeld: ports.metrics.readGauge('eastguard_retention_held') === 1,
        repairStalledSeconds: ports.metrics.readGauge('eastguard_repair_stalled_seconds') ?? 0,
        failingCompactions: ports.metrics.readGauge('eastguard_compactions_failing') ?? 0,
        compactionDelaySeconds: ports.metrics.readGauge('eastguard_compaction_delay_seconds') ?? 0,
        idFillRatio: ports.metrics.readGauge('eastguard_deduplication_fill_ratio') ?? 0,
        idMemoryRatio: ports.metrics.readGauge('eastguard_deduplication_memory_ratio') ?? 0,
        schedules: {
          lateSeconds: ports.metrics.readGauge('eastguard_schedule_lateness_seconds') ?? 0,
          loadingSeconds: ports.metrics.readGauge('eastguard_schedule_loading_seconds') ?? 0,
          memoryRatio: ports.metrics.readGauge('eastguard_schedule_memory_ratio') ?? 0,
        },
        stalledPartitions: ports.metrics.readGauge('eastguard_transaction_stalled_partitions') ?? 0,
      }),
      ...objectStorageConditions(number, this.deps.objectStorage()),
      ...evictionConditions(number, this.lag.recentEvictions()),
      ...missedConditions(this.lag.missedRecords()),
      ...groupConditions(this.lag.groups),
    ]
    return this.tracker.update(conditions.slice(0, ALERTS_MAX), ports.clock.monotonic())
  }

  sample(): BrokerSample {
    const { nodeId, boot } = this.deps.options
    const timeMs = this.deps.ports.clock.monotonic()
    const produceLatency = [...this.requests.produce.seconds.buckets]
    return { nodeId, boot, timeMs, ...this.traffic.total, produceLatency }
  }

  eventLoopTime(): EventLoopTime {
    const { options, ports } = this.deps
    const busyMs = ports.metrics.eventLoopBusyMs?.()
    return {
      nodeId: options.nodeId,
      boot: options.boot,
      uptimeMs: Math.round(ports.clock.monotonic() - this.startedMs),
      busyMs: busyMs === undefined ? undefined : Math.round(busyMs),
    }
  }

  resources(): BrokerResources {
    const { options, ports, store, memory } = this.deps
    return {
      nodeId: options.nodeId,
      version: options.version,
      uptimeMs: Math.round(ports.clock.monotonic() - this.startedMs),
      diskTotalBytes: this.diskTotalBytes,
      diskFreeBytes: Math.max(0, Math.floor(store.freeBytes)),
      memoryBytes: ports.metrics.residentBytes?.() ?? null,
      memoryBudgetBytes: memory.limits.totalBytes,
    }
  }

  private tick(): void {
    const { clock } = this.deps.ports
    this.queueTrend.add(this.queueDepth(), clock.monotonic())
    this.traffic.forgetDeleted()
    this.alerts()
    void this.measureDisk()
    void this.deps.margin.measure()
    if (!this.isMeasuringLag) void this.measureLag()
  }

  private async measureDisk(): Promise<void> {
    try {
      this.diskTotalBytes = (await this.deps.space()).totalBytes
    } catch (error) {
      this.deps.ports.log.debug('could not measure the disk size', { err: error })
    }
  }

  private async measureLag(): Promise<void> {
    this.isMeasuringLag = true
    try {
      await this.lag.measure()
    } catch (error) {
      this.deps.ports.log.debug('could not measure group lag', { err: error })
    }
    this.isMeasuringLag = false
  }
}

function storageStateOf(store: LogStore, metadata: MetadataLog, clock: Clock): () => StorageState {
  let state: StorageState | undefined
  let rescanAtMs = 0
  return () => {
    if (state !== undefined && clock.monotonic() < rescanAtMs) return state
    const keys = store.keys()
    const bytesByTopic = new Map<string, number>()
    let damaged = 0
    for (const key of keys) {
      const name = ifPresent(metadata.topic(key.topicId))?.name
      const log = store.find(key)
      if (name === undefined || log === undefined) continue
      bytesByTopic.set(name, (bytesByTopic.get(name) ?? 0) + log.bytes)
      if (log.damage !== undefined || log.verifier.fault !== undefined) damaged++
    }
    rescanAtMs = clock.monotonic() + keys.length * RESCAN_MS_PER_SEGMENT
    state = { bytesByTopic, damaged }
    return state
  }
}
