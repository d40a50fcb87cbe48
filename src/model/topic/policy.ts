// Topic policy: the equivalent of Kafka's topic configuration. One table declares the keys. The
// `TopicPolicy` type, parsing, checking, encoding, the CLI, HTTP, the Kafka topic configs and the
// reference pages derive from it. policy-row.ts explains the columns.
//
// A row's doc comment is its help text, in editors and in docs/reference/topics.md. Keys are
// encoded in the order of the rows, so a new key goes at the end of OPTIONAL_KEYS.

import type { PolicyRow, ValuesOf, WithBooleans } from './policy-row.ts'

export const MIB: number = 1024 * 1024
const SECOND = 1000
const HOUR = 3600 * SECOND
const DAY = 24 * HOUR

export const PARTITIONS_MAX = 100_000
/**
 * No request gives a topic more ranges. One broker coordinates them all, and 100,000 can stall every
 * broker for minutes. Stored policies may name more, because releases before 0.4.0 accepted that.
 */
export const RANGES_MAX = 10_000
/** Up to this many partitions, `retention_scope=range` gives each new partition its own range. */
export const OWN_RANGE_PARTITIONS_MAX = 256
const REPLICATION_FACTOR_MAX = 7

export const ACKS = ['0', '1', 'all'] as const
export type Acks = (typeof ACKS)[number]
export const RANGE_MODES = ['auto', 'fixed'] as const
export const SEGMENT_MS_MODES = ['exact', 'adaptive'] as const
export const TIERS = ['low', 'standard', 'critical'] as const
export type Tier = (typeof TIERS)[number]
/** The other spellings of a key that is either `enabled` or `disabled`. */
export const ON_OFF = {
  false: 'disabled',
  off: 'disabled',
  true: 'enabled',
  on: 'enabled',
} as const

/** Every topic has these keys. */
const REQUIRED_KEYS = {
  /** The number of partitions, which are the unit of order. Only adding partitions raises it. */
  partitions: {
    type: 'count',
    min: 1,
    max: PARTITIONS_MAX,
    default: 64,
    changes: 'only upwards',
    option: '--partitions',
  },
  /**
   * `auto` starts with one range, which splits by load (docs/reference/topics.md#splits-and-merges). `fixed` starts
   * with `ranges` ranges and forbids splits.
   */
  rangeMode: {
    type: 'choice',
    choices: RANGE_MODES,
    default: 'auto',
    changes: 'no',
    option: 'create-topic --mode',
  },
  /** The number of ranges at creation: at most `partitions` and 10,000, and 1 in mode `auto`. */
  ranges: {
    type: 'count',
    min: 1,
    max: PARTITIONS_MAX,
    default: 1,
    changes: 'no',
    option: 'create-topic --ranges',
  },
  /**
   * Copies of each record. Offline brokers count and catch up later; exceeding the broker count
   * fails with `NOT_ENOUGH_BROKERS`.
   */
  replicationFactor: {
    type: 'count',
    min: 1,
    max: REPLICATION_FACTOR_MAX,
    derived: '3, or the number of brokers if lower',
  },
  /** The fewest copies of an acknowledged record. At most the replication factor. */
  minInsyncReplicas: {
    type: 'count',
    min: 1,
    max: REPLICATION_FACTOR_MAX,
    derived: 'one less than the replication factor, at least 1',
    kafka: 'min.insync.replicas',
  },
  /** For producers that do not set `acks`. */
  acksDefault: { type: 'choice', choices: ACKS, default: 'all' },
  /** Records are kept at least this long, unless `retention_bytes` removes them first (docs/reference/topics.md#retention). */
  retentionMs: {
    type: 'duration',
    min: SECOND,
    unlimited: 'no limit',
    default: 7 * DAY,
    kafka: 'retention.ms',
  },
  /** At least this much of the whole topic's newest data is kept, counted in one replica, unless `retention_ms` removes it first. */
  retentionBytes: {
    type: 'size',
    min: MIB,
    unlimited: 'no limit',
    default: -1,
    kafka: 'retention.bytes',
    kafkaValue: 'per partition',
  },
  /** A segment rolls at this size. */
  segmentBytes: {
    type: 'size',
    min: 64 * 1024,
    max: 16 * 1024 * MIB,
    default: 1024 * MIB,
    kafka: 'segment.bytes',
  },
  /** A segment rolls at this many entries (batches). */
  segmentEntries: { type: 'count', min: 1, max: 100_000_000, default: 1_000_000 },
  /** A segment rolls when its first entry reaches this age. */
  segmentMs: {
    type: 'duration',
    min: SECOND,
    max: 365 * DAY,
    default: HOUR,
    kafka: 'segment.ms',
  },
  /** The largest record batch accepted. At 1 MiB, 12 more bytes pass, as with Kafka's default. */
  maxMessageBytes: {
    type: 'size',
    min: 1024,
    max: 64 * MIB,
    default: MIB,
    kafka: 'max.message.bytes',
  },
  /**
   * How critical the topic's data is. Changing or writing to a `critical` topic needs a grant that
   * names it (docs/operate/security.md#grants).
   */
  tier: { type: 'choice', choices: TIERS, default: 'standard' },
} as const satisfies Record<string, PolicyRow>

