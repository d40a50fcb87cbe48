// Many seeds on all processors: each worker takes the next one, and the first that finds something ends it for all.

import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import type { SeedsReport, SeedsTask } from './worker.ts'

export interface SeedsResult {
  readonly seeds: number
  /** Of all seeds together. */
  readonly counts: Readonly<Record<string, number>>
  /** Of each seed's story. */
  readonly digests: ReadonlyMap<number, string>
  /** Some seed that violated something; of several the least that was met. */
  readonly failed: number | undefined
}

export interface SeedsOptions {
  /** Called now and then with the number of seeds done. */
  readonly progress?: (done: number) => void
  readonly runs?: SeedsTask['runs']
  /** Default: as many as processors. */
  readonly workers?: number
}

/**
 * Nothing is explained in a worker: a seed that fails is run again to be told. And a run throws much away at once, which costs
 * least when the young generation is large.
 */
const WORKER = {
  execArgv: [],
  resourceLimits: { maxYoungGenerationSizeMb: 192 },
}

/** Kept for what comes next: until all that brokers run is compiled, a worker takes more than twice as long for a seed. */
const idle: Worker[] = []

export async function runSeeds(
  scenario: string,
  first: number,
  count: number,
  options: SeedsOptions = {},
): Promise<SeedsResult> {
  const { progress = () => {}, runs = 'seeds' } = options
  const counts: Record<string, number> = {}
  const digests = new Map<number, string>()
  let failed: number | undefined
  let next = first
  const take = (report: SeedsReport): void => {
    digests.set(report.seed, report.digest)
    for (const [name, number] of Object.entries(report.counts)) {
      counts[name] = (counts[name] ?? 0) + number
    }
    if (report.violations > 0) failed = Math.min(failed ?? report.seed, report.seed)
    progress(digests.size)
  }
  const work = async (): Promise<void> => {
    const worker = idle.pop() ?? new Worker(new URL('worker.js', import.meta.url), WORKER)
    worker.ref()
    while (next < first + count && failed === undefined) {
      try {
        take(await ask(worker, { scenario, runs, seed: next++ }))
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
  return { seeds: digests.size, counts, digests, failed }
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
