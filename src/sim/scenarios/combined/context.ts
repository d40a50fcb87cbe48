// The state shared by the workloads of the combined scenario, and the interface of a workload.

import { EastGuardError, type ErrorCode } from '../../../base/errors.ts'
import type { Client } from '../../../client/api.ts'
import type { Watcher } from '../../machine.ts'
import type { World } from '../../world.ts'
import type { CombinedPlan } from './plan.ts'
import type { Step } from './step.ts'
import type { TopicHistory } from './topic-history.ts'

export interface Context extends Watcher {
  readonly plan: CombinedPlan
  readonly world: World
  nowMs(): number
  sleep(ms: number): Promise<void>
  topic(name: string): TopicHistory
  /** Adds to a total that shows what the runs have covered. */
  count(event: string, times?: number): void
}

/** `connect` starts a client of the restored cluster. Resolves with what is wrong there, if anything. */
export type RestoreCheck = (connect: () => Client) => Promise<string | undefined>

/** The scenario calls these in order, and finishes each on all workloads before the next. */
export interface Workload {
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

/** Returns an error that a fault can cause. Throws any other, which fails the run. */
export function expected(error: unknown, ...codes: readonly ErrorCode[]): EastGuardError {
  if (error instanceof EastGuardError && (error.retriable || codes.includes(error.code)))
    return error
  throw error
}

export async function retry<T>(context: Context, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      expected(error)
      await context.sleep(300)
    }
  }
}
