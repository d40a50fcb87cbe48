// Fail-over with many topics: one producer writes to many topics through a kill, a return and a rolling
// restart. Measures the time until all are writable, failed sends, rolls and the brokers' CPU time.

import { existsSync, mkdirSync, renameSync } from 'node:fs'
import { join, resolve } from 'node:path'
import * as thisSdk from '../../src/index.ts'
import { load as loadModule, type Sdk } from '../../test/compat/checkout.ts'
import { type LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { pause, within } from '../../test/support/time.ts'
import { kill, rollingRestart, startAgain } from '../../test/system/many-topics/events.ts'
import { createTopics, Load } from '../../test/system/many-topics/load.ts'
import { kafkaWriter, sdkWriter, type Writer } from '../../test/system/many-topics/writers.ts'
import { percentile } from '../events/latency-log.ts'
import { processorUse } from '../process.ts'
import { openSegments } from '../replicas.ts'
import type { Result } from '../report.ts'

export const EVENTS = ['idle', 'kill', 'return', 'restart'] as const
type Event = (typeof EVENTS)[number]

export interface FailoverOptions {
  readonly dir: string
  readonly seconds: number
  readonly brokers: number
  readonly topics: number
  /** How many of the topics are written after their first record. Default: all. */
  readonly written?: number | undefined
  readonly rate?: number
  /** `sdk`, `kafka`, or the path of a built checkout. */
  readonly client: string
  readonly events: readonly Event[]
  readonly profile?: string
}

/** After this long without a write, brokers count a range as idle. */
const IDLE_MS = 30_000
const QUIET_MS = 5000
const QUIET_CPU_SHARE = 0.2
const IDLE_TOPICS_WRITTEN = 30
const PER_SECOND = 100
const SAMPLE_MS = 100
const PATIENCE_MS = 120_000
const TOPICS_PER_CALL = 500
const PROFILE_PRELOAD = new URL('../profile-preload.js', import.meta.url).href

export async function* failoverTopics(options: FailoverOptions): AsyncIterable<Result> {
  const { profile, events } = options
  if (profile !== undefined) {
    mkdirSync(profile, { recursive: true })
    process.env['BENCH_PROFILE_DIR'] = resolve(profile)
  }
  const cluster = await LocalCluster.form({
    parent: options.dir,
    brokers: options.brokers,
    kafka: true,
    flags: ['--log-level=warn'],
    nodeFlags: profile === undefined ? [] : [`--import=${PROFILE_PRELOAD}`],
  })
  try {
    await using client = new thisSdk.EastGuard({ seeds: cluster.seeds })
    await using writer = await writerOf(options.client, cluster)
    using cpu = new CpuMeter(cluster)
    const topics = await createTopics(client, 'failover', options.topics)
    const first = new Load(writer, topics)
    await first.writeAll()
    if (first.failures.length > 0) throw first.failures[0]
    const load = new Load(writer, topics.slice(0, options.written))
    await writeProfiles(cluster, profile, 'setup')
    load.start(options.rate ?? PER_SECOND)
    const idle = topics.slice(options.written ?? topics.length)
    const run = { cluster, client, topics, idle, load, cpu, options }
    try {
      if (idle.length > 0) await untilIdle(cpu, options.brokers)
      // A return needs a kill before it, and a rolling restart needs the killed broker back.
      const hasKill = events.includes('kill') || events.includes('return')
      const hasReturn = events.includes('return') || (hasKill && events.includes('restart'))
      for (const event of EVENTS) {
        const isNeeded = (event === 'kill' && hasKill) || (event === 'return' && hasReturn)
        if (isNeeded || events.includes(event)) yield* await measure(run, event)
      }
    } finally {
      await load.stop()
    }
  } finally {
    await cluster.close()
  }
}

/** The brokers also flush each idle topic's first record to a file, which must not overlap the event. */
async function untilIdle(cpu: CpuMeter, brokers: number): Promise<void> {
  await pause(IDLE_MS)
  for (let waitedMs = 0; waitedMs < PATIENCE_MS; waitedMs += QUIET_MS) {
    const beforeMs = cpu.totalMs()
    await pause(QUIET_MS)
    if (cpu.totalMs() - beforeMs < QUIET_CPU_SHARE * brokers * QUIET_MS) return
  }
}

async function writerOf(client: string, cluster: LocalCluster): Promise<Writer> {
  if (client === 'kafka') return kafkaWriter(cluster)
  const sdk = client === 'sdk' ? thisSdk : await loadModule<Sdk>(client, 'build/src/index.js')
  return sdkWriter(sdk, cluster)
}

interface Run {
  readonly cluster: LocalCluster
  readonly client: thisSdk.EastGuard
  readonly topics: readonly string[]
  readonly idle: readonly string[]
  readonly load: Load
  readonly cpu: CpuMeter
  readonly options: FailoverOptions
}

async function measure(run: Run, event: Event): Promise<Result[]> {
  const { cluster, topics, load, cpu, options } = run
  const rollsBefore = await rollCount(run)
  const failedBefore = load.failures.length
  const cpuBeforeMs = cpu.totalMs()
  const clientBefore = process.cpuUsage()
  const beganMs = performance.now()
  load.longestSendMs = 0
  let writableMs = 0
  let cpuUntilWritableMs = 0
  let firstWritesMs: number[] = []
  await cause(cluster, event, async () => {
    const sentMs = performance.now()
    await load.writeAll()
    writableMs = Math.max(writableMs, performance.now() - sentMs)
    cpuUntilWritableMs = cpu.totalMs() - cpuBeforeMs
    if (event === 'kill') firstWritesMs = await writeIdleTopics(run)
  })
  const overMs = performance.now() - beganMs
  await pause(options.seconds * 1000)
  const cpuMs = cpu.totalMs() - cpuBeforeMs
  const { user, system } = process.cpuUsage(clientBefore)
  await writeProfiles(cluster, options.profile, event)
  const rolls = (await rollCount(run)) - rollsBefore
  const row = (what: string, value: number, unit: string): Result => ({
    name: 'failover',
    case: `${topics.length} topics, ${topics.length - run.idle.length} written, ${event}: ${what}`,
    value,
    unit,
  })
  const total = [
    row('failed sends', load.failures.length - failedBefore, 'sends'),
    row('longest send', load.longestSendMs, 'ms'),
    row('rolls', rolls, 'rolls'),
    row('broker CPU', cpuMs / 1000, 's'),
    row('broker CPU per topic', cpuMs / topics.length, 'ms'),
    row('client CPU per topic', (user + system) / 1000 / topics.length, 'ms'),
  ]
  if (event === 'idle') return total
  return [
    row('all writable after', writableMs, 'ms'),
    ...(firstWritesMs.length === 0
      ? []
      : [
          row("an idle topic's first write, median", percentile(firstWritesMs, 0.5), 'ms'),
          row("an idle topic's first write, slowest", percentile(firstWritesMs, 1), 'ms'),
        ]),
    row('broker CPU until all are writable', cpuUntilWritableMs / 1000, 's'),
    row('broker CPU per topic until then', cpuUntilWritableMs / topics.length, 'ms'),
    row(event === 'kill' ? 'all available after' : 'settled after', overMs, 'ms'),
    ...total,
    ...(rolls === 0 ? [] : [row('broker CPU per roll', cpuMs / rolls, 'ms')]),
  ]
}

/** Writes to a sample of the idle topics, one at a time. Returns the durations in ascending order. */
async function writeIdleTopics({ idle, load }: Run): Promise<number[]> {
  const every = Math.ceil(idle.length / IDLE_TOPICS_WRITTEN)
  const tookMs: number[] = []
  for (const topic of idle.filter((_, i) => i % every === 0)) {
    const sentMs = performance.now()
    await load.writer.send(topic, 'first')
    tookMs.push(performance.now() - sentMs)
  }
  return tookMs.sort((a, b) => a - b)
}

async function cause(
  cluster: LocalCluster,
  event: Event,
  writeAll: () => Promise<void>,
): Promise<void> {
  const victim = cluster.brokers.at(-1) as LocalBroker
  if (event === 'kill') await kill(cluster, victim, writeAll)
  else if (event === 'return') await startAgain(cluster, victim, writeAll)
  else if (event === 'restart') await rollingRestart(cluster, writeAll)
}

/** Each roll raises the number of a range's open segment by one. */
async function rollCount({ client, topics }: Run): Promise<number> {
  let rolls = 0
  for (let from = 0; from < topics.length; from += TOPICS_PER_CALL) {
    const names = topics.slice(from, from + TOPICS_PER_CALL)
    const views = await client.admin().describeTopics(names, { timeoutMs: PATIENCE_MS })
    for (const { segment } of views.flatMap(openSegments)) rolls += segment
  }
  return rolls
}

async function writeProfiles(
  cluster: LocalCluster,
  dir: string | undefined,
  phase: string,
): Promise<void> {
  if (dir === undefined) return
  for (const { name, process: broker } of cluster.brokers) {
    if (broker === undefined) continue
    const file = join(dir, `${broker.child.pid}.cpuprofile`)
    broker.child.kill('SIGUSR2')
    await within(PATIENCE_MS, `the profile of ${name}`, () => existsSync(file))
    renameSync(file, join(dir, `${phase}-${name}.cpuprofile`))
  }
}

/** Sums the brokers' CPU time. It samples, so that a process still counts after it has ended. */
class CpuMeter implements Disposable {
  private readonly seconds = new Map<number, number>()
  private readonly cluster: LocalCluster
  private readonly timer = setInterval(() => this.totalMs(), SAMPLE_MS)

  constructor(cluster: LocalCluster) {
    this.cluster = cluster
  }

  totalMs(): number {
    for (const { process: broker } of this.cluster.brokers) {
      const child = broker?.child
      if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) continue
      this.seconds.set(child.pid, processorUse(child.pid).seconds)
    }
    return 1000 * [...this.seconds.values()].reduce((sum, seconds) => sum + seconds, 0)
  }

  [Symbol.dispose](): void {
    clearInterval(this.timer)
  }
}
