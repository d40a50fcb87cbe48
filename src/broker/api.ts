// The broker as protocol listeners see it, and the only broker file that they import.
//
//   listener ──> BrokerApi (interfaces in api/) ──> service/ ──> ranges, log store, metadata
//
// Each area is a plain object, so a wrapper can spread it and replace single calls. Helpers such
// as `append` and `startFetch` are built on those calls and therefore go through any wrapper.

import type { NodeId } from '../model/ids.ts'
import type { AccessApi } from './api/access.ts'
import type { BackupsApi } from './api/backups.ts'
import type { ClusterApi } from './api/cluster.ts'
import type { GroupConfigsApi } from './api/group-configs.ts'
import type { GroupsApi } from './api/groups.ts'
import type { KafkaGroupsApi } from './api/kafka-groups.ts'
import type { LoginApi } from './api/login.ts'
import type { OffsetsApi } from './api/offsets.ts'
import type { RecordsApi } from './api/records.ts'
import type { SchedulesApi } from './api/schedules.ts'
import type { TopicsApi } from './api/topics.ts'
import type { TransactionsApi } from './api/transactions.ts'
import type { MemoryBudget } from './memory/budget.ts'

export type { BrokerPorts } from './common/options.ts'
export { ROUTED_READ_TIMEOUT_MS } from './forwarding/timings.ts'
export interface BrokerApi {
  readonly identity: {
    readonly nodeId: NodeId
    readonly clusterId: string
    readonly version: string
    /** The brokers that a disaster recovery has declared lost. Clients must not use them. */
    lostBrokers?(): readonly NodeId[]
  }
  readonly memory: MemoryBudget
  readonly records: RecordsApi
  readonly schedules: SchedulesApi
  readonly topics: TopicsApi
  readonly offsets: OffsetsApi
  readonly groups: GroupsApi
  readonly groupConfigs: GroupConfigsApi
  readonly kafkaGroups: KafkaGroupsApi
  readonly transactions: TransactionsApi
  readonly cluster: ClusterApi
  readonly backups: BackupsApi
  readonly login: LoginApi
  readonly access: AccessApi
}

export type * from './api/access.ts'
export * from './api/append.ts'
export type * from './api/backups.ts'
export type * from './api/cluster.ts'
export * from './api/fetch.ts'
export type * from './api/login.ts'
export type * from './api/offsets.ts'
export * from './api/records.ts'
export * from './api/request-context.ts'
export type * from './api/topics.ts'
export { outdatedChange, toEastGuardError } from './common/errors.ts'
export {
  ACKS_ALL,
  ACKS_LEADER,
  ACKS_NONE,
  KEY_HASH_MAX,
  type ProduceSink,
  type TransactionalWrite,
  type Watcher,
} from './common/sinks.ts'
export type { MemoryBudget } from './memory/budget.ts'
export {
  type BuildKind,
  type ClientMemory,
  disconnected,
  isHeavy,
  type Transfer,
} from './memory/client-memory.ts'
export type { Charge } from './memory/pool.ts'
export * from './memory/request-cost.ts'
export type { TopicRef } from './metadata/topic-lookup.ts'
export { ORDERED_LEASE_WAIT_MS, STALE_METADATA_MS } from './range/timings.ts'
export { endOf, hasTransactions } from './read/committed.ts'
export type { FetchedPartition, FetchPart } from './read/fetch.ts'
export type { PartitionReader } from './read/partition-reader.ts'
export type { ReadPacer } from './read/read-delay.ts'
export { memoryOf } from './read/response-memory.ts'
export { ConsumeStream, type StreamSink } from './read/stream.ts'
export { checkRecurrence } from './schedules/cron.ts'
