// Searches and confirmed resets by 80 clients, on three broker processes with TLS and logins, while
// brokers are killed and ranges split. The results are checked against the acknowledged writes.
// SEED and ROUNDS choose the run.

import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { prng } from '../../src/base/prng.ts'
import { EastGuard, RetryAfter } from '../../src/index.ts'
import type { ApiSearchLine } from '../../src/model/http-api.ts'
import { ADMIN, CA, Deployment, SERVICE } from '../support/deployment.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { PASSWORD } from '../support/secure-config.ts'
import { within } from '../support/time.ts'
import { buildCommit, PREVIOUS_RELEASE } from './checkout.ts'

const SEED = Number(process.env['SEED'] ?? Date.now() % 1e9)
const ROUNDS = Number(process.env['ROUNDS'] ?? 3)
const [CLIENTS, KEYS, PARTITIONS, RECORDS_PER_ROUND] = [80, 200, 24, 20_000]
const FIRST_MS = Date.UTC(2026, 0, 1)
const SERVICE_NEEDS = { topics: ['orders*'], groups: ['billing'], transactionalIds: ['writer'] }

interface Written {
  readonly key: string
  readonly value: string
  readonly timestamp: number
  readonly partition: number
  readonly offset: number
}

interface Filter {
  readonly key: string
  readonly start: number
  readonly end: number
}

async function bySdk(client: EastGuard, topic: string, filter: Filter): Promise<string[]> {
  const values = []
  for await (const { value } of client.search({ topic, ...filter })) values.push(String(value))
  return values
}

async function overHttp({ httpPort: port }: LocalBroker, filter: Filter): Promise<unknown[]> {
  const path = `/v1/topics/orders/search?${new URLSearchParams(filter as never).toString()}`
  const options = { host: '127.0.0.1', port, path, ca: CA, auth: `service:${PASSWORD}` }
  const response = await new Promise<IncomingMessage>((done, fail) =>
    get(options, done).on('error', fail),
  )
  const lines = (await text(response)).trim().split('\n')
  const parsed = lines.map((line) => JSON.parse(line) as ApiSearchLine)
  assert.deepEqual(
    [parsed.at(-1)?.atEnd, parsed.at(-1)?.unsearched],
    [true, undefined],
    lines.at(-1),
  )
  return parsed.flatMap(({ records }) => records.map(({ value }) => value))
}

