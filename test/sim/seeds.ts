// Runs seeds in parallel on all processors and stops at the first violation.

import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import type { Plan } from '../../src/sim/scenarios/run.ts'
import type { ScenarioName } from './scenarios.ts'
import type { SeedsReport, SeedsTask } from './worker.ts'

export interface SeedsResult {
  readonly seeds: number
  /** Totals over all seeds. */
  readonly counts: Readonly<Record<string, number>>
  /** Digest of each seed's trace. */
  readonly digests: ReadonlyMap<number, string>
  /** Some seed that violated something; of several the least that was met. */
  readonly failed: number | undefined
  /** Its first violation. */
  readonly violation: string | undefined
}

export interface SeedsOptions {
  /** Called after each seed, with the number of seeds done. */
  readonly onReport?: (report: SeedsReport, done: number) => void
  /** No further seed starts once this returns true. */
  readonly isEnough?: (counts: SeedsResult['counts'], done: number) => boolean
  readonly tracesFunctions?: boolean
  /** Gives each number a plan of its own. */
  readonly planOf?: (seed: number) => Plan | undefined
  /** Default: as many as processors. */
  readonly workers?: number | undefined
}

/**
 * Workers produce no diagnostics: a failing seed is rerun for its trace. Runs create much
 * short-lived garbage, which a large young generation collects most cheaply.
 */
const WORKER = {
  execArgv: [],
  resourceLimits: { maxYoungGenerationSizeMb: 192 },
}

/** Workers are reused, because a seed takes over twice as long before JIT warm-up. */
const idle: Worker[] = []

export async function runSeeds(
  scenario: ScenarioName,
  first: number,
  count: number,
  options: SeedsOptions = {},
): Promise<SeedsResult> {
  const { onReport, isEnough, planOf, tracesFunctions = false } = options
  const counts: Record<string, number> = {}
  const digests = new Map<number, string>()
  let failed: number | undefined
  let violation: string | undefined
  let next = first
  const take = (report: SeedsReport): void => {
    digests.set(report.seed, report.digest)
    for (const [name, number] of Object.entries(report.counts)) {
      counts[name] = (counts[name] ?? 0) + number
    }
    if (report.violation !== undefined && report.seed < (failed ?? Infinity)) {
      failed = report.seed
      violation = report.violation
    }
    onReport?.(report, digests.size)
  }
  const work = async (): Promise<void> => {
    const worker = idle.pop() ?? new Worker(new URL('worker.js', import.meta.url), WORKER)
    worker.ref()
    while (next < first + count && failed === undefined && !isEnough?.(counts, digests.size)) {
      try {
        const seed = next++
        take(await ask(worker, { scenario, seed, plan: planOf?.(seed), tracesFunctions }))
      } catch (error) {
        next = Number.POSITIVE_INFINITY
        throw error
      }
    }
    // It does not keep the process from ending.
    worker.unref()
    idle.push(worker)
  }
  const workers = Math.min(options.workers ?? availableParallelism(), count)
  await Promise.all(Array.from({ length: workers }, work))
  return { seeds: digests.size, counts, digests, failed, violation }
}

function ask(worker: Worker, task: SeedsTask): Promise<SeedsReport> {
  return new Promise((resolve, reject) => {
    worker.once('error', reject)
    worker.once('message', (report: SeedsReport) => {
      worker.off('error', reject)
      resolve(report)
    })
    worker.postMessage(task)
  })
}
