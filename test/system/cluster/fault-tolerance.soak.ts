// Replacements and losses of real brokers under load, paced only by the probe and by eg-cli.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { EastGuard } from '../../../src/index.ts'
import { buildCommit, PREVIOUS_RELEASE } from '../../compat/checkout.ts'
import { statusOf } from '../../support/broker-process.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../../support/local-cluster.ts'
import { pause, within } from '../../support/time.ts'

const TOPICS = 20
const WAIT_MS = 180_000

class LoadedCluster {
  readonly cluster: LocalCluster
  private readonly client: EastGuard
  /** By topic, how many of the values 0, 1, 2, ... were acknowledged. */
  private readonly written = new Map<string, number>()
  private readonly failures: unknown[] = []
  private checks = 0

  /** `zones` has a letter per broker, or a space for no zone. */
  static async start(t: TestContext, zones: string, program?: string): Promise<LoadedCluster> {
    const cluster = await LocalCluster.make({
      flags: [SMALL_WAL, '--metadata-shards=32'],
      zones: Object.fromEntries(Array.from(zones, (zone, i) => [`broker-${i + 1}`, zone.trim()])),
      ...(program !== undefined && { program }),
    })
    let loaded: LoadedCluster | undefined
    t.after(async () => {
      await Promise.allSettled([loaded?.client.close()])
      await cluster.close()
    })
    while (cluster.brokers.length < zones.length) await cluster.add()
    loaded = new LoadedCluster(cluster)
    await loaded.cli('describe-cluster --wait 180')
    await loaded.load()
    await loaded.check()
    return loaded
  }

  private constructor(cluster: LocalCluster) {
    this.cluster = cluster
    this.client = new EastGuard({ seeds: cluster.seeds, requestTimeoutMs: 60_000 })
  }

  /** Rejects unless it exits with 0. */
  async cli(line: string, checkout: string = '.'): Promise<string> {
    const words = [
      join(checkout, 'build/bin/eg-cli.js'),
      '--seeds',
      this.cluster.seeds.join(),
      ...line.split(' '),
    ]
    return (await promisify(execFile)(process.execPath, words)).stdout
  }

  async kill(...numbers: readonly number[]): Promise<readonly LocalBroker[]> {
    const victims = this.cluster.brokers.filter((_, i) => numbers.includes(i + 1))
    await Promise.all(victims.map((broker) => broker.end('SIGKILL')))
    return victims
  }

  async bringBack(brokers: readonly LocalBroker[], disk: 'intact' | 'empty'): Promise<void> {
    for (const broker of brokers) {
      if (disk === 'empty') await rm(broker.dataDir, { recursive: true })
      await this.cluster.start(broker)
    }
    for (const { name, httpPort } of brokers) {
      await within(
        WAIT_MS,
        `${name} catches up`,
        async () => (await statusOf('127.0.0.1', httpPort, '/readyz/caught-up')) === 200,
      )
    }
  }

  async writesResume(): Promise<void> {
    const before = [...this.written]
    await within(WAIT_MS, 'every topic takes writes', () => {
      assert.deepEqual(this.failures, [])
      return before.every(([topic, count]) => (this.written.get(topic) ?? 0) > count + 2)
    })
  }

  /** Every topic takes writes, new names work, and a new group reads each acknowledged record once. */
  async check(): Promise<void> {
    await this.writesResume()
    const group = `check-${this.checks++}`
    const checks = Array.from(this.written, async ([topic, count], i) => {
      await this.client.admin().createTopic(`${group}-${i}`, { policy: { partitions: 1 } })
      const consumer =
        i === 0
          ? this.client.consumer({ topic, group, from: 'earliest' })
          : this.client.consumer({ topic })
      let next = 0
      for await (const { value } of consumer) {
        assert.equal(String(value), String(next++), topic)
        if (next === count) break
      }
    })
    await Promise.all(checks)
  }

