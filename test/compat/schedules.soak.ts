// Scheduled delivery on a cluster that is upgraded from the previous release, with TLS and logins.
// Many small clients schedule and cancel while brokers fail, and the previous SDK reads the result.

import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { type Prng, prng } from '../../src/base/prng.ts'
import { type CancelOutcome, EastGuard, headerValue } from '../../src/index.ts'
import { DELIVERED_HEADER } from '../../src/model/schedule/headers.ts'
import { Deployment, SERVICE } from '../support/deployment.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { repeating } from '../support/repeating.ts'
import { seedCount } from '../support/seed-count.ts'
import { pause, within } from '../support/time.ts'
import { buildCommit, PREVIOUS_RELEASE, previousSdk } from './checkout.ts'

const topic = 'orders'
const CLIENTS = 80
const FAULTS = seedCount(24, 6)
const WAIT_MS = 120_000
const QUIET = { debug() {}, info() {}, warn() {}, error() {} }
const TICK = { topic, value: 'tick', cron: '* * * * * *', scheduleId: 'tick' }

interface Scheduled {
  readonly dueMs: number
  readonly acknowledgedAtMs: number
  outcome?: CancelOutcome
}

/** Schedules records, and cancels some of them at about their due time. A failed call fails the test. */
function startService(client: EastGuard, key: string, random: Prng, all: Map<string, Scheduled>) {
  const producer = client.producer()
  return repeating(async (round) => {
    if (round % 10 === 0) await producer.schedule(TICK)
    const scheduleId = `${key} ${round}`
    const dueMs = Date.now() + random.below(1500)
    await producer.schedule({ topic, key, value: scheduleId, deliverAt: dueMs, scheduleId })
    const scheduled: Scheduled = { dueMs, acknowledgedAtMs: Date.now() }
    all.set(scheduleId, scheduled)
    await pause(Math.max(0, dueMs - Date.now() + random.below(100) - 50))
    if (random.float() < 0.5) scheduled.outcome = await producer.cancel(topic, scheduleId)
  })
}

async function restart(cluster: LocalCluster, brokers: readonly LocalBroker[], downMs: number) {
  await Promise.all(brokers.map((broker) => broker.end('SIGKILL')))
  await pause(downMs)
  await Promise.all(brokers.map((broker) => cluster.start(broker)))
  await Promise.all(brokers.map((broker) => broker.ready()))
}

async function injectFault(cluster: LocalCluster, round: number, random: Prng): Promise<void> {
  const broker = cluster.brokers[random.below(3)] as LocalBroker
  if (round % 6 === 5) await restart(cluster, cluster.brokers, 1000)
  else if (round % 3 !== 1) await restart(cluster, [broker], random.below(3000))
  else {
    broker.pause()
    await pause(500 + random.below(5000))
    broker.resume()
  }
  await cluster.until('the cluster has recovered', WAIT_MS)
  await pause(random.below(2000))
}

test('scheduled records arrive once and in order after an upgrade, through faults', async (t) => {
  const seed = randomInt(2 ** 31)
  t.diagnostic(`seed ${seed}`)
  const random = prng(seed)
  const cluster = await LocalCluster.form({
    deployment: new Deployment({ topics: [topic] }),
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=2'],
    program: join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js'),
  })
  t.after(() => cluster.close())
  const connect = (): EastGuard => {
    const client = new EastGuard({ ...SERVICE, seeds: cluster.seeds, log: QUIET })
    t.after(() => client.close({ timeoutMs: 1000 }))
    return client
  }
  await using operator = cluster.connect()
  const admin = operator.admin()
  await admin.createTopic(topic, { policy: { partitions: 8, replicationFactor: 3 } })

  for (const broker of cluster.brokers) {
    const early = connect().producer({ deliveryTimeoutMs: 20_000 })
    await assert.rejects(early.schedule(TICK), { code: 'UNSUPPORTED_VERSION' })
    await broker.end('SIGTERM')
    broker.program = undefined
    await cluster.start(broker)
    await broker.ready()
    await cluster.until('the broker is back', WAIT_MS)
  }
  await within(WAIT_MS, 'level 6', async () => (await admin.describeUpgrade()).featureLevel === 6)

  const all = new Map<string, Scheduled>()
  const stops = Array.from({ length: CLIENTS }, (_, n) =>
    startService(connect(), `service-${n}`, prng(seed + n + 1), all),
  )
  await pause(3000)
  await admin.splitRange(topic, 0)
  for (let round = 0; round < FAULTS; round++) await injectFault(cluster, round, random)
  await Promise.all(stops.map((stop) => stop()))
  assert.equal(await connect().producer().cancel(topic, TICK.scheduleId), 'cancelled')
  await within(WAIT_MS, 'all are delivered', async () => {
    const { waiting, lateMs } = await admin.describeSchedules(topic)
    await pause(500)
    return waiting + lateMs === 0
  })

  const previous = await previousSdk()
  await using reader = new previous.EastGuard({ ...SERVICE, seeds: cluster.seeds })
  const seen = new Set<string>()
  const lastDueMs = new Map<number, number>()
  for await (const record of reader.consumer({ topic, stopAtEnd: true })) {
    const dueMs = Number(headerValue(record, DELIVERED_HEADER.dueMs))
    const id = String(record.value) === TICK.value ? `tick ${dueMs}` : String(record.value)
    assert.ok(!seen.has(id), `${id} was delivered twice`)
    seen.add(id)
    assert.ok(record.timestamp >= dueMs, `${id} was early`)
    const scheduled = all.get(id)
    if (scheduled === undefined || scheduled.acknowledgedAtMs >= dueMs) continue
    assert.equal(dueMs, scheduled.dueMs)
    assert.ok(dueMs >= (lastDueMs.get(record.partition) ?? 0), `${id} is out of order`)
    lastDueMs.set(record.partition, dueMs)
  }
  for (const [id, { outcome }] of all) {
    assert.notEqual(outcome, 'unknown', id)
    assert.equal(seen.has(id), outcome !== 'cancelled', `${id}, whose cancellation was ${outcome}`)
  }
  const outcomes = Array.from(all.values(), ({ outcome }) => outcome ?? 'kept')
  const counts = [...new Set(outcomes)].map(
    (name) => `${outcomes.filter((outcome) => outcome === name).length} ${name}`,
  )
  const ticks = [...seen].filter((id) => id.startsWith('tick')).length
  t.diagnostic(`${counts.join(', ')}, ${ticks} ticks`)
  assert.ok(counts.length === 3 && ticks > FAULTS, 'every case has occurred')
})
