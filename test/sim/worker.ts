// Worker thread that runs the seeds sent by its parent.

import { constants, getPriority, setPriority } from 'node:os'
import { parentPort } from 'node:worker_threads'
import { SOAK } from '../support/seed-count.ts'
import { crashPlan } from './crash-points.ts'
import { digestOf, type Plan, SCENARIOS, type Scenario, type Told } from './scenarios.ts'

export interface SeedsTask {
  readonly scenario: string
  /** What a number means: a seed, a crash point of the storage scenario's fixed workload, or this plan. */
  readonly runs: 'seeds' | 'crash points' | Plan
  readonly seed: number
}

export interface SeedsReport extends Pick<Told, 'counts'> {
  readonly seed: number
  readonly violation: string | undefined
  /** Digest of the trace. */
  readonly digest: string
}

// A run raises thousands of expected errors, and their stack traces are not needed.
Error.stackTraceLimit = 0
// A soak keeps every core busy, and the real brokers running beside it have deadlines.
if (SOAK) setPriority(Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL))

async function told({ scenario, runs, seed }: SeedsTask): Promise<SeedsReport> {
  const { planOf, run } = SCENARIOS[scenario] as Scenario
  const plan = runs === 'seeds' ? planOf(seed) : runs === 'crash points' ? crashPlan(seed) : runs
  const { violations, story, counts } = await run(plan)
  return { seed, counts, violation: violations[0], digest: digestOf(story) }
}

parentPort?.on('message', (task: SeedsTask) => {
  // A rejection ends the worker and is reported to the parent.
  void told(task).then((report) => parentPort?.postMessage(report))
})
