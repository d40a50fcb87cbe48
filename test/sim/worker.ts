// Worker thread that runs the seeds sent by its parent.

import { Session } from 'node:inspector/promises'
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
  readonly tracesFunctions: boolean
}

export interface SeedsReport extends Pick<RunReport, 'counts'> {
  readonly seed: number
  readonly violation: string | undefined
  /** Digest of the trace. */
  readonly digest: string
  /** If they are traced, the functions that have run for the first time in this worker. */
  readonly functions: readonly string[]
}

// A run raises thousands of expected errors, and their stack traces are not needed.
Error.stackTraceLimit = 0
// A soak keeps every core busy, and the real brokers running beside it have deadlines.
if (SOAK) setPriority(Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL))

let profiler: Session | undefined

async function startTracing(): Promise<Session> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  // Without counts, V8 reports a function once, and still optimises it.
  await session.post('Profiler.startPreciseCoverage', { callCount: false, detailed: false })
  return session
}

async function newFunctions(session: Session): Promise<string[]> {
  const { result } = await session.post('Profiler.takePreciseCoverage')
  return result
    .filter(({ url }) => url.includes('/build/src/'))
    .flatMap(({ url, functions }) =>
      functions.flatMap(({ ranges: [whole] }) =>
        whole?.count ? `${url}:${whole.startOffset}` : [],
      ),
    )
}

async function reportOf({
  scenario,
  plan,
  seed,
  tracesFunctions,
}: SeedsTask): Promise<SeedsReport> {
  if (tracesFunctions) profiler ??= await startTracing()
  const { planOf, run } = SCENARIOS[scenario]
  const { violations, trace, counts } = await run(plan ?? planOf(seed))
  const functions = profiler === undefined ? [] : await newFunctions(profiler)
  return { seed, counts, violation: violations[0], digest: digestOf(trace), functions }
}

parentPort?.on('message', (task: SeedsTask) => {
  // A rejection ends the worker and is reported to the parent.
  void reportOf(task).then((report) => parentPort?.postMessage(report))
})
