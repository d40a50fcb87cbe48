// The read delay during a rolling upgrade, with the previous release's SDK.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { metricsOf } from '../support/broker-process.ts'
import { CA, Deployment, SERVICE } from '../support/deployment.ts'
import { numbers } from '../support/groups/records.ts'
import { LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { repeating } from '../support/repeating.ts'
import { pause, within } from '../support/time.ts'
import { buildCommit, load, PREVIOUS_RELEASE, type Sdk } from './checkout.ts'

const TOPICS = numbers(12).map((n) => `t${n}`)
const SATURATED_LOOP =
  '--import=data:text/javascript,performance.eventLoopUtilization=()=>({active:performance.now(),idle:0,utilization:1})'

test('a group of the released SDK gets each record once while the upgraded brokers delay it', async (t) => {
  const checkout = buildCommit(PREVIOUS_RELEASE.commit)
  const cluster = await LocalCluster.form({
    deployment: new Deployment({ topics: ['t*'], managedTopics: ['t*'], groups: ['g'] }),
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=8'],
    nodeFlags: [SATURATED_LOOP],
    program: join(checkout, 'build/bin/eastguard.js'),
  })
  t.after(() => cluster.close())
  const released = await load<Sdk>(checkout, 'build/src/index.js')
  await using client = new released.EastGuard({ ...SERVICE, seeds: cluster.seeds })
  for (const topic of TOPICS) await client.admin().createTopic(topic, { policy: { partitions: 1 } })
  const read = new Map(TOPICS.map((topic) => [topic, [] as number[]]))
  const consumer = client.consumer({ group: 'g', topics: TOPICS, from: 'earliest' })
  const reading = (async () => {
    for await (const { topic, value } of consumer) read.get(topic)?.push(Number(String(value)))
  })()
  const untilRead = (count: number) =>
    within(60_000, `${count} rounds are read`, () =>
      [...read.values()].every(({ length }) => length >= count),
    )
  const producer = client.producer()
  let rounds = 0
  const stop = repeating(async () => {
    await producer.sendBatch(TOPICS.map((topic) => ({ topic, value: `${rounds}` })))
    rounds++
    await pause(50)
  })
  for (const next of cluster.brokers) {
    assert.equal(await next.end('SIGTERM'), 0)
    next.program = undefined
    await cluster.start(next)
    await next.ready()
    await cluster.until('the cluster settles', 120_000)
    await within(120_000, `${next.name} leads a range and delays its readers`, async () =>
      /^eastguard_read_delay_seconds 0\.25$/m.test(
        await metricsOf(next.place.host, next.httpPort, CA),
      ),
    )
    await untilRead(rounds + 50)
  }
  await stop()
  await untilRead(rounds)
  await consumer.close()
  await reading
  for (const values of read.values()) assert.deepEqual(values, numbers(rounds))
})