/** Topics and brokers of an older release lack these keys. An absent key has its default. */
const OPTIONAL_KEYS = {
  /** Idle time after which a partition forgets an idempotent producer. Fixed once set. */
  producerIdExpiryMs: {
    type: 'duration',
    min: SECOND,
    max: 365 * DAY,
    derived: "the creating broker's key of that name",
    // Replicas apply a change at different log positions and would expire different producers.
    changes: 'no',
  },
  /** The write rate at which a range splits. -1 turns all automatic splits and merges off. */
  splitBytesPerSecond: { type: 'rate', min: 1024, unlimited: 'never', default: 16 * MIB },
  /** The period over which write rates are averaged. A split by work also waits this long. */
  splitWindowMs: { type: 'duration', min: SECOND, max: DAY, default: 30 * SECOND },
  /** How long two neighbouring ranges must be cold before they merge. -1: never. */
  mergeWindowMs: { type: 'duration', min: SECOND, unlimited: 'never', default: 600_000 },
  /** A topic with this many ranges, or with 10,000, does not split. */
  maxRanges: { type: 'count', min: 1, max: PARTITIONS_MAX, default: 64 },
  /**
   * `create`, the default, keeps the producer's timestamp. With `log_append`, a record gets the
   * time at which the leader received it.
   */
  timestampType: {
    type: 'choice',
    choices: ['create', 'log_append'],
    default: 'create',
    kafka: 'message.timestamp.type',
    kafkaChoices: ['CreateTime', 'LogAppendTime'],
  },
  /** `round-robin` passes a range's leadership to the next broker at each planned roll. */
  leaderRotation: {
    type: 'choice',
    choices: ['sticky', 'round-robin'],
    default: 'sticky',
  },
  /** A segment rolls once it holds this many records of one partition. */
  segmentRecords: { type: 'count', min: 1 },
  /**
   * `auto` adapts the replication factor and the minimum of in-sync replicas to the number of
   * brokers, up to their defaults.
   */
  replicationMode: { type: 'choice', choices: ['fixed', 'auto'], default: 'fixed' },
  /** `required` accepts only idempotent writes with acks `all` (docs/develop/producing.md). */
  idempotence: { type: 'choice', choices: ['optional', 'required'], default: 'optional' },
  /**
   * `delete`, the default, applies retention. `compact` keeps the newest record of each key
   * (docs/develop/compaction.md).
   */
  cleanupPolicy: {
    type: 'list',
    choices: ['delete', 'compact', 'compact,delete'],
    default: 'delete',
    kafka: 'cleanup.policy',
  },
  /** The minimum time that a tombstone stays after compaction has removed its key's values. */
  deleteRetentionMs: {
    type: 'duration',
    min: 0,
    default: DAY,
    kafka: 'delete.retention.ms',
  },
  /** A segment is not compacted until it has been sealed for this long. */
  minCompactionLagMs: {
    type: 'duration',
    min: 0,
    default: 0,
    kafka: 'min.compaction.lag.ms',
  },
  /** The uncompacted share of sealed bytes at which compaction starts. */
  minCleanableRatio: { type: 'ratio', default: 0.5, kafka: 'min.cleanable.dirty.ratio' },
  /**
   * A record is compacted within this time, whatever the dirty ratio
   * (docs/develop/compaction.md#a-deadline-for-erasure). At least the minimum lag, or -1 for no limit.
   */
  maxCompactionLagMs: {
    type: 'duration',
    min: 1,
    unlimited: 'no limit',
    default: -1,
    kafka: 'max.compaction.lag.ms',
    kafkaValue: 'max is unlimited',
  },
  /**
   * `adaptive` lets a small segment stay open longer than `segment_ms`
   * (docs/reference/topics.md#small-segments).
   */
  segmentMsMode: {
    type: 'choice',
    choices: SEGMENT_MS_MODES,
    default: 'exact',
    derived: '`adaptive`, unless `segment_ms` or `default_segment_ms` is set',
  },
  /** `disabled` suspends `retention_ms` and `retention_bytes`, like Kafka's empty cleanup policy. */
  retentionMode: {
    type: 'choice',
    choices: ['enabled', 'disabled'],
    aliases: ON_OFF,
    default: 'enabled',
  },
  /**
   * How far a record's timestamp may lie before the leader's clock
   * (docs/reference/topics.md#timestamp-bounds).
   */
  timestampBeforeMaxMs: {
    type: 'duration',
    min: 0,
    unlimited: 'no limit',
    default: -1,
    kafka: 'message.timestamp.before.max.ms',
    kafkaValue: 'max is unlimited',
  },
  /** How far a record's timestamp may lie after the leader's clock. */
  timestampAfterMaxMs: {
    type: 'duration',
    min: 0,
    unlimited: 'no limit',
    default: -1,
    kafka: 'message.timestamp.after.max.ms',
    kafkaValue: 'max is unlimited',
  },
  /** The largest record accepted in a compressed batch, after decompression. */
  maxDecompressedRecordBytes: {
    type: 'size',
    min: 1,
    unlimited: 'no limit',
    default: -1,
    kafka: 'max.decompressed.message.bytes',
    kafkaValue: 'max is unlimited',
  },
  /** `enabled` uploads sealed segments to the object store (docs/operate/object-storage.md). */
  remoteStorage: {
    type: 'choice',
    choices: ['disabled', 'enabled'],
    aliases: ON_OFF,
    default: 'disabled',
    kafka: 'remote.storage.enable',
    kafkaChoices: ['false', 'true'],
  },
  /** With `remote_storage`, brokers delete their copies of an uploaded segment this long after it was sealed. */
  localRetentionMs: {
    type: 'duration',
    min: 0,
    unlimited: 'no limit',
    default: -1,
    kafka: 'local.retention.ms',
    kafkaNoLimit: -2,
  },
  /** With `remote_storage`, they also delete them once the topic has this much newer data. */
  localRetentionBytes: {
    type: 'size',
    min: 0,
    unlimited: 'no limit',
    default: -1,
    kafka: 'local.retention.bytes',
    kafkaValue: 'per partition',
    kafkaNoLimit: -2,
  },
  /**
   * With `range`, each range keeps its partitions' share of `retention_bytes` and
   * `local_retention_bytes` (docs/reference/topics.md#a-size-limit-per-range).
   */
  retentionScope: {
    type: 'choice',
    choices: ['topic', 'range'],
    default: 'topic',
  },
  /**
   * Set on a topic that was created with fewer brokers than `default_replication_factor`. As brokers
   * join, `replicas` raises `replication_factor` to its default, and `all` also `min_insync_replicas`.
   * Setting either key yourself ends that for it.
   */
  loweredDefaults: {
    type: 'choice',
    choices: ['none', 'replicas', 'all'],
    default: 'none',
  },
  /**
   * `disabled` refuses transactional writes, so that no open transaction can delay the topic's
   * readers (docs/develop/transactions.md#topics-without-transactions).
   */
  transactions: {
    type: 'choice',
    choices: ['enabled', 'disabled'],
    aliases: ON_OFF,
    default: 'enabled',
  },
  /**
   * A record's deduplication id is remembered for at least this long
   * (docs/develop/producing.md#deduplication). With 0, records with ids are refused.
   */
  deduplicationWindowMs: {
    type: 'duration',
    min: 0,
    max: 30 * DAY,
    default: 0,
  },
  /**
   * With `strict`, a duplicate has the same id and key, and one with another value is refused. With
   * `id`, a partition drops any record whose id it has (docs/reference/deduplication.md#modes).
   */
  deduplicationMode: {
    type: 'choice',
    choices: ['id', 'strict'],
    default: 'strict',
  },
  /**
   * `enabled` refuses to delete the topic or its records, to lower its retention and to change its
   * cleanup policy (docs/reference/undo.md#protection).
   */
  protection: {
    type: 'choice',
    choices: ['disabled', 'enabled'],
    aliases: ON_OFF,
    default: 'disabled',
  },
} as const satisfies Record<string, PolicyRow>

