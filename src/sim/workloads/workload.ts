// The interface of the workloads that a combined plan can run together.

import type { Client } from '../../client/api.ts'
import type { TopicHistory } from '../checkers/topic-history.ts'
import type { Cluster } from '../cluster.ts'
import type { Context } from '../context.ts'
import type { CombinedPlan, Step } from './plan.ts'

export interface CombinedContext extends Context {
  readonly plan: CombinedPlan
  topic(name: string): TopicHistory
}

interface Restored {
  readonly cluster: Cluster
  /** When the backup ended. */
  readonly endMs: number
}

/** `connect` starts a client of the restored cluster. Resolves with what is wrong there, if anything. */
export type RestoreCheck = (
  connect: () => Client,
  restored: Restored,
) => Promise<string | undefined>

/** The scenario calls these in order, and finishes each on all workloads before the next. */
export interface Workload {
  /** Creates topics of its own. */
  prepare?(): Promise<void>
  /** Begins background work. The topics exist. */
  start?(): void
  /** Receives every step, and ignores those of other workloads. */
  take?(step: Step): void
  /** The faults have ended. Resolves when the workload is back to normal; writes continue. */
  recover?(): Promise<void>
  /** Resolves when the workload has stopped changing topics. */
  stop?(): Promise<void>
  /** A backup starts now. If it is consistent, a new cluster restores it, and the result checks that. */
  onBackup?(): RestoreCheck
  /** Describes what has yet to happen. Called repeatedly, and must end with undefined. */
  pending?(): Promise<string | undefined>
}
