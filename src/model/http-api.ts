// The JSON bodies of the HTTP API, shared by the listener and the web console.

import type { Alert, BrokerSample } from './cluster/monitoring.ts'

/** Text if the bytes are valid UTF-8, otherwise base64. */
export type JsonBytes = string | { readonly base64: string } | null

export interface ApiError {
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly retriable: boolean
}

export interface ApiBroker {
  readonly nodeId: string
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
  readonly retentionMs: number
  readonly createdAtMs: number
}

export interface ApiSegment {
  readonly segment: number
  readonly state: string
  readonly openedAtMs: number
  /** Node ids. The first leads an open segment. */
  readonly replicas: readonly string[]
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
}

export interface ApiRecordPage {
  readonly records: readonly ApiRecord[]
  /** Records examined, including those that the filter left out. */
  readonly scanned: number
  readonly cursor: string
  readonly atEnd: boolean
}

export interface ApiProduced {
  readonly results: readonly { partition: number; offset: number | null; error: ApiError | null }[]
}

export interface ApiGroupSummary {
  readonly group: string
  readonly kind: string
}

interface ApiCommit {
  readonly topic: string
  readonly partition: number
  readonly committed: number | null
}

export interface ApiGroup extends ApiGroupSummary {
  /** The sum over partitions with a commit. Null if a partition's end is unknown. */
  readonly lag: number | null
  readonly partitions: readonly (ApiCommit & { end: number | null; lag: number | null })[]
  readonly members: readonly {
    memberId: string
    clientId: string
    assignment: readonly { topic: string; partitions: readonly number[] }[]
  }[]
}

export interface ApiReset {
  readonly partitions: readonly (ApiCommit & { offset: number })[]
}
