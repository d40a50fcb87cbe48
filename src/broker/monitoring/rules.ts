// The alert rules. Messages name no topics, because every logged-in user may read them.

import { type Margin, showMargin } from '../../model/cluster/margin.ts'
import type { Alert } from '../../model/cluster/monitoring.ts'
import {
  coresBeside,
  countServers,
  serverOfListed,
  type Unit,
  unitAmong,
} from '../../model/cluster/servers.ts'
import { MIB } from '../../model/topic/policy.ts'
import { ID_FILL_ALERT_RATIO } from '../range/id-meter.ts'
import type { ClusterState } from './cluster-state.ts'
import type { GroupLag } from './group-lag.ts'
import type { ObjectStorageState } from './object-storage-state.ts'
import {
  MARGIN_REDUCED_MS,
  STORE_FAILING_MS,
  UNFINISHED_ALERT_MS,
  UPLOAD_LAG_ALERT_MS,
} from './timings.ts'

const DISK_FREE_SHARE_MIN = 0.15
/** Below these values a rise is noise. */
export const QUEUE_DEPTH_MIN = 10
export const LAG_MIN = 1000
/** Consecutive rising windows. */
const QUEUE_RISES = 3
const LAG_RISES = 5
export const REPAIR_STALLED_SECONDS = 300
const SCHEDULE_LATE_SECONDS = 60
const SCHEDULE_LOADING_SECONDS = 600
const SCHEDULE_FILL_ALERT_RATIO = 0.8

const LACKS_ROOM = 'copies are waiting for disk space, so enlarge the disks or add a broker'

export type AlertName =
  | 'RangesUnavailable'
  | 'ShardsUnavailable'
  | 'UnderReplicated'
  | 'MarginReduced'
  | 'BrokerDown'
  | 'BrokerDegraded'
  | 'DiskHung'
  | 'LinkBroken'
  | 'GossipBlocked'
  | 'DrainStalled'
  | 'MetadataQueueRising'
  | 'DiskFilling'
  | 'DiskFull'
  | 'DeduplicationFilling'
  | 'RetentionHeld'
  | 'CollectionSuspended'
  | 'DamageFound'
  | 'RecordsQuarantined'
  | 'AssertionFailed'
  | 'RepairStalled'
  | 'CompactionFailing'
  | 'CompactionOverdue'
  | 'SchedulesLate'
  | 'SchedulesFilling'
  | 'TransactionStalled'
  | 'ObjectStoreFailing'
  | 'ObjectDamaged'
  | 'UploadLagging'
  | 'BackupFailing'
  | 'LagGrowing'
  | 'RecordUnfinished'
  | 'RecordsMissed'
  | 'GroupsEvicted'

interface Rule extends Pick<Alert, 'severity' | 'scope' | 'hint'> {
  /** How long the condition must hold before the alert fires. */
  readonly forMs: number
}

