// A plan that combines workloads. Topics and groups are named, so that a saved plan is readable.

import type { PoolName } from '../../model/memory-limits.ts'
import type { GroupPlan } from '../checkers/group-history.ts'
import type { Cleanup, TopicPlan } from '../checkers/topic-history.ts'
import type { HalfFailure } from '../faults/half-failures.ts'
import type { DataFault, Fault } from '../faults/steps.ts'
import type { ClockPlan } from '../ports/machine-clock.ts'

export const FAULTS_END_MS = 36_000

export interface Setup {
  readonly brokers: readonly ClockPlan[]
  /** The broker whose wall clock can be wrong. Retention does not tolerate two of them. */
  readonly wrongClock: number
  readonly compaction: { readonly memoryBytes: number; readonly bytesPerSecond: number }
  /** Holds the cluster at the previous release's level, as during an upgrade. */
  readonly featureLevel?: number
  /** Many shards on many brokers, each of which has room for two watches. */
  readonly isWide?: boolean
  readonly topics: readonly TopicPlan[]
  readonly groups: readonly GroupPlan[]
}

export interface CombinedPlan extends Setup {
  readonly seed: number
  readonly steps: readonly TimedStep[]
  /** Whether tellers run transactions (bank.ts). */
  readonly hasTransactions?: boolean
  /** Whether the SDK's loops run (chain.ts), and transactional ids expire after a minute. */
  readonly hasChain?: boolean
  /** A group that checks its epochs and commits, on topics of its own (groups/workers.ts). */
  readonly workers?: WorkersPlan
  /** Whether workers run failing, slow and crashing handlers on a topic of their own (jobs/). */
  readonly hasJobs?: boolean
  /** Whether racing senders repeat deduplication ids on a topic of their own (webhooks.ts). */
  readonly hasWebhooks?: boolean
  /** Whether clients schedule and cancel records for a topic of their own (schedules/). */
  readonly hasSchedules?: boolean
  /** The topic whose compaction outputs are checked on the disks (checkers/generations.ts). */
  readonly checkedCompaction?: string
  readonly objectStore?: {
    /** The slowest round trip. */
    readonly latencyMs: number
    /** The share of the requests that fail, and of the uploaded objects that are stored wrongly. */
    readonly failures: number
    readonly corruption?: number
    readonly ignoresConditions?: boolean
  }
  /** Replaces the sizes of the memory pools, so that requests wait for memory. */
  readonly pools?: Readonly<Partial<Record<PoolName, number>>>
}

/** The group of `WorkersPlan`. */
export const WORKERS = 'workers'
export const OUTPUT_TOPIC = 'output'
export const DEAD_LETTER_TOPIC = 'rejected'
export const SCHEDULED_TOPIC = 'orders'
export const SCHEDULING_HOSTS: readonly string[] = ['s1', 's2', 's3', 's4', 's5']
/** After this much time of schedules, brokers forget the records that have ended. */
export const FORGETTING_MS: number = 11 * 60_000

export interface SlotPlan {
  readonly style: 'automatic' | 'manual' | 'deferred'
  readonly isStatic: boolean
  /** The longest time that one record takes. */
  readonly workMs: number
}

export interface WorkersPlan {
  /** Only brokers fail, so no member may be evicted. */
  readonly healthyMembers: boolean
  /** Topics then change only after the first assignment, and nothing new may be skipped. */
  readonly fromLatest: boolean
  readonly slots: readonly SlotPlan[]
}

/** Each `share` is a fraction from 0 to 1 that selects an offset or a range. */
export type TopicStep = { readonly topic: string } & (
  | { readonly kind: 'alter'; readonly to: Cleanup }
  | { readonly kind: 'add-partitions'; readonly count: number }
  /** Deletes this share of each partition's acknowledged records. */
  | { readonly kind: 'delete-records'; readonly share: number }
  | { readonly kind: 'split' | 'merge'; readonly share: number }
  | { readonly kind: 'compact' }
  /** Sets the topic's `partitionBytes`, which gives each partition a range. */
  | { readonly kind: 'limit-partitions' }
  /** The topic gets no writes for `forMs`. */
  | { readonly kind: 'idle'; readonly forMs: number }
  /** Aims a drop of segments at the commit of the next compaction (topics/compaction-race.ts). */
  | { readonly kind: 'race'; readonly journalMs: number }
)

export interface MemberStep {
  readonly kind: 'member'
  readonly group: string
  /** Absent: all members. */
  readonly slot?: number
  /** `pause` stops the delivery, `slow` delays each record, and `suspend` stops the process. */
  readonly action: 'close' | 'crash' | 'pause' | 'slow' | 'suspend'
  readonly forMs: number
}

type BrokerStep =
  | { readonly kind: 'fault'; readonly fault: Fault | DataFault }
  /** The broker loses its disk and joins as a new one. An operator removes the old one. */
  | {
      readonly kind: 'replace'
      readonly broker: number
      readonly downMs: number
      readonly removedAfterMs: number
    }
  /** The broker loses power `afterMs` after it next touches the output of a compaction. */
  | { readonly kind: 'crash-at-output'; readonly broker: number; readonly afterMs: number }
  | { readonly kind: 'full' | 'drain'; readonly broker: number; readonly forMs: number }
  /** A slow disk, with delays of up to `latencyMs`. It usually gets the broker marked degraded. */
  | {
      readonly kind: 'slow-broker'
      readonly broker: number
      readonly latencyMs: number
      readonly forMs: number
    }
  | { readonly kind: 'half-failure'; readonly fault: HalfFailure; readonly forMs: number }
  /** Every write to a metadata journal takes `journalMs`. */
  | { readonly kind: 'slow-metadata'; readonly journalMs: number; readonly forMs: number }
  /** The wall clock of one broker, the same throughout a run, is wrong by `byMs`. */
  | { readonly kind: 'wrong-clock'; readonly byMs: number; readonly forMs: number }

export type TransactionStep =
  /** See transaction-races.ts. */
  | { readonly kind: 'fence' | 'crash'; readonly raisesEpoch: boolean }
  /** Aborts transactions in one partition, so that its index of aborts gets pages. */
  | { readonly kind: 'aborts'; readonly count: number }

type StoreStep =
  | { readonly kind: 'backup' }
  | { readonly kind: 'store-outage'; readonly outage: 'refuse' | 'hang'; readonly forMs: number }

/** A slot is a host that runs at most one worker at a time. */
export type WorkerStep =
  | {
      readonly kind: 'worker'
      readonly action: 'join' | 'leave' | 'crash' | 'suspend'
      readonly slot: number
      readonly forMs: number
    }
  | { readonly kind: 'worker-topics'; readonly action: 'recreate' | 'add-partitions' }

type ScheduleStep =
  /** Moves the time of schedules forwards on all brokers. */
  | { readonly kind: 'leap'; readonly byMs: number }
  | { readonly kind: 'compact-log' }
  | { readonly kind: 'delete-and-undo'; readonly forMs: number }
  /** Once the broker is ready, each read of its disk takes `readMs`. */
  | {
      readonly kind: 'slow-load'
      readonly broker: number
      readonly readMs: number
      readonly forMs: number
    }

export type Step =
  | ScheduleStep
  | WorkerStep
  | StoreStep
  | TopicStep
  | MemberStep
  | BrokerStep
  | TransactionStep

/** `atMs` counts from the start of the workload. */
export type TimedStep = Step & { readonly atMs: number }

export function memberHost(group: string, slot: number): string {
  return `${group}-${slot + 1}`
}
