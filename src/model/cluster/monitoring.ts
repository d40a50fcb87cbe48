// Alerts and traffic samples, as brokers report them to tools.

import type { NodeId } from '../ids.ts'

// Sent by index: only append to these lists.
export const ALERT_SEVERITIES = ['warning', 'critical'] as const
export const ALERT_STATES = ['pending', 'firing'] as const
export const ALERT_SCOPES = ['cluster', 'broker', 'group'] as const

export interface Alert {
  /** Such as `UnderReplicated`. Each has a runbook in docs/operate/alerts.md. */
  readonly name: string
  readonly severity: (typeof ALERT_SEVERITIES)[number]
  /** Pending: the condition holds, but has not held for long enough to fire. */
  readonly state: (typeof ALERT_STATES)[number]
  readonly scope: (typeof ALERT_SCOPES)[number]
  /** The broker's number or the group's name; empty for the cluster. */
  readonly subject: string
  readonly message: string
  /** What to do first. */
  readonly hint: string
  /** How long the condition has held. */
  readonly activeMs: number
}

/** Upper bounds of the latency histograms. */
export const LATENCY_BUCKETS_SECONDS: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10,
]

/** Totals since the broker started, system topics excluded. Subtract two samples to get rates. */
export interface BrokerSample {
  readonly nodeId: NodeId
  /** Samples of different boots cannot be compared. */
  readonly boot: number
  /** The broker's monotonic clock. */
  readonly timeMs: number
  readonly producedRecords: number
  readonly producedBytes: number
  readonly consumedRecords: number
  readonly consumedBytes: number
  /** Batches per bucket of LATENCY_BUCKETS_SECONDS, not cumulative, followed by the slower ones. */
  readonly produceLatency: readonly number[]
}

/** Subtract two readings to get the utilization of a broker's event loop between them. */
export interface EventLoopTime {
  readonly nodeId: NodeId
  /** Readings of different boots cannot be compared. */
  readonly boot: number
  readonly uptimeMs: number
  /** For how long the loop has been busy. Undefined if the broker did not report it. */
  readonly busyMs: number | undefined
}

/** A broker's own report on its process and disk. */
export interface BrokerResources {
  readonly nodeId: NodeId
  readonly version: string
  readonly uptimeMs: number
  readonly diskTotalBytes: number
  readonly diskFreeBytes: number
  /** The resident size of the process. Null in a simulation. */
  readonly memoryBytes: number | null
  /** The `memory_bytes` from which the broker derives its budgets. */
  readonly memoryBudgetBytes: number
}