async function run(t: TestContext, program: string, hasRoute: boolean): Promise<void> {
  t.diagnostic(`SEED=${SEED}`)
  const random = prng(SEED)
  const deployment = new Deployment(SERVICE_NEEDS)
  const flags = [SMALL_WAL, '--http-api=true']
  const cluster = await LocalCluster.form({ deployment, brokers: 3, flags, program })
  t.after(() => cluster.close())
  const { seeds } = cluster
  await using operator = new EastGuard({ ...ADMIN, seeds })
  const admin = operator.admin()
  const clients = Array.from({ length: CLIENTS }, () => new EastGuard({ ...SERVICE, seeds }))
  t.after(() => Promise.all(clients.map((each) => each.close())))
  const service = clients[0] as EastGuard
  const policy = { partitions: PARTITIONS, segmentBytes: 2 ** 20, retentionMs: -1 }
  await admin.createTopic('orders', { policy })
  let history: Written[] = []
  let count = 0
  const expected = ({ key, start, end }: Filter): string[] =>
    history
      .filter((each) => each.key === key && each.timestamp >= start && each.timestamp < end)
      .sort((a, b) => a.timestamp - b.timestamp || a.partition - b.partition || a.offset - b.offset)
      .map(({ value }) => value)
  const anyFilter = (): Filter => {
    const start = FIRST_MS + random.below(count)
    return { key: `k${random.below(KEYS)}`, start, end: start + 1 + random.below(count) }
  }
  const anyRecord = () => ({
    topic: 'orders',
    partition: random.below(PARTITIONS),
    key: `k${random.below(KEYS)}`,
    value: String(count++),
    timestamp: FIRST_MS + (random.below(50) === 0 ? random.below(count) : count),
  })
  const [producer, writer] = [service.producer(), service.producer({ transactionalId: 'writer' })]

  for (let round = 0; round < ROUNDS; round++) {
    for (let left = RECORDS_PER_ROUND; left > 0; left -= 1000) {
      const records = Array.from({ length: 1000 }, anyRecord)
      const places = await producer.sendBatch(records)
      history.push(...records.map((record, i) => ({ ...record, ...places[i] }) as Written))
    }
    const aborted = writer.transaction(async (tx) => {
      await tx.sendBatch(Array.from({ length: 200 }, anyRecord))
      throw new Error('aborted')
    })
    await assert.rejects(aborted, /aborted/)
    const cut = { timestampMs: FIRST_MS + round * 2000 }
    const previewed = await admin.deleteRecords('orders', cut, { dryRun: true })
    const victim = cluster.brokers[random.below(3)] as LocalBroker
    const survivor = cluster.brokers.find((each) => each !== victim) as LocalBroker
    await admin.deleteRecords('orders', { previewed })
    history = history.filter(
      (each) => each.offset >= (previewed.partitions[each.partition]?.offset ?? 0),
    )
    const { ranges } = await admin.describeTopic('orders')
    const wide = ranges.find(
      (each) => each.state === 'active' && each.endPartition - each.firstPartition > 3,
    )
    const searches = clients.map(async (client, i) => {
      const filter = anyFilter()
      await sleep(random.below(3000))
      const found =
        hasRoute && i % 10 === 0 ? overHttp(survivor, filter) : bySdk(client, 'orders', filter)
      assert.deepEqual(await found, expected(filter), JSON.stringify(filter))
    })
    const faults = async (): Promise<void> => {
      if (wide !== undefined) await admin.splitRange('orders', wide.range)
      await sleep(random.below(2000))
      await victim.end('SIGKILL')
    }
    await Promise.all([...searches, faults()])
    await cluster.start(victim)
    await cluster.whole(120_000)
  }

  await admin.backup()
  await admin.restore({ topic: 'orders', newName: 'orders-restored' })
  const filter = { ...anyFilter(), start: FIRST_MS }
  assert.deepEqual(await bySdk(service, 'orders-restored', filter), expected(filter))

  const stuck = history[0] as Written
  const work = async (fails: boolean, whileRunning: () => Promise<unknown>): Promise<void> => {
    const handled = new Set<string>()
    const consumer = service.consumer({ group: 'billing', topic: 'orders' })
    const running = consumer.run({
      concurrency: 64,
      nonBlockingRetries: true,
      eachRecord({ value }) {
        if (fails && String(value) === stuck.value) throw new RetryAfter(3_600_000)
        handled.add(String(value))
      },
    })
    const blocked = history.filter(
      ({ key, partition }) => fails && key === stuck.key && partition === stuck.partition,
    )
    await within(120_000, 'the records', () => handled.size === history.length - blocked.length)
    await whileRunning()
    await consumer.close()
    await running
  }
  let previewed: Awaited<ReturnType<typeof admin.resetOffsets>> = []
  await work(true, () =>
    within(60_000, 'the waiting record in a preview', async () => {
      previewed = await admin.resetOffsets('billing', 'earliest', { dryRun: true })
      return previewed[stuck.partition]?.restarted === 1
    }),
  )
  await cluster.brokers[random.below(3)]?.end('SIGKILL')
  await admin.resetOffsets('billing', { previewed })
  await work(false, async () => {})
}

test('searches and confirmed changes are right through kills, splits and a restore', (t) =>
  run(t, resolve('build/bin/eastguard.js'), true))

test(`the SDK's are also right on brokers of ${PREVIOUS_RELEASE.version}`, (t) =>
  run(t, join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js'), false))