/** Durations are in milliseconds and sizes in bytes. Where allowed, -1 means unlimited. */
export interface TopicPolicy
  extends ValuesOf<typeof REQUIRED_KEYS>,
    Partial<ValuesOf<typeof OPTIONAL_KEYS>> {}

/** A policy as a caller writes it: `true` and `false` stand for `enabled` and `disabled`. */
export interface PolicyInput
  extends WithBooleans<Partial<Omit<TopicPolicy, 'retentionMs' | 'deduplicationWindowMs'>>> {
  /** In milliseconds, or with a unit, such as '7d'. */
  readonly retentionMs?: number | string
  /** In milliseconds, or with a unit, such as '1d'. */
  readonly deduplicationWindowMs?: number | string
}

export const POLICY_TABLE: typeof REQUIRED_KEYS & typeof OPTIONAL_KEYS = {
  ...REQUIRED_KEYS,
  ...OPTIONAL_KEYS,
}

export type PolicyKey = PolicyRow & {
  readonly property: keyof TopicPolicy
  /** The property in snake_case, as protocols, the CLI and error messages spell it. */
  readonly name: string
  readonly required: boolean
}

/** The table as a list. */
export const POLICY_ROWS: readonly PolicyKey[] = Object.entries(POLICY_TABLE).map(
  ([property, row]) => ({
    ...row,
    property: property as keyof TopicPolicy,
    name: property.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
    required: property in REQUIRED_KEYS,
  }),
)