export const RULES: Readonly<Record<AlertName, Rule>> = {
  RangesUnavailable: {
    severity: 'critical',
    scope: 'cluster',
    forMs: 15_000,
    hint: 'describe-cluster names the ranges and the cause; start the brokers that hold them',
  },
  ShardsUnavailable: {
    severity: 'critical',
    scope: 'cluster',
    forMs: 15_000,
    hint: 'start the missing brokers or repair the network; a shard needs a majority; if their disks are gone for good, see docs/operate/disaster.md#recover-from-a-lost-majority',
  },
  UnderReplicated: {
    severity: 'warning',
    scope: 'cluster',
    forMs: 120_000,
    hint: 'start the missing brokers, attend to a degraded one, or add a broker',
  },
  MarginReduced: {
    severity: 'warning',
    scope: 'cluster',
    forMs: 0,
    hint: 'start or replace the missing brokers, and run can-stop before stopping another',
  },
  BrokerDown: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'check its log and network, and start it; if it is gone for good and all shards are available, run decommission-broker',
  },
  BrokerDegraded: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'check its disk, CPU or network; it returns by itself once it works normally again, and until then writes go on without it where min_insync_replicas allows',
  },
  DiskHung: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "check that broker's disk and kernel log; if the disk does not recover, kill the broker and replace it",
  },
  LinkBroken: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'check the firewalls, routes and MTU between those brokers, and run can-stop before stopping any broker',
  },
  GossipBlocked: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'allow UDP on cluster_port between all brokers; until then they detect failures over TCP, which is slower',
  },
  DrainStalled: {
    severity: 'warning',
    scope: 'broker',
    forMs: 300_000,
    hint: 'start or remove the missing brokers, add a broker, or run drain-broker --undo',
  },
  MetadataQueueRising: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'create topics more slowly, use larger segments, or add a broker',
  },
  DiskFilling: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'shorten retention, enlarge the disk, or add a broker',
  },
  DiskFull: {
    severity: 'critical',
    scope: 'broker',
    forMs: 0,
    hint: 'enlarge the disk, add a broker, or shorten retention; writes resume by themselves',
  },
  DeduplicationFilling: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "search the broker's log for 'filling with deduplication ids', which names the topic and the remedy",
  },
  RetentionHeld: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'correct the system time if it is wrong; if it is right, wait, or restart once with --clock-gap-hold-ms 0',
  },
  CollectionSuspended: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'finish the steps in docs/operate/disaster.md#recover-from-a-lost-majority; disks fill until then',
  },
  DamageFound: {
    severity: 'critical',
    scope: 'broker',
    forMs: 0,
    hint: 'run scrub to list and repair the segments, and check the disk',
  },
  RecordsQuarantined: {
    severity: 'critical',
    scope: 'broker',
    forMs: 0,
    hint: "copy the files in quarantine/ of its data directory elsewhere, and keep all brokers' logs; removing the files clears the alert",
  },
  AssertionFailed: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "search the broker's log for 'an assertion failed' and report the bug; then run can-stop, and restart the broker",
  },
  RepairStalled: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "free space on this broker's disk, and start any broker that is down",
  },
  CompactionFailing: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "search the broker's log for 'compaction failed', fix the cause, and run compact",
  },
  CompactionOverdue: {
    severity: 'warning',
    scope: 'broker',
    forMs: 15_000,
    hint: 'start any broker that is down; if the jobs are too slow, raise compaction_bytes_per_second',
  },
  SchedulesLate: {
    severity: 'critical',
    scope: 'broker',
    forMs: 15_000,
    hint: "search the broker's log for 'scheduled records failed'; usually a range of the topic is unavailable, or a disk is full",
  },
  SchedulesFilling: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'raise memory_bytes, or cancel the scheduled records that are not needed',
  },
  TransactionStalled: {
    severity: 'critical',
    scope: 'broker',
    forMs: 0,
    hint: "start any broker that is down; search the broker's log for 'transaction is stalled'",
  },
  ObjectStoreFailing: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "search the broker's log for 'object store'; local copies stay meanwhile, so watch the disks",
  },
  ObjectDamaged: {
    severity: 'critical',
    scope: 'broker',
    forMs: 0,
    hint: "the broker's log names the objects; unless a replica uploads them again, put them back from the store's versions",
  },
  UploadLagging: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'start any broker that is down; if uploads are too slow, raise object_store_upload_bytes_per_second',
  },
  BackupFailing: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: 'run eg-cli backup to see the cause',
  },
  RecordUnfinished: {
    severity: 'warning',
    scope: 'group',
    forMs: 0,
    hint: 'describe-group shows its members and waiting records; start its consumers, or use retry-record or give-up-record',
  },
  RecordsMissed: {
    severity: 'warning',
    scope: 'group',
    forMs: 0,
    hint: "search the brokers' logs for 'before a group read them', which names the topic; check its retention, and restore the records from a backup if they are needed",
  },
  GroupsEvicted: {
    severity: 'warning',
    scope: 'broker',
    forMs: 0,
    hint: "search the broker's log for 'evicted an idle group', which names the group and its user; delete that user's unused groups",
  },
  LagGrowing: {
    severity: 'warning',
    scope: 'group',
    forMs: 0,
    hint: 'restart or add consumers, or delete the group if it is no longer used',
  },
}

export interface Condition {
  readonly name: AlertName
  readonly subject: string
  readonly message: string
  /** A change restarts the rule's waiting time. */
  readonly progress?: number
}

