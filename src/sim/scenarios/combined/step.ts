// The steps of the combined scenario. Topics and groups are named, so that a saved plan is readable.

import type { TopicPolicy } from '../../../model/topic/policy.ts'
import type { Step as Fault } from '../cluster/step.ts'

/** The policy keys that change during a run. */
export type Cleanup = Required<Pick<TopicPolicy, 'cleanupPolicy' | 'retentionMs'>>

/** Each `share` is a fraction from 0 to 1 that selects an offset or a range. */
export type TopicStep = { readonly topic: string } & (
  | { readonly kind: 'alter'; readonly to: Cleanup }
  | { readonly kind: 'add-partitions'; readonly count: number }
  /** Deletes this share of each partition's acknowledged records. */
  | { readonly kind: 'delete-records'; readonly share: number }
  | { readonly kind: 'split' | 'merge'; readonly share: number }
  | { readonly kind: 'compact' }
  /** The topic gets no writes for `forMs`. */
  | { readonly kind: 'idle'; readonly forMs: number }
  /** Aims a drop of segments at the commit of the next compaction (compaction-race.ts). */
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
  | { readonly kind: 'fault'; readonly fault: Fault }
  | { readonly kind: 'full' | 'drain'; readonly broker: number; readonly forMs: number }
  /** A slow disk, with delays of up to `latencyMs`. It usually gets the broker marked degraded. */
  | {
      readonly kind: 'slow-broker'
      readonly broker: number
      readonly latencyMs: number
      readonly forMs: number
    }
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

export type Step = StoreStep | TopicStep | MemberStep | BrokerStep | TransactionStep

/** `atMs` counts from the start of the workload. */
export type TimedStep = Step & { readonly atMs: number }
