// Worker thread that runs the seeds sent by its parent.

import { constants, getPriority, setPriority } from 'node:os'
import { parentPort } from 'node:worker_threads'
import type { Plan, RunReport } from '../../src/sim/scenarios/run.ts'
import { SOAK } from '../support/seed-count.ts'
import { digestOf, SCENARIOS, type ScenarioName } from './scenarios.ts'

export interface SeedsTask {
  readonly scenario: ScenarioName
  /** Replaces the plan of the seed. */
  readonly plan: Plan | undefined
  readonly seed: number
}

export interface SeedsReport extends Pick<RunReport, 'counts'> {
  readonly seed: number
  readonly violation: string | undefined
  /** Digest of the trace. */
  readonly digest: string
}

// A run raises thousands of expected errors, and their stack traces are not needed.
Error.stackTraceLimit = 0
// A soak keeps every core busy, and the real brokers running beside it have deadlines.
if (SOAK) setPriority(Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL))

async function reportOf({ scenario, plan, seed }: SeedsTask): Promise<SeedsReport> {
  const { planOf, run } = SCENARIOS[scenario]
  const { violations, trace, counts } = await run(plan ?? planOf(seed))
  return { seed, counts, violation: violations[0], digest: digestOf(trace) }
}

parentPort?.on('message', (task: SeedsTask) => {
  // A rejection ends the worker and is reported to the parent.
  void reportOf(task).then((report) => parentPort?.postMessage(report))
})