export interface BrokerState {
  readonly number: number
  readonly queue: { readonly depth: number; readonly rises: number }
  readonly disk: {
    readonly freeShare: number
    readonly isFull: boolean
    /** Why no segment moves off it. */
    readonly obstacle?: string | undefined
    /** The size of the disk's segments that pending removals keep. */
    readonly keptBytes?: () => number
  }
  readonly damaged: number
  readonly quarantined: number
  readonly failedAssertions: number
  /** The other brokers that answer gossip only over TCP. */
  readonly peersWithoutUdp: number
  readonly isRetentionHeld: boolean
  readonly isCollectionSuspended: boolean
  readonly repairStalledSeconds: number
  readonly failingCompactions: number
  /** How far a segment is past its `max_compaction_lag_ms`. */
  readonly compactionDelaySeconds: number
  /** Partitions whose oldest transaction has outlived every time-out. */
  readonly stalledPartitions: number
  /** Of the range that holds the most deduplication ids. */
  readonly idFillRatio: number
  /** Of the budget for the ids of all replicas. */
  readonly idMemoryRatio: number
  readonly schedules: {
    readonly lateSeconds: number
    readonly loadingSeconds: number
    readonly memoryRatio: number
  }
}

export function* clusterConditions(cluster: ClusterState): Generator<Condition> {
  for (const [name, what, count] of [
    ['RangesUnavailable', 'ranges that cannot be written or fully read', cluster.unavailable],
    ['ShardsUnavailable', 'metadata shards without a leader', cluster.shards - cluster.shardsLed],
    ['UnderReplicated', 'ranges with too few live replicas', cluster.underReplicated],
  ] as const) {
    const cause = name === 'UnderReplicated' && cluster.lacksRoom ? `; ${LACKS_ROOM}` : ''
    if (count > 0) yield { name, subject: '', message: `${what}: ${count}${cause}` }
  }
  const obstacles: string[] = cluster.lacksRoom ? [LACKS_ROOM] : []
  for (const broker of cluster.brokers) {
    const { nodeId, nodeNumber, role, state, diskFull } = broker
    if (role === 'removed') continue
    if (role === 'member' && diskFull) obstacles.push(`the disk of broker ${nodeNumber} is full`)
    if (state !== 'dead' && state !== 'left') {
      const evidence = cluster.degraded.get(nodeId)
      if (evidence === undefined) continue
      const message = `broker ${nodeNumber} is degraded: ${evidence}`
      obstacles.push(message)
      yield { name: 'BrokerDegraded', subject: String(nodeNumber), message }
      continue
    }
    const advice = replacementAdvice(cluster, broker)
    const message = `broker ${nodeNumber} ${state === 'left' ? 'was stopped' : 'is down'}${advice}`
    obstacles.push(message)
    if (role === 'member') yield { name: 'BrokerDown', subject: String(nodeNumber), message }
  }
  const members = countServers(
    cluster.brokers.filter(({ role }) => role === 'member'),
    serverOfListed,
  )
  if (members < cluster.brokersNeeded) {
    obstacles.push(
      `a topic has min_insync_replicas ${cluster.brokersNeeded}, more than the remaining ${unitAmong(cluster.brokers)}s (${members})`,
    )
  }
  if (cluster.needsDrainingVoters)
    obstacles.push(
      'the remaining brokers have no majority of the metadata votes until one is added or a draining one is removed',
    )
  for (const { broker, remaining } of cluster.drains) {
    if (remaining === 0) continue
    const subject = `shards and segments left on broker ${broker}: ${remaining}`
    const message = [subject, ...obstacles].join('; ')
    yield { name: 'DrainStalled', subject: String(broker), message, progress: remaining }
  }
}

/** Empty unless a new broker has taken the name of this one, or of its server. */
function replacementAdvice(
  { brokers, successors }: ClusterState,
  broker: ClusterState['brokers'][number],
): string {
  const [first = broker] = coresBeside(broker, brokers)
  const { nodeNumber, core = 1 } = successors.has(first.nodeNumber) ? first : broker
  const successor = successors.get(nodeNumber)
  if (successor === undefined) return ''
  const name = nodeNumber === broker.nodeNumber ? 'its name' : "its server's name"
  return `, and broker ${successor} has taken ${name}; if its disk is gone, run: eg-cli decommission-broker ${nodeNumber}${core > 1 ? ' --core-only' : ''}`
}

