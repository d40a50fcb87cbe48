// Topic policy: the equivalent of Kafka's topic configuration. Durations are in milliseconds and
// sizes in bytes. Where allowed, -1 means unlimited.

export const ACKS = ['0', '1', 'all'] as const
export type Acks = (typeof ACKS)[number]
export const RANGE_MODES = ['auto', 'fixed'] as const
type RangeMode = (typeof RANGE_MODES)[number]
export const IDEMPOTENCE_MODES = ['optional', 'required'] as const
export const LEADER_ROTATIONS = ['sticky', 'round-robin'] as const
export const REPLICATION_MODES = ['fixed', 'auto'] as const
export const TIMESTAMP_TYPES = ['create', 'log_append'] as const
export const CLEANUP_POLICIES = ['delete', 'compact', 'compact,delete'] as const
export const TIERS = ['low', 'standard', 'critical'] as const
export type Tier = (typeof TIERS)[number]

export interface TopicPolicy {
  /** Fixed at creation; only AddPartitions raises it. */
  readonly partitions: number
  /** `auto` starts with one range. `fixed` starts with `ranges` ranges and forbids splits. */
  readonly rangeMode: RangeMode
  readonly ranges: number
  readonly replicationFactor: number
  readonly minInsyncReplicas: number
  readonly acksDefault: Acks
  readonly retentionMs: number
  /** Size limit of the whole topic, not multiplied by the number of replicas. */
  readonly retentionBytes: number
  readonly segmentBytes: number
  readonly segmentEntries: number
  readonly segmentMs: number
  /** The largest record batch accepted. */
  readonly maxMessageBytes: number
  /** How critical the topic's data is. */
  readonly tier: Tier
  // Further keys are optional, because topics and brokers of an older release lack them.
  /** Idle time after which a partition forgets an idempotent producer. Fixed once set. */
  readonly producerIdExpiryMs?: number
  /** The write rate at which a range splits. -1 turns automatic splits and merges off. */
  readonly splitBytesPerSecond?: number
  /** The period over which write rates are averaged. */
  readonly splitWindowMs?: number
  /** How long two neighbouring ranges must be cold before they merge. */
  readonly mergeWindowMs?: number
  /** A topic with this many ranges does not split. */
  readonly maxRanges?: number
  /** With `log_append`, the leader's clock replaces producers' timestamps. Default `create`. */
  readonly timestampType?: (typeof TIMESTAMP_TYPES)[number]
  /** `round-robin` passes leadership to the next broker at each planned roll. Default: `sticky`. */
  readonly leaderRotation?: (typeof LEADER_ROTATIONS)[number]
  /** A segment rolls once it holds this many records of one partition. */
  readonly segmentRecords?: number
  /** With `auto`, the replication factor follows the cluster's size, up to the default. */
  readonly replicationMode?: (typeof REPLICATION_MODES)[number]
  /** `required` refuses writes that are not idempotent with acks all. Default: `optional`. */
  readonly idempotence?: (typeof IDEMPOTENCE_MODES)[number]
  /** `compact` keeps the newest record of each key. `delete`, the default, applies retention. */
  readonly cleanupPolicy?: (typeof CLEANUP_POLICIES)[number]
  /** The minimum time that a tombstone stays after the older values of its key have gone. */
  readonly deleteRetentionMs?: number
  /** A segment is not compacted until it has been sealed for this long. */
  readonly minCompactionLagMs?: number
  /** The time after which a record is compacted, whatever the dirty ratio. -1: no limit. */
  readonly maxCompactionLagMs?: number
  /** The uncompacted share of sealed bytes, from 0 to 1, at which compaction starts. */
  readonly minCleanableRatio?: number
}

export const MIB: number = 1024 * 1024

export const POLICY_DEFAULTS: Omit<TopicPolicy, 'replicationFactor' | 'minInsyncReplicas'> = {
  partitions: 64,
  rangeMode: 'auto',
  ranges: 1,
  acksDefault: 'all',
  retentionMs: 7 * 24 * 3600 * 1000,
  retentionBytes: -1,
  segmentBytes: 1024 * MIB,
  segmentEntries: 1_000_000,
  segmentMs: 3600 * 1000,
  maxMessageBytes: MIB,
  tier: 'standard',
}

export const PARTITIONS_MAX = 100_000

export function minInsyncDefault(replicationFactor: number): number {
  return Math.max(1, replicationFactor - 1)
}

export type ScalingPolicy = Required<
  Pick<TopicPolicy, 'splitBytesPerSecond' | 'splitWindowMs' | 'mergeWindowMs' | 'maxRanges'>
>

/** The keys that control splits and merges, with their defaults. */
export function scalingPolicy({
  splitBytesPerSecond = 16 * MIB,
  splitWindowMs = 30_000,
  mergeWindowMs = 600_000,
  maxRanges = 64,
}: Partial<ScalingPolicy>): ScalingPolicy {
  return { splitBytesPerSecond, splitWindowMs, mergeWindowMs, maxRanges }
}

export function scalesByLoad({ rangeMode, splitBytesPerSecond }: TopicPolicy): boolean {
  return rangeMode === 'auto' && splitBytesPerSecond !== -1
}

export type CompactionPolicy = Required<
  Pick<
    TopicPolicy,
    | 'cleanupPolicy'
    | 'deleteRetentionMs'
    | 'minCompactionLagMs'
    | 'maxCompactionLagMs'
    | 'minCleanableRatio'
  >
>

/** The keys that control compaction, with their defaults. */
export function compactionPolicy({
  cleanupPolicy = 'delete',
  deleteRetentionMs = 24 * 3600 * 1000,
  minCompactionLagMs = 0,
  maxCompactionLagMs = -1,
  minCleanableRatio = 0.5,
}: Partial<CompactionPolicy>): CompactionPolicy {
  return {
    cleanupPolicy,
    deleteRetentionMs,
    minCompactionLagMs,
    maxCompactionLagMs,
    minCleanableRatio,
  }
}

export function isCompacted({ cleanupPolicy = 'delete' }: TopicPolicy): boolean {
  return cleanupPolicy !== 'delete'
}

/** The `max_compaction_lag_ms` that is in effect; infinite if there is none. */
export function compactionLagLimit(policy: TopicPolicy): number {
  const { maxCompactionLagMs = -1 } = policy
  return isCompacted(policy) && maxCompactionLagMs >= 0 ? maxCompactionLagMs : Infinity
}

type RetentionLimits = Pick<TopicPolicy, 'retentionMs' | 'retentionBytes'>

const NO_LIMITS: RetentionLimits = { retentionMs: -1, retentionBytes: -1 }

/** The limits that are in effect. A topic that is only compacted has none. */
export function retentionLimits(policy: TopicPolicy): RetentionLimits {
  return policy.cleanupPolicy === 'compact' ? NO_LIMITS : policy
}

/** The topic-wide size limit that keeps each partition's share when there are `total` partitions. */
export function scaledRetentionBytes(
  { retentionBytes, partitions }: TopicPolicy,
  total: number,
): number {
  if (retentionBytes < 0) return retentionBytes
  return Math.min(Math.ceil(retentionBytes / partitions) * total, Number.MAX_SAFE_INTEGER)
}
