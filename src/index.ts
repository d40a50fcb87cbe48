// The SDK's entry point. Only these exports are public. Their types depend on @types/node.

/// <reference types="node" preserve="true" />

export { EastGuard } from './app/client.ts'
export type { Codec } from './base/compression/codecs.ts'
export { EastGuardError, ERRORS, type ErrorCode } from './base/errors.ts'
export type { Access, CreatedToken, Credentials, GrantSpec } from './client/admin/access-api.ts'
export type {
  BackupOptions,
  RestoreOptions,
  VerifyBackupOptions,
} from './client/admin/backups-api.ts'
export type { ConfigChanges } from './client/admin/config-api.ts'
export type * from './client/admin/groups-api.ts'
export type * from './client/admin/preview-api.ts'
export type { OrphanedRecords } from './client/admin/recovery-api.ts'
export type {
  DescribeSchedulesOptions,
  ListSchedulesOptions,
  ScheduleSummary,
  WaitingSchedule,
} from './client/admin/schedules-api.ts'
export type { BrokerScrub, ScrubOptions, ScrubReport } from './client/admin/scrub-api.ts'
export type { TransactionInfo } from './client/admin/transactions-api.ts'
export type {
  AddPartitionsOptions,
  Admin,
  BrokerInfo,
  Bytes,
  CallOptions,
  ClientLog,
  ClientOptions,
  CloseOptions,
  ClusterInfo,
  CompactOptions,
  ConsumeFrom,
  Consumer,
  ConsumerBatch,
  ConsumerOptions,
  ConsumerRecord,
  CreatedTopic,
  CreateTopicOptions,
  Data,
  ForceableEnd,
  IsolationLevel,
  KeyInputOf,
  KeyOf,
  KeySpan,
  OffsetAt,
  OpenTelemetryApi,
  Partitioner,
  PartitionOffset,
  PolicyChanges,
  Producer,
  ProducerOptions,
  ProducerRecord,
  RecordHeader,
  RecordPlace,
  SendOptions,
  SendResult,
  TextLog,
  TopicDefinition,
  TopicSerde,
  TransactionReadOptions,
  TrimmedPartition,
  TrimOptions,
  TypedConsumerOptions,
  TypedRecord,
  UnreadableRecords,
  ValueInputOf,
  ValueOf,
} from './client/api.ts'
export { defineTopic } from './client/define-topic.ts'
export type * from './client/group/api.ts'
export { headerValue } from './client/headers.ts'
export { keyHash as xxh32 } from './client/key-hash.ts'
export type * from './client/pipeline/api.ts'
export type {
  CancelOutcome,
  ScheduledRecord,
  ScheduleResult,
  TypedScheduledRecord,
} from './client/producer/schedule-api.ts'
export type * from './client/run/api.ts'
export { RetryAfter, type RetryAfterOptions } from './client/run/retry-after.ts'
export type { Search, SearchOptions } from './client/search/api.ts'
export * from './client/serialization.ts'
export type * from './client/table/api.ts'
export type { TlsOptions } from './client/tls-options.ts'
export type { Transaction, TransactionInput } from './client/transaction/api.ts'
export type { Grant, Identity, Quota, UserInfo, Verdict } from './model/access/types.ts'
export type {
  BackupGap,
  BackupJobResult,
  BackupJobStatus,
  BackupSummary,
} from './model/cluster/backup.ts'
export type { BrokerUsage } from './model/cluster/broker-usage.ts'
export type { ClusterConfig, ConfigEntry } from './model/cluster/config.ts'
export type { Margin, Risk, Tolerance } from './model/cluster/margin.ts'
export type { Alert, EventLoopTime } from './model/cluster/monitoring.ts'
export type { Moves, Shortfall } from './model/cluster/moves.ts'
export type { ProcessReport, RegisteredBroker } from './model/cluster/processes.ts'
export type { RecoveryReport } from './model/cluster/recovery.ts'
export type { RestartClaim, RestartLockHolder } from './model/cluster/restart-lock.ts'
export type { BrokerCore } from './model/cluster/servers.ts'
export type { UpgradeStatus } from './model/cluster/upgrade.ts'
export type {
  DroppedRecords,
  GroupKind,
  GroupMember,
  GroupOffset,
  GroupProgress,
  GroupSummary,
  PartitionProgressSummary,
  UnfinishedSpan,
  WaitingRecord,
} from './model/group/summary.ts'
export type { ScrubFinding } from './model/segment/scrub.ts'
export type { CompactionProgress } from './model/topic/compaction.ts'
export type {
  BrokerView,
  NodeRole,
  RangeView,
  SegmentView,
  TopicView,
} from './model/topic/metadata.ts'
export type { Acks, PolicyInput, Tier, TopicPolicy } from './model/topic/policy.ts'
export type { RemoteStorageStatus } from './model/topic/remote-storage.ts'
export type { PendingRemoval, PendingRemovals } from './model/topic/removal.ts'