export interface MarginState {
  readonly margin: Margin
  /** Default: broker. */
  readonly unit?: Unit
  /** How long it has been less than the configuration implies. */
  readonly reducedMs: number
}

export function* marginConditions(state: MarginState | undefined): Generator<Condition> {
  if (state === undefined || state.reducedMs < MARGIN_REDUCED_MS) return
  const message = `the cluster can lose ${showMargin(state.margin, state.unit)}: ${state.margin.reason}`
  yield { name: 'MarginReduced', subject: '', message }
}

function* diskConditions(subject: string, disk: BrokerState['disk']): Generator<Condition> {
  if (!disk.isFull && disk.freeShare >= DISK_FREE_SHARE_MIN) return
  const keptBytes = disk.keptBytes?.() ?? 0
  const kept =
    keptBytes > 0
      ? `; it keeps ${Math.ceil(keptBytes / MIB)} MiB for an undo, which 'eg-cli list-removals' shows and a purge frees`
      : ''
  const advice = `${disk.obstacle === undefined ? '' : `; ${disk.obstacle}`}${kept}`
  const used = disk.isFull ? 'full' : `${Math.round(100 - disk.freeShare * 100)}% full${advice}`
  yield { name: 'DiskFilling', subject, message: `the disk of broker ${subject} is ${used}` }
  if (disk.isFull)
    yield { name: 'DiskFull', subject, message: `broker ${subject} refuses writes${advice}` }
}

export function* brokerConditions(broker: BrokerState): Generator<Condition> {
  const { queue, disk, damaged, failingCompactions, compactionDelaySeconds } = broker
  const subject = String(broker.number)
  if (queue.rises >= QUEUE_RISES && queue.depth >= QUEUE_DEPTH_MIN) {
    const message = `the metadata queue of broker ${subject} has risen to ${queue.depth}`
    yield { name: 'MetadataQueueRising', subject, message }
  }
  yield* diskConditions(subject, disk)
  if (Math.max(broker.idFillRatio, broker.idMemoryRatio) >= ID_FILL_ALERT_RATIO) {
    const message =
      broker.idMemoryRatio > broker.idFillRatio
        ? `broker ${subject} uses ${Math.round(broker.idMemoryRatio * 100)}% of its memory for deduplication ids`
        : `a range on broker ${subject} uses ${Math.round(broker.idFillRatio * 100)}% of its room for deduplication ids`
    yield { name: 'DeduplicationFilling', subject, message }
  }
  if (broker.peersWithoutUdp > 0) {
    const message = `brokers that answer broker ${subject} over TCP but not over UDP: ${broker.peersWithoutUdp}`
    yield { name: 'GossipBlocked', subject, message }
  }
  if (broker.isRetentionHeld) {
    const message = `broker ${subject} keeps expired records, because no peer confirms the time that has passed since it last ran`
    yield { name: 'RetentionHeld', subject, message }
  }
  if (broker.isCollectionSuspended) {
    const message = `broker ${subject} has deleted no expired or unreferenced data since recover-metadata ran`
    yield { name: 'CollectionSuspended', subject, message }
  }
  if (damaged > 0) {
    const message = `damaged segments on broker ${subject}: ${damaged}`
    yield { name: 'DamageFound', subject, message }
  }
  if (broker.quarantined > 0) {
    const message = `quarantined segments on broker ${subject}, with committed records that have left the log: ${broker.quarantined}`
    yield { name: 'RecordsQuarantined', subject, message }
  }
  if (broker.failedAssertions > 0) {
    const message = `failed assertions on broker ${subject} since it started: ${broker.failedAssertions}`
    yield { name: 'AssertionFailed', subject, message }
  }
  if (broker.repairStalledSeconds >= REPAIR_STALLED_SECONDS) {
    const message = `broker ${subject} lacks segments and has copied none for ${broker.repairStalledSeconds} s`
    yield { name: 'RepairStalled', subject, message }
  }
  if (failingCompactions > 0) {
    const message = `failing compaction jobs on broker ${subject}: ${failingCompactions}`
    yield { name: 'CompactionFailing', subject, message }
  }
  if (compactionDelaySeconds > 0) {
    const message = `a segment on broker ${subject} is ${Math.ceil(compactionDelaySeconds)} s past max_compaction_lag_ms`
    yield { name: 'CompactionOverdue', subject, message }
  }
  yield* scheduleConditions(subject, broker.schedules)
  if (broker.stalledPartitions > 0) {
    const message = `partitions on broker ${subject} whose last stable offset is stalled: ${broker.stalledPartitions}`
    yield { name: 'TransactionStalled', subject, message }
  }
}

