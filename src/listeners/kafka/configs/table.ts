// The topic configs of Kafka 4.4. A config has an effect if a row of the policy table names it.
// docs/reference/kafka-configs.md is generated from this table.

import { POLICY_TABLE } from '../../../model/topic/policy.ts'
import { type Effect, effectOf } from './effects.ts'
import {
  BOOLEAN,
  CLEANUP_POLICIES,
  GZIP_LEVEL,
  INT_MAX,
  int,
  LONG_MAX,
  long,
  oneOf,
  RATIO,
  REPLICA_LIST,
  TEXT,
  type ValueType,
} from './values.ts'

interface Row {
  readonly type: ValueType
  /** For a config without effect. One that has no default is described only if it is set. */
  readonly default?: string
  /** The value that means no limit, if it is not Long.MAX_VALUE. */
  readonly unlimited?: bigint
  /** The broker config that gives the default. */
  readonly synonym?: string
  /** The synonym has no default in Kafka, which therefore lists it only if it is set. */
  readonly synonymIsOptional?: true
  readonly doc: string
}

export interface TopicConfig extends Row {
  readonly name: string
  readonly effect: Effect | undefined
}

const RECORD_BYTES_MAX = INT_MAX - 8n
/** Wider than Kafka's range, to admit every value of the policy key. */
const SEGMENT_BYTES = int(
  BigInt(POLICY_TABLE.segmentBytes.min),
  BigInt(POLICY_TABLE.segmentBytes.max),
)

const AS_SENT = 'No effect: batches are stored as they were sent.'
const FILES = 'No effect: it tunes the files of a Kafka broker.'
const UPLOAD_LAG = 'No effect: a segment is uploaded once it is sealed and verified.'
const REMOVED = 'No effect: Kafka 4.0 removed it.'
const SYNCED = 'No effect: every write is synced to disk at once.'
const THROTTLE = 'No effect: the brokers limit the rate of their own copying.'

