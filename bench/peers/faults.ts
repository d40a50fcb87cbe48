// The workloads in which each server in turn is killed, frozen or restarted under a fixed rate.
//
//   in sync ── the fault ── every topic is written again ── the server returns ── in sync ── the next

import { pause } from '../../test/support/time.ts'
import { percentile } from '../events/latency-log.ts'
import type { Servers } from './servers.ts'
import type { Figures, Records, Run, RunningWriters, System } from './types.ts'

const PER_SECOND = 3500
const VALUE_BYTES = 800
const WARMUP_SECONDS = 20
const BASELINE_SECONDS = 8
/** Writes have resumed when each topic was written within every `RESUMED_GAP_MS` of `LOOK_MS`. */
const RESUMED_GAP_MS = 500
const LOOK_MS = 1000
const RESUME_MS_MAX = 120_000
/** Asking more often would add to the measured load. */
const SYNC_POLL_MS = 400

export class Faults {
  private readonly servers: Servers
  private readonly system: System
  private readonly run: Run

  constructor(servers: Servers, system: System, run: Run) {
    this.servers = servers
    this.system = system
    this.run = run
  }

  async pauses(fault: 'crash' | 'freeze'): Promise<Figures> {
    const { servers } = this
    const { topics, writers } = await this.load(fault, 12, () => 1)
    const pausesMs = { led: [] as number[], followed: [] as number[] }
    const returnsMs: number[] = []
    let leaders = await this.inSync(topics)
    for (let node = 0; node < this.run.nodes; node++) {
      await this.longestGaps(writers, 0)
      if (fault === 'crash') await servers.end(node, 'SIGKILL')
      else servers.signal(node, 'SIGSTOP')
      const gapsMs = await this.longestGaps(writers, this.run.seconds * 1000)
      for (const [i, topic] of topics.entries())
        pausesMs[leaders[i] === node ? 'led' : 'followed'].push(gapsMs.get(topic) as number)
      const returnedMs = performance.now()
      if (fault === 'crash') servers.startAgain(node)
      else servers.signal(node, 'SIGCONT')
      leaders = await this.inSync(topics)
      returnsMs.push(performance.now() - returnedMs)
    }
    const figures: Record<string, number> = {}
    for (const [role, ms] of Object.entries(pausesMs)) {
      ms.sort((a, b) => a - b)
      figures[`ms median partition that it ${role}`] = percentile(ms, 0.5)
      figures[`ms slowest partition that it ${role}`] = percentile(ms, 1)
    }
    const inSync = { 's until in sync after its return': Math.max(...returnsMs) / 1000 }
    return { ...figures, ...inSync, ...(await writers.stop()) }
  }

  async rollingRestart(): Promise<Figures> {
    const { servers } = this
    const { topics, writers } = await this.load('restart', 40, (i) => (i < 20 ? 11 : 10))
    await writers.take()
    await pause(BASELINE_SECONDS * this.run.warmup * 1000)
    const before = await writers.take()
    const beganMs = performance.now()
    for (let node = 0; node < this.run.nodes; node++) {
      await servers.end(node, 'SIGTERM')
      servers.startAgain(node)
      await this.inSync(topics)
    }
    const seconds = (performance.now() - beganMs) / 1000
    // The sends that the last step has delayed belong to the restart.
    await pause(LOOK_MS)
    const during = await writers.take()
    return {
      'ms p99 before': before.p99Ms,
      'ms p99 during': during.p99Ms,
      'times the p99': during.p99Ms / before.p99Ms,
      'ms longest pause of a topic': Math.max(...Object.values(during.gapsMs)),
      's for all three': seconds,
      ...(await writers.stop()),
    }
  }

  /** Creates the topics, and returns when the producer is warm. */
  private async load(
    prefix: string,
    count: number,
    partitionsOf: (topic: number) => number,
  ): Promise<{ readonly topics: Records['topics']; readonly writers: RunningWriters }> {
    const { system, run } = this
    const topics = Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
    for (const [i, topic] of topics.entries()) await system.create(topic, partitionsOf(i))
    await this.inSync(topics)
    const records = { topics, valueBytes: VALUE_BYTES, keyed: partitionsOf(0) > 1 }
    const writers = system.startWriters?.(records, run.rate ?? PER_SECOND)
    if (writers === undefined) throw new Error(`${run.system} has no producer for faults`)
    await pause(WARMUP_SECONDS * run.warmup * 1000)
    return { topics, writers }
  }

  /** Returns the topics' leaders. */
  private inSync(topics: readonly string[]): Promise<readonly number[]> {
    return this.servers.retry(async () => {
      await pause(SYNC_POLL_MS)
      return (await this.system.leaders?.(topics)) ?? []
    })
  }

  /** Watches for `leastMs`, and until writes have resumed. */
  private async longestGaps(
    writers: RunningWriters,
    leastMs: number,
  ): Promise<Map<string, number>> {
    const longestMs = new Map<string, number>()
    for (
      const beganMs = performance.now();
      performance.now() - beganMs < leastMs + RESUME_MS_MAX;
    ) {
      await pause(LOOK_MS)
      const gapsMs = Object.entries((await writers.take()).gapsMs)
      for (const [topic, ms] of gapsMs)
        longestMs.set(topic, Math.max(ms, longestMs.get(topic) ?? 0))
      const hasResumed = gapsMs.every(([, ms]) => ms < RESUMED_GAP_MS)
      if (hasResumed && performance.now() - beganMs >= leastMs) return longestMs
    }
    throw new Error(`writes did not resume within ${RESUME_MS_MAX} ms`)
  }
}