function* scheduleConditions(
  subject: string,
  { lateSeconds, loadingSeconds, memoryRatio }: BrokerState['schedules'],
): Generator<Condition> {
  if (lateSeconds >= SCHEDULE_LATE_SECONDS) {
    const message = `a scheduled record on broker ${subject} is ${Math.floor(lateSeconds)} s late`
    yield { name: 'SchedulesLate', subject, message }
  } else if (loadingSeconds >= SCHEDULE_LOADING_SECONDS) {
    const message = `broker ${subject} has been loading scheduled records for ${Math.floor(loadingSeconds)} s`
    yield { name: 'SchedulesLate', subject, message }
  }
  if (memoryRatio >= SCHEDULE_FILL_ALERT_RATIO) {
    const message = `scheduled records take ${Math.round(100 * memoryRatio)} % of their memory budget on broker ${subject}`
    yield { name: 'SchedulesFilling', subject, message }
  }
}

export function* objectStorageConditions(
  broker: number,
  state: ObjectStorageState,
): Generator<Condition> {
  const subject = String(broker)
  const seconds = (ms: number): number => Math.round(ms / 1000)
  if (state.isRefused) {
    const message = `broker ${subject} has no object store, or one that is not this cluster's or not shared by its brokers`
    yield { name: 'ObjectStoreFailing', subject, message }
  } else if (state.failingMs >= STORE_FAILING_MS) {
    const message = `work on the object store has been failing on broker ${subject} for ${seconds(state.failingMs)} s`
    yield { name: 'ObjectStoreFailing', subject, message }
  }
  if (state.damagedSegments > 0) {
    const message = `uploaded segments and backups that broker ${subject} knows to have an unreadable object: ${state.damagedSegments}`
    yield { name: 'ObjectDamaged', subject, message }
  }
  if (state.uploadLagMs >= UPLOAD_LAG_ALERT_MS) {
    const message = `a segment of broker ${subject} has waited ${seconds(state.uploadLagMs)} s for its upload`
    yield { name: 'UploadLagging', subject, message }
  }
  if (state.backupFailingMs >= STORE_FAILING_MS) {
    const message = `scheduled backups have been failing for ${seconds(state.backupFailingMs)} s`
    yield { name: 'BackupFailing', subject, message }
  }
}

export function* groupConditions(groups: ReadonlyMap<string, GroupLag>): Generator<Condition> {
  for (const [subject, { unfinished, trend, oldestAgeMs = 0 }] of groups) {
    if (oldestAgeMs >= UNFINISHED_ALERT_MS) {
      const minutes = Math.floor(oldestAgeMs / 60_000)
      const why = `group ${subject} has not finished a record that is ${minutes} minutes old`
      yield { name: 'RecordUnfinished', subject, message: why }
    }
    if (trend.rises < LAG_RISES || unfinished < LAG_MIN) continue
    const message = `the lag of group ${subject} has grown to ${unfinished} records`
    yield { name: 'LagGrowing', subject, message }
  }
}

export function* evictionConditions(broker: number, groups: number): Generator<Condition> {
  if (groups === 0) return
  const message = `broker ${broker} has deleted the offsets of ${groups} idle ${groups === 1 ? 'group' : 'groups'} to make room`
  yield { name: 'GroupsEvicted', subject: String(broker), message }
}

export function* missedConditions(counts: Iterable<[string, number]>): Generator<Condition> {
  for (const [subject, records] of counts) {
    const message = `records that were removed before group ${subject} read them: ${records}`
    yield { name: 'RecordsMissed', subject, message }
  }
}