const ROWS: Readonly<Record<string, Row>> = {
  'cleanup.policy': {
    type: CLEANUP_POLICIES,
    synonym: 'log.cleanup.policy',
    doc: 'Whether old records are deleted, compacted, both or neither. The empty list sets `retention_mode=disabled`.',
  },
  'compression.gzip.level': {
    type: GZIP_LEVEL,
    default: '-1',
    synonym: 'compression.gzip.level',
    doc: AS_SENT,
  },
  'compression.lz4.level': {
    type: int(1n, 17n),
    default: '9',
    synonym: 'compression.lz4.level',
    doc: AS_SENT,
  },
  'compression.type': {
    type: oneOf('producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'),
    default: 'producer',
    synonym: 'compression.type',
    doc: AS_SENT,
  },
  'compression.zstd.level': {
    type: int(-131_072n, 22n),
    default: '3',
    synonym: 'compression.zstd.level',
    doc: AS_SENT,
  },
  'delete.retention.ms': {
    type: long(0n),
    synonym: 'log.cleaner.delete.retention.ms',
    doc: 'How long a tombstone stays after compaction has removed the values of its key.',
  },
  'errors.deadletterqueue.group.enable': {
    type: BOOLEAN,
    default: 'false',
    doc: 'No effect: there are no share groups.',
  },
  'file.delete.delay.ms': {
    type: long(0n),
    default: '60000',
    synonym: 'log.segment.delete.delay.ms',
    doc: FILES,
  },
  'flush.messages': {
    type: long(1n),
    default: String(LONG_MAX),
    synonym: 'log.flush.interval.messages',
    doc: SYNCED,
  },
  'flush.ms': { type: long(0n), default: String(LONG_MAX), doc: SYNCED },
  'follower.replication.throttled.replicas': { type: REPLICA_LIST, default: '', doc: THROTTLE },
  'index.interval.bytes': {
    type: int(0n),
    default: '4096',
    synonym: 'log.index.interval.bytes',
    doc: FILES,
  },
  'internal.segment.bytes': { type: int(), doc: FILES },
  'leader.replication.throttled.replicas': { type: REPLICA_LIST, default: '', doc: THROTTLE },
  'local.retention.bytes': {
    type: long(-2n),
    synonym: 'log.local.retention.bytes',
    doc: 'Brokers keep at least this much of each partition on their disks, on average. -2 keeps all of it. It may not exceed `retention.bytes`.',
  },
  'local.retention.ms': {
    type: long(-2n),
    synonym: 'log.local.retention.ms',
    doc: 'Brokers delete their copies of an uploaded segment this long after it was sealed. -2 keeps them. It may not exceed `retention.ms`.',
  },
  'max.compaction.lag.ms': {
    type: long(1n),
    synonym: 'log.cleaner.max.compaction.lag.ms',
    doc: 'A record is compacted within this time, whatever the dirty ratio.',
  },
  'max.decompressed.message.bytes': {
    type: int(1n, RECORD_BYTES_MAX),
    unlimited: RECORD_BYTES_MAX,
    synonym: 'max.decompressed.message.bytes',
    doc: 'The largest record accepted in a compressed batch, after decompression.',
  },
  'max.message.bytes': {
    type: int(0n),
    synonym: 'message.max.bytes',
    doc: 'The largest record batch accepted. The effective limit is 1 KiB to 64 MiB.',
  },
  'message.downconversion.enable': { type: BOOLEAN, doc: REMOVED },
  'message.format.version': { type: TEXT, doc: REMOVED },
  'message.timestamp.after.max.ms': {
    type: long(0n),
    synonym: 'log.message.timestamp.after.max.ms',
    doc: 'How far a timestamp may lie after the clock of the leader. By default there is no limit.',
  },
  'message.timestamp.before.max.ms': {
    type: long(0n),
    synonym: 'log.message.timestamp.before.max.ms',
    doc: 'How far a timestamp may lie before the clock of the leader.',
  },
  'message.timestamp.type': {
    type: oneOf(...POLICY_TABLE.timestampType.kafkaChoices),
    synonym: 'log.message.timestamp.type',
    doc: 'Whether a record keeps the timestamp from its producer, or gets the time of its arrival.',
  },
  'min.cleanable.dirty.ratio': {
    type: RATIO,
    synonym: 'log.cleaner.min.cleanable.ratio',
    doc: 'The uncompacted share of sealed bytes at which compaction starts.',
  },
  'min.compaction.lag.ms': {
    type: long(0n),
    synonym: 'log.cleaner.min.compaction.lag.ms',
    doc: 'A segment is not compacted until it has been sealed for this long.',
  },
  'min.insync.replicas': {
    type: int(1n),
    synonym: 'min.insync.replicas',
    doc: 'The fewest copies of an acknowledged record. The replication factor caps it.',
  },
  preallocate: { type: BOOLEAN, default: 'false', synonym: 'log.preallocate', doc: FILES },
  'remote.copy.lag.bytes': {
    type: long(-1n),
    default: '-1',
    synonym: 'log.remote.copy.lag.bytes',
    doc: UPLOAD_LAG,
  },
  'remote.copy.lag.ms': {
    type: long(-1n),
    default: '0',
    synonym: 'log.remote.copy.lag.ms',
    doc: UPLOAD_LAG,
  },
  'remote.log.copy.disable': {
    type: BOOLEAN,
    default: 'false',
    doc: 'Must be false while remote storage is enabled. Disable that to stop uploads.',
  },
  'remote.log.delete.on.disable': {
    type: BOOLEAN,
    default: 'false',
    doc: 'Must be false when remote storage is disabled. Offloaded records stay until retention or DeleteRecords removes them.',
  },
  'remote.storage.enable': {
    type: BOOLEAN,
    doc: 'Uploads sealed segments to the object store. Unlike in Kafka, compacted topics may enable it; they keep their local copies.',
  },
  'retention.bytes': {
    type: long(),
    synonym: 'log.retention.bytes',
    doc: 'Each partition keeps this much. It is refused for more than 256 partitions. Negative: no limit.',
  },
  'retention.ms': {
    type: long(-1n),
    synonym: 'log.retention.ms',
    synonymIsOptional: true,
    doc: 'Records are kept at least this long, and at least a second. -1: no limit.',
  },
  'segment.bytes': {
    type: SEGMENT_BYTES,
    synonym: 'log.segment.bytes',
    doc: 'A segment, which holds all partitions of its range, rolls at this size.',
  },
  'segment.index.bytes': {
    type: int(4n),
    default: '10485760',
    synonym: 'log.index.size.max.bytes',
    doc: FILES,
  },
  'segment.jitter.ms': { type: long(0n), default: '0', doc: FILES },
  'segment.ms': {
    type: long(1n),
    synonym: 'log.roll.ms',
    synonymIsOptional: true,
    doc: 'A segment rolls when its first record reaches this age. The effective age is 1 second to 365 days.',
  },
  'unclean.leader.election.enable': {
    type: BOOLEAN,
    default: 'false',
    synonym: 'unclean.leader.election.enable',
    doc: 'No effect: only an operator can accept a loss of records.',
  },
}

/** Sorted by name. */
export const TOPIC_CONFIGS: ReadonlyMap<string, TopicConfig> = new Map(
  Object.entries(ROWS).map(([name, row]) => [
    name,
    { name, effect: effectOf(name, String(row.unlimited ?? LONG_MAX)), ...row },
  ]),
)
