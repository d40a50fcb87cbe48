// The JSON bodies of the HTTP API, shared by the listener and the web console.

import type { Decoded } from '../base/schema-frame.ts'
import type { Grant, Quota, TokenInfo } from './access/types.ts'
import type { Alert, BrokerResources, BrokerSample } from './cluster/monitoring.ts'
import type { MoveProgress } from './cluster/moves.ts'
import type { ListedBroker } from './cluster/servers.ts'
import type { GroupProgress, WaitingRecord } from './group/summary.ts'
import type { OffsetReset, PolicyPreview, RemovalPreview, TrimPlan } from './plan/types.ts'
import type { CancelOutcome } from './schedule/cancel-outcome.ts'
import type { RemoteStorageStatus } from './topic/remote-storage.ts'
import type { TopicUsage } from './topic/usage.ts'
import type { TransactionPhase, TransactionSummary } from './transaction/types.ts'

/** A broker refuses a change that repeats the value of this header. */
export const REQUEST_ID_HEADER = 'eastguard-request-id'

/** Text if the bytes are valid UTF-8, otherwise base64. */
export type JsonBytes = string | { readonly base64: string } | null

export interface ApiError {
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly retriable: boolean
}

export interface ApiBroker extends ListedBroker {
  readonly nodeNumber: number
  readonly displayName: string
  readonly host: string
  readonly clientPort: number
  readonly state: string
  readonly role: string
  readonly rackLabel: string
  readonly diskFull: boolean
  readonly rangesLed: number
  readonly storedBytes: number | null
}

export interface ApiBrokerDetails extends ApiBroker {
  /** Active ranges of which it holds a replica, as leader or follower. */
  readonly rangesHeld: number
  readonly shards: number
  readonly shardsLed: number
  /** Null if the broker is down or does not respond. */
  readonly resources: Omit<BrokerResources, 'nodeId'> | null
}

export interface ApiBrokers {
  readonly brokers: readonly ApiBrokerDetails[]
  readonly moves: MoveProgress
}

export interface ApiBrokerRange {
  readonly topic: string
  readonly range: number
  readonly firstPartition: number
  readonly endPartition: number
  /** `sealed`: the broker holds only sealed segments of the range. */
  readonly role: 'leader' | 'follower' | 'sealed'
  readonly segments: number
}

export interface ApiCluster {
  readonly clusterId: string
  readonly version: string
  readonly topics: number
  readonly ranges: number
  readonly shards: number
  readonly shardsLed: number
  readonly underReplicated: number
  readonly unavailable: number
  readonly issues: readonly { topic: string; range: number; kind: string; why: string }[]
  readonly brokers: readonly ApiBroker[]
}

export interface ApiAlerts {
  readonly alerts: readonly Alert[]
}

export interface ApiTraffic {
  readonly latencyBucketsSeconds: readonly number[]
  readonly brokers: readonly (Omit<BrokerSample, 'nodeId'> & { readonly nodeId: string })[]
}

export interface ApiList<Item> {
  /** The number of matches on all pages. */
  readonly total: number
  readonly items: readonly Item[]
}

export interface ApiTopicSummary {
  readonly name: string
  readonly partitions: number
  readonly activeRanges: number
  readonly replicationFactor: number
  /** The policy key, which may have no effect. See `retention`. */
  readonly retentionMs: number
  /** The limits in effect. -1: none. */
  readonly retention: { readonly ms: number; readonly bytes: number }
  readonly cleanupPolicy: string
  readonly tier: string
  readonly createdAtMs: number
}

export type WithUsage<Topic> = Topic & { readonly usage: TopicUsage }

export type ApiDescribedTopic = WithUsage<ApiTopic> & {
  readonly remoteStorage: RemoteStorageStatus
}

export interface ApiPartition {
  readonly partition: number
  readonly range: number
  /** Node ids, leader first. */
  readonly replicas: readonly string[]
  readonly start: number
  readonly end: number | null
  /** The records before `end` that readers do not get until an open transaction ends. */
  readonly heldBack: number | null
}

/** Only a dry run has the fields of a preview. */
export interface ApiTrimmed extends TrimPlan, Partial<RemovalPreview> {}

export interface ApiAltered extends ApiTopic {
  /** Only from a dry run. */
  readonly preview?: Omit<PolicyPreview, 'policy'>
}

export interface ApiResized {
  readonly ranges: readonly number[]
}

export interface ApiSegment {
  readonly segment: number
  readonly state: string
  readonly openedAtMs: number
  /** Node ids. The first leads an open segment. */
  readonly replicas: readonly string[]
  readonly missing?: 'lost' | 'dropped' | undefined
}

export interface ApiRange {
  readonly range: number
  readonly state: string
  readonly firstPartition: number
  readonly endPartition: number
  readonly parents: readonly number[]
  readonly children: readonly number[]
  readonly segments: readonly ApiSegment[]
}

export interface ApiTopic extends ApiTopicSummary {
  readonly topicId: string
  readonly policy: Readonly<Record<string, string>>
  readonly ranges: readonly ApiRange[]
}

export interface ApiRecord {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: JsonBytes
  readonly value: JsonBytes
  readonly headers: readonly { key: string; value: JsonBytes }[]
  /** Only with `decode`, and if the key names a schema. */
  readonly decodedKey?: Decoded | undefined
  readonly decodedValue?: Decoded | undefined
}

