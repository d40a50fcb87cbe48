// The runbook for a lost majority, through eg-cli on real brokers under load.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import kafkajs from 'kafkajs'
import { EastGuard, type EastGuardError } from '../../../src/index.ts'
import { LocalCluster, SMALL_WAL } from '../../support/local-cluster.ts'
import { pause, within } from '../../support/time.ts'

const WAIT_MS = 180_000
const TOPICS = Array.from({ length: 20 }, (_, i) => `topic-${i}`)

interface Report {
  readonly recovered: boolean
  readonly losses: readonly {
    topic: string
    offset: number
    next_offset: number
    exact: boolean
    state_lost: boolean
  }[]
}

/** One producer and one group member, which both live through the recovery. */
class Load {
  readonly client: EastGuard
  readonly acknowledged: { topic: string; offset: number; value: string }[] = []
  readonly inDoubt: string[] = []
  private readonly consumed = new Set<string>()
  private readonly failures: unknown[] = []

  constructor({ seeds }: LocalCluster) {
    this.client = new EastGuard({ seeds, requestTimeoutMs: WAIT_MS })
  }

  async start(): Promise<void> {
    const producer = this.client.producer({ deliveryTimeoutMs: 2 * WAIT_MS })
    const write = async (topic: string): Promise<void> => {
      for (let count = 0; ; count++) {
        const record = { topic, value: `${topic} ${count}` }
        await producer.send(record).then(
          ({ offset }) => this.acknowledged.push({ offset, ...record }),
          (error: unknown) => {
            // The outcome of a send in flight is lost with the end of its partition.
            if ((error as EastGuardError).code !== 'OUT_OF_ORDER_SEQUENCE') throw error
            this.inDoubt.push(topic)
          },
        )
        await pause(300)
      }
    }
    const read = async (topic: string): Promise<void> => {
      for await (const { value } of this.client.consumer({
        topic,
        group: 'g',
        from: 'earliest',
        onUnreadable: () => {},
      }))
        this.consumed.add(String(value))
    }
    for (const topic of TOPICS) {
      await this.client.admin().createTopic(topic, { policy: { partitions: 1, segmentEntries: 8 } })
      write(topic).catch((error: unknown) => this.failures.push(error))
    }
    read('topic-0').catch((error: unknown) => this.failures.push(error))
  }

  async advance(records: number): Promise<void> {
    const before = this.acknowledged.length
    await within(WAIT_MS, 'every topic takes writes and the group reads', () => {
      assert.deepEqual(this.failures, [])
      const added = this.acknowledged.slice(before)
      return (
        added.some(({ value }) => this.consumed.has(value)) &&
        TOPICS.every((name) => added.filter(({ topic }) => topic === name).length >= records)
      )
    })
  }
}

/** Every acknowledged record outside the reported losses is at its offset, on both protocols. */
async function checkRecords(
  cluster: LocalCluster,
  load: Load,
  losses: Report['losses'],
): Promise<void> {
  const kept = load.acknowledged
    .filter(
      ({ topic, offset }) =>
        !losses.some(
          (loss) => loss.topic === topic && loss.offset <= offset && offset < loss.next_offset,
        ),
    )
    .map(({ offset, value }) => `${offset} ${value}`)
  const missing = { native: new Set(kept), kafka: new Set(kept) }
  for (const topic of TOPICS) {
    for await (const { offset, value } of load.client.consumer({
      topic,
      stopAtEnd: true,
      onUnreadable: () => {},
    }))
      missing.native.delete(`${offset} ${String(value)}`)
  }
  assert.deepEqual([...missing.native], [])
  const brokers = cluster.brokers.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`)
  const consumer = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING }).consumer({
    groupId: 'k',
    maxWaitTimeInMs: 100,
  })
  try {
    await consumer.subscribe({ topics: TOPICS, fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message }) =>
        void missing.kafka.delete(`${message.offset} ${String(message.value)}`),
    })
    await within(WAIT_MS, 'a Kafka group reads past the losses', () => missing.kafka.size === 0)
  } finally {
    await consumer.disconnect()
  }
}

async function loseAndRecover(t: TestContext, size: number, restarts: boolean): Promise<Report> {
  const flags = [SMALL_WAL, `--metadata-shards=${restarts ? 256 : 32}`]
  const cluster = await LocalCluster.make({ flags, kafka: true })
  let load: Load | undefined
  t.after(async () => {
    await Promise.allSettled([load?.client.close()])
    await cluster.close()
  })
  const cli = async (line: string): Promise<string> => {
    const words = ['build/bin/eg-cli.js', '--seeds', cluster.seeds.join(), ...line.split(' ')]
    return (await promisify(execFile)(process.execPath, words)).stdout
  }
  while (cluster.brokers.length < size) await cluster.add()
  await cli('describe-cluster --wait 180')
  load = new Load(cluster)
  await load.start()
  await load.advance(20)

  const lost = cluster.brokers.slice(0, (size + 1) / 2)
  const recover = `recover-metadata ${lost.map(({ name }) => name).join(' ')}`
  await assert.rejects(cli(`${recover} --yes`), { stderr: /these brokers are running/ })
  await Promise.all(lost.map((broker) => broker.end('SIGKILL')))
  for (const broker of restarts ? cluster.brokers.slice(lost.length) : []) {
    await broker.end('SIGKILL')
    await broker.start(cluster.brokers)
    await assert.rejects(cli(`${recover} --yes`), { stderr: /--metadata-recovery=on/ })
    await broker.end('SIGTERM')
    flags.push('--metadata-recovery=on')
    await broker.start(cluster.brokers)
    flags.pop()
    await broker.ready()
  }
  await within(WAIT_MS, 'the lost brokers count as dead', () =>
    cli(`${recover} --dry-run`).then(
      () => true,
      () => false,
    ),
  )
  await assert.rejects(cli(recover), { code: 2, stdout: /without a majority/, stderr: /add --yes/ })
  const report = JSON.parse(await cli(`--json ${recover} --yes`)) as Report
  assert.equal(report.recovered, true)
  t.diagnostic(await cli(recover))

  for (const broker of lost) {
    await rm(broker.dataDir, { recursive: true })
    await cluster.start(broker)
  }
  await load.advance(3)
  await cli('describe-cluster --wait 180')
  await assert.rejects(cli('health'), { stdout: /CollectionSuspended/ })
  await cli('export-orphans')
  await cli('resume-collection --yes')
  assert.doesNotMatch(await cli('health'), /CollectionSuspended/)
  // The only survivor of three had every acknowledged record, so its gaps excuse nothing.
  const losses = size === 3 ? [] : report.losses
  for (const name of load.inDoubt)
    assert.ok(
      losses.some(({ topic }) => topic === name),
      name,
    )
  await checkRecords(cluster, load, losses)
  return report
}

test('three of five brokers are lost, recovered and replaced', async (t) => {
  await loseAndRecover(t, 5, false)
})

test('the restarted survivor of three brokers recovers every record', async (t) => {
  const { losses } = await loseAndRecover(t, 3, true)
  assert.deepEqual(
    losses.filter(({ exact, state_lost }) => exact || state_lost),
    [],
  )
})