  private async load(): Promise<void> {
    const producer = this.client.producer({ deliveryTimeoutMs: WAIT_MS })
    const write = async (topic: string): Promise<void> => {
      for (let count = 0; ; count++) {
        this.written.set(topic, count)
        await producer.send({ topic, value: String(count) })
        await pause(200)
      }
    }
    for (let i = 0; i < TOPICS; i++) {
      const policy = { partitions: 1, segmentEntries: 20 }
      await this.client.admin().createTopic(`topic-${i}`, { policy })
      write(`topic-${i}`).catch((error: unknown) => this.failures.push(error))
    }
  }
}

test('replacing three brokers by empty ones, each when the last has caught up, loses nothing', async (t) => {
  const loaded = await LoadedCluster.start(t, '   ')
  for (const broker of loaded.cluster.brokers) {
    await broker.end('SIGTERM')
    await loaded.bringBack([broker], 'empty')
  }
  await loaded.check()
  assert.equal(await loaded.cli('can-stop broker-1 --wait 60'), 'broker 4 can be stopped\n')
  await assert.rejects(loaded.cli('health'), { code: 1, stdout: /eg-cli decommission-broker 3/ })
  for (const number of [1, 2, 3]) await loaded.cli(`remove-broker ${number} --yes`)
  assert.match(await loaded.cli('describe-cluster --wait 180'), /can lose any one broker\n/)
})

test('four brokers in zones of 2+1+1 survive the loss of the largest zone', async (t) => {
  const loaded = await LoadedCluster.start(t, 'aabc')
  assert.match(await loaded.cli('health'), /can lose any one broker, or any one zone/)
  await assert.rejects(loaded.cli('can-stop 3 4'), {
    code: 1,
    stderr: /32 metadata shards would have no majority/,
  })
  await loaded.kill(1, 2)
  await loaded.check()
})

test('two of six brokers can be lost, removed and replaced', async (t) => {
  const loaded = await LoadedCluster.start(t, '      ')
  const lost = await loaded.kill(1, 4)
  await loaded.check()
  for (const number of [1, 4]) await loaded.cli(`remove-broker ${number} --yes`)
  await loaded.bringBack(lost, 'empty')
  assert.match(await loaded.cli('describe-cluster --wait 180'), /can lose any 2 brokers/)
  await loaded.check()
})

test('writes resume with any two of five brokers killed', async (t) => {
  const loaded = await LoadedCluster.start(t, '     ')
  for (let first = 1; first < 5; first++) {
    for (let second = first + 1; second <= 5; second++) {
      await loaded.cli(`can-stop ${first} ${second} --wait 180`)
      const killed = await loaded.kill(first, second)
      await loaded.writesResume()
      await loaded.bringBack(killed, 'intact')
    }
  }
  await loaded.check()
})

test("the previous release's eg-cli waits for a drain, and writes go on with one of three drained and another killed", async (t) => {
  const released = buildCommit(PREVIOUS_RELEASE.commit)
  const loaded = await LoadedCluster.start(t, '     ')
  for (const number of [5, 4]) {
    await loaded.cli(`drain-broker ${number}`, released)
    for (const checkout of [released, '.'])
      await loaded.cli('describe-cluster --wait 180', checkout)
    await loaded.cli(`remove-broker ${number} --yes`, released)
    await loaded.cli('describe-cluster --wait 180')
  }
  await loaded.cli('drain-broker 3')
  await within(WAIT_MS, 'broker 3 has no open segment', async () => {
    const { brokers } = JSON.parse(await loaded.cli('describe-cluster --json'))
    return brokers[2].shards === 0 && brokers[2].open_replicas === 0
  })
  await loaded.cli('can-stop 1 --wait 180')
  await loaded.kill(1)
  await loaded.check()
})

test('five brokers survive the loss of two after a rolling upgrade that the probe paces', async (t) => {
  const program = join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js')
  const loaded = await LoadedCluster.start(t, 'aabbc', program)
  for (const broker of loaded.cluster.brokers) {
    await broker.end('SIGTERM')
    broker.program = undefined
    await loaded.bringBack([broker], 'intact')
  }
  assert.match(await loaded.cli('describe-cluster --wait 180'), /any 2 brokers, or any one zone/)
  await loaded.kill(1, 2)
  await loaded.check()
})
