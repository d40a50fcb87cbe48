// Senders repeat their records to a strict topic on three brokers, and two worker processes with
// unlimited attempts handle them. Each round deploys or kills the workers while a broker is killed,
// paused or left alone, so six rounds have every pair. history.ts has the checks.

import { type Prng, prng } from '../../../../src/base/prng.ts'
import type { Client } from '../../../../src/client/api.ts'
import { readAll, readValues } from '../../../support/client/read.ts'
import { Deployment } from '../../../support/deployment.ts'
import { numbers } from '../../../support/groups/records.ts'
import { WAIT_MS } from '../../../support/groups/worker/process.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../../../support/local-cluster.ts'
import { pause, secondsSince, within } from '../../../support/time.ts'
import { violationsOf } from './history.ts'
import { Senders } from './senders.ts'
import { Worker } from './worker.ts'

const TOPIC = 'payments'
const DEAD_LETTERS = 'payments-failed'
const GROUP = 'payers'
const POLICY = {
  partitions: 8,
  ranges: 2,
  replicationFactor: 3,
  deduplicationWindowMs: 86_400_000,
  deduplicationMode: 'strict',
} as const
const WORKERS = 2
/** From the second crash in a row, the running records are suspects. */
const KILLS = 2
const FAULT_MS_MIN = 1000
const FAULT_MS_SPREAD = 8000
const BROKER_FAULTS = ['none', 'kill', 'pause'] as const

interface WorkersTorture {
  readonly rounds: number
  readonly seed: number
  readonly print: (line: string) => void
}

/** Resolves with the exit code. */
export async function tortureWorkers({ rounds, seed, print }: WorkersTorture): Promise<number> {
  const deployment = new Deployment({ topics: [TOPIC, DEAD_LETTERS], groups: [GROUP] })
  const cluster = await LocalCluster.form({
    deployment,
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=8', '--http-api=true'],
  })
  const run = new Run(cluster, prng(seed), print)
  const violations = await run
    .play(rounds)
    .catch((error: unknown) => [`it could not go on: ${String(error)}`, ...cluster.logs(2000)])
  const kept = await cluster.close({ keep: violations.length > 0 })
  print(`${rounds} rounds, seed ${seed}: ${violations.length} violations`)
  for (const violation of violations.slice(0, 20)) print(`  ${violation}`)
  if (kept !== undefined) print(`the data directories were kept: ${kept}`)
  return violations.length > 0 ? 1 : 0
}

class Run {
  private readonly cluster: LocalCluster
  private readonly random: Prng
  private readonly print: (line: string) => void
  /** Oldest first. Between rounds, the last `WORKERS` of them run. */
  private readonly workers: Worker[] = []

  constructor(cluster: LocalCluster, random: Prng, print: (line: string) => void) {
    this.cluster = cluster
    this.random = random
    this.print = print
  }

  /** Resolves with the violations. */
  async play(rounds: number): Promise<string[]> {
    await using client = this.cluster.connect()
    const admin = client.admin()
    await admin.createTopic(TOPIC, { policy: POLICY })
    await admin.createTopic(DEAD_LETTERS)
    const senders = new Senders(this.cluster, TOPIC)
    try {
      await Promise.all(numbers(WORKERS).map(() => this.startWorker()))
      for (let n = 0; n < rounds && senders.failures.length === 0; n++) await this.round(n)
      await senders.stop()
      await within(
        WAIT_MS,
        'the group has no lag',
        async () => (await admin.describeGroup(GROUP)).lag === 0,
      )
      for (const worker of this.workers.slice(-WORKERS)) await worker.end('SIGTERM')
      return [...senders.failures, ...(await this.check(client, senders))]
    } finally {
      for (const { child } of this.workers) child.kill('SIGKILL')
      await senders.stop()
    }
  }

  private async round(n: number): Promise<void> {
    const began = performance.now()
    const fault = BROKER_FAULTS[n % BROKER_FAULTS.length] ?? 'none'
    const action = n % 2 === 0 ? 'deploy' : 'kill'
    // Both must have ended before a failure closes the cluster, because they start processes.
    for (const outcome of await Promise.allSettled([this.disturbBroker(fault), this[action]()]))
      if (outcome.status === 'rejected') throw outcome.reason
    const working = secondsSince(began)
    await this.cluster.until('the cluster settles', WAIT_MS)
    this.print(
      `round ${n + 1}: ${action} the workers, broker fault ${fault}; all run after ${working} s, settled after ${secondsSince(began)} s`,
    )
  }

  private async disturbBroker(fault: (typeof BROKER_FAULTS)[number]): Promise<void> {
    if (fault === 'none') return
    const { cluster, random } = this
    const broker = cluster.brokers[random.below(cluster.brokers.length)] as LocalBroker
    await pause(random.below(FAULT_MS_MIN))
    if (fault === 'pause') broker.pause()
    else await broker.end('SIGKILL')
    await pause(FAULT_MS_MIN + random.below(FAULT_MS_SPREAD))
    if (fault === 'pause') broker.resume()
    else await cluster.start(broker)
    await broker.ready()
  }

  private async deploy(): Promise<void> {
    for (const old of this.workers.slice(-WORKERS)) {
      await old.busy()
      await Promise.all([old.end('SIGTERM'), this.startWorker()])
    }
  }

  private async kill(): Promise<void> {
    for (const _ of numbers(KILLS)) {
      await Promise.all(this.workers.slice(-WORKERS).map((worker) => worker.end('SIGKILL')))
      await Promise.all(numbers(WORKERS).map(() => this.startWorker()))
    }
  }

  private startWorker(): Promise<void> {
    const worker = new Worker([this.cluster.seeds.join(), GROUP, TOPIC, DEAD_LETTERS])
    this.workers.push(worker)
    return worker.busy()
  }

  private async check(client: Client, { acknowledged }: Senders): Promise<string[]> {
    const { workers } = this
    const stored = (await readAll(client, TOPIC)).map(({ value, partition, offset }) => ({
      value: String(value),
      partition,
      offset,
    }))
    const calls = workers.flatMap((worker) => worker.calls)
    this.print(
      `${acknowledged.length} acknowledged, ${stored.length} stored, ${calls.length} calls ` +
        `(${calls.filter(({ crashes }) => crashes > 0).length} of suspects), ` +
        `${workers.filter(({ isClean }) => isClean).length} of ${workers.length} workers ended cleanly`,
    )
    const deadLetters = await readValues(client, DEAD_LETTERS)
    return violationsOf({ acknowledged, stored, deadLetters, workers })
  }
}