export interface ApiRecordPage {
  readonly records: readonly ApiRecord[]
  /** Records examined, including those that the filter left out. */
  readonly scanned: number
  /** Those of them that could not be decoded, so that the filter may have missed them. */
  readonly undecoded?: { readonly count: number; readonly reason: string } | undefined
  readonly lost?: readonly ApiLostOffsets[] | undefined
  readonly cursor: string
  readonly atEnd: boolean
  /** Where the read has reached an open transaction that holds back acknowledged records. */
  readonly openTransactions?: readonly ApiHeldBack[] | undefined
}

/** The partitions and offsets that a search could not examine. */
export interface ApiSearchGaps
  extends Pick<ApiRecordPage, 'undecoded' | 'lost' | 'openTransactions'> {
  /** The partitions that could not be read to their end. */
  readonly unsearched?: readonly { partition: number; error: ApiError }[] | undefined
}

/** Only the last line of a search, which has `atEnd`, has gaps or `next`. */
export interface ApiSearchLine
  extends ApiSearchGaps,
    Pick<ApiRecordPage, 'records' | 'scanned' | 'atEnd'> {
  /** So far, including those beyond the limit. */
  readonly matched: number
  /** The part of the offsets that has been examined, from 0 to 1. */
  readonly progress: number
  readonly next?: string | undefined
}

export interface ApiLostOffsets {
  readonly partition: number
  readonly offset: number
  readonly nextOffset: number
}

interface ApiHeldBack {
  readonly partition: number
  /** The transaction's first offset. */
  readonly offset: number
  readonly highWatermark: number
}

export interface ApiProduced {
  /** Present if only some records were stored. */
  readonly error?: ApiError
  readonly results: readonly {
    partition: number
    offset: number | null
    error: ApiError | null
    /** Only for a record that has a deduplication id and no error. */
    duplicate?: boolean
  }[]
}

export interface ApiScheduled {
  /** Present if only some records were stored. */
  readonly error?: ApiError
  readonly results: readonly {
    scheduleId: string | null
    error: ApiError | null
    /** Only for a record that has a deduplication id and no error. */
    duplicate?: boolean
  }[]
}

export interface ApiCancelled {
  readonly results: readonly { scheduleId: string; outcome: CancelOutcome }[]
}

export interface ApiSchedule extends Pick<ApiRecord, 'key' | 'value' | 'headers'> {
  readonly scheduleId: string
  readonly dueMs: number | null
  readonly cron: string | null
  readonly timeZone: string | null
  readonly scheduledAtMs: number
  readonly partition: number | null
}

export interface ApiScheduleSummary {
  readonly waiting: number
  readonly recurring: number
  readonly nextDueMs: number | null
  readonly lateMs: number
  readonly upcoming: readonly ApiSchedule[]
}

export interface ApiSchedulePage {
  readonly records: readonly ApiSchedule[]
  readonly next: number | null
}

export interface ApiGroupSummary {
  readonly group: string
  readonly kind: string
}

export interface ApiGroupStatus {
  readonly state: 'active' | 'empty'
  /** The sum over partitions with a commit. Null if an end is unknown or a topic hidden, and for a named producer. */
  readonly lag: number | null
  /** The further records that wait for an open transaction. Null when `lag` is. */
  readonly heldBack: number | null
  /** The partitions that `lag` leaves out although they hold records, and those records. */
  readonly uncommitted: { readonly partitions: number; readonly records: number }
  /** The group also reads topics that the caller may not describe. */
  readonly hasHiddenTopics?: true | undefined
}

export interface ApiListedGroup extends ApiGroupSummary {
  /** Only on request. Null if the group's coordinator did not respond. */
  readonly status?: (ApiGroupStatus & { readonly members: number }) | null | undefined
}

interface ApiCommit {
  readonly topic: string
  readonly partition: number
  readonly committed: number | null
}

export interface ApiGroupPartition extends ApiCommit {
  readonly start: number
  readonly end: number | null
  readonly lag: number | null
  readonly heldBack: number | null
  /** The member that owns the partition. */
  readonly memberId: string | null
}

export interface ApiGroup extends ApiGroupSummary, ApiGroupStatus {
  readonly partitions: readonly ApiGroupPartition[]
  readonly members: readonly {
    memberId: string
    clientId: string
    assignment: readonly { topic: string; partitions: readonly number[] }[]
  }[]
}

export interface ApiGroupProgress extends Omit<GroupProgress, 'waitingRecords'> {
  readonly waitingRecords: ApiList<WaitingRecord>
}

export interface ApiReset {
  readonly topicId: string
  readonly partitions: readonly (ApiCommit & Omit<OffsetReset, 'topicId' | 'previous'>)[]
}

export interface ApiTransaction extends Omit<TransactionSummary, 'phase'> {
  readonly state: TransactionPhase
  readonly ageMs: number
}

export interface ApiTransactionDetails extends ApiTransaction {
  /** Sorted. Leaves out deleted topics, and those that the caller may not describe. */
  readonly topics: readonly { topic: string; tier: string; partitions: readonly number[] }[]
}

export interface ApiPermissions {
  /** The reason for each operation that the caller may not perform. */
  readonly denied: Readonly<Record<string, string>>
}

export interface ApiUserSummary {
  readonly name: string
  readonly isAdmin: boolean
  readonly isLocked: boolean
  readonly hasPassword: boolean
  readonly grantCount: number
  readonly tokenCount: number
}

export interface ApiUser extends ApiUserSummary {
  readonly grants: readonly Grant[]
  readonly tokens: readonly TokenInfo[]
  readonly quota: Quota
}

export interface ApiNewToken extends TokenInfo {
  /** The secret. No later request returns it. */
  readonly token: string
}