/** The defaults of the required keys, except for those that depend on the cluster. */
export const POLICY_DEFAULTS = Object.fromEntries(
  POLICY_ROWS.filter((row) => row.required && 'default' in row).map((row) => [
    row.property,
    row.default,
  ]),
) as Omit<TopicPolicy, 'replicationFactor' | 'minInsyncReplicas'>

/** Setting `segment_ms` makes it exact, unless the same change sets the mode. */
export function withChanges(policy: TopicPolicy, changes: Partial<TopicPolicy>): TopicPolicy {
  const becomesExact = changes.segmentMs !== undefined && policy.segmentMsMode === 'adaptive'
  return { ...policy, ...(becomesExact && { segmentMsMode: 'exact' }), ...changes }
}

export function minInsyncDefault(replicationFactor: number): number {
  return Math.max(1, replicationFactor - 1)
}

export type ScalingPolicy = Required<
  Pick<TopicPolicy, 'splitBytesPerSecond' | 'splitWindowMs' | 'mergeWindowMs' | 'maxRanges'>
>

/** The keys that control splits and merges, with their defaults. */
export function scalingPolicy({
  splitBytesPerSecond = POLICY_TABLE.splitBytesPerSecond.default,
  splitWindowMs = POLICY_TABLE.splitWindowMs.default,
  mergeWindowMs = POLICY_TABLE.mergeWindowMs.default,
  maxRanges = POLICY_TABLE.maxRanges.default,
}: Partial<ScalingPolicy>): ScalingPolicy {
  return {
    splitBytesPerSecond,
    splitWindowMs,
    mergeWindowMs,
    maxRanges: Math.min(maxRanges, RANGES_MAX),
  }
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
  cleanupPolicy = POLICY_TABLE.cleanupPolicy.default,
  deleteRetentionMs = POLICY_TABLE.deleteRetentionMs.default,
  minCompactionLagMs = POLICY_TABLE.minCompactionLagMs.default,
  maxCompactionLagMs = POLICY_TABLE.maxCompactionLagMs.default,
  minCleanableRatio = POLICY_TABLE.minCleanableRatio.default,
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

export type RetentionLimits = Pick<TopicPolicy, 'retentionMs' | 'retentionBytes'>

const NO_LIMITS: RetentionLimits = { retentionMs: -1, retentionBytes: -1 }

/** The limits that are in effect. A topic that is only compacted has none. */
export function retentionLimits(policy: TopicPolicy): RetentionLimits {
  const isOff = policy.cleanupPolicy === 'compact' || policy.retentionMode === 'disabled'
  return isOff ? NO_LIMITS : policy
}

export function hasRemoteStorage({ remoteStorage }: Partial<TopicPolicy>): boolean {
  return remoteStorage === 'enabled'
}

/** The limits on local copies that are in effect. A compacted topic keeps all of them. */
export function localRetentionLimits(policy: TopicPolicy): RetentionLimits {
  if (!hasRemoteStorage(policy) || isCompacted(policy)) return NO_LIMITS
  return {
    retentionMs: policy.localRetentionMs ?? -1,
    retentionBytes: policy.localRetentionBytes ?? -1,
  }
}

/** Whether each partition has a range of its own, or is about to get one. */
export function hasOwnRanges({ rangeMode, ranges, partitions }: TopicPolicy): boolean {
  return rangeMode === 'fixed' && ranges === partitions
}

/** The part of a topic's size limit that decides about a range's segments. -1 stays -1. */
export function rangeLimitBytes(
  { retentionScope, partitions }: TopicPolicy,
  range: { readonly firstPartition: number; readonly endPartition: number },
  retentionBytes: number,
): number {
  if (retentionScope !== 'range') return retentionBytes
  const width = range.endPartition - range.firstPartition
  return scaledRetentionBytes({ retentionBytes, partitions }, width)
}

/** The topic-wide size limit that keeps each partition's share when there are `total` partitions. */
export function scaledRetentionBytes(
  { retentionBytes, partitions }: Pick<TopicPolicy, 'retentionBytes' | 'partitions'>,
  total: number,
): number {
  if (retentionBytes < 0) return retentionBytes
  return Math.min(Math.ceil(retentionBytes / partitions) * total, Number.MAX_SAFE_INTEGER)
}
