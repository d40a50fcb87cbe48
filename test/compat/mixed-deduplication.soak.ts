// Deduplication ids during a rolling upgrade from 0.3.0, which would store a record twice, and from
// 0.4.0, which has no strict mode.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { Deployment, SERVICE } from '../support/deployment.ts'
import { LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { within } from '../support/time.ts'
import { buildCommit, load, ROLLING_RELEASES, type Sdk } from './checkout.ts'

const WINDOW = { deduplicationWindowMs: 600_000 }
const RECORD = { topic: 't', key: 'k', value: 'once', deduplicationId: 'order-1' }

test('ids are refused until all brokers are upgraded, and the released SDK then reads one record', async (t) => {
  const { commit } = ROLLING_RELEASES.find(({ level }) => level === 3) ?? assert.fail()
  const checkout = buildCommit(commit)
  const deployment = new Deployment({ topics: ['t'], managedTopics: ['t', 'new'] })
  const cluster = await LocalCluster.form({
    deployment,
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=8'],
    program: join(checkout, 'build/bin/eastguard.js'),
  })
  t.after(() => cluster.close())
  await using lasting = new EastGuard({ ...SERVICE, seeds: cluster.seeds })
  await lasting.admin().createTopic('t', { policy: { partitions: 1 } })
  const producer = lasting.producer()
  for (const next of cluster.brokers) {
    await assert.rejects(producer.send(RECORD), { code: 'DEDUPLICATION_DISABLED' })
    for (const { address } of cluster.brokers) {
      await using client = new EastGuard({ ...SERVICE, seeds: [address] })
      const refusal = { code: /^(UNSUPPORTED_VERSION|INVALID_POLICY)$/ }
      await assert.rejects(client.admin().alterTopic('t', WINDOW), refusal)
      await assert.rejects(client.admin().createTopic('new', { policy: WINDOW }), refusal)
    }
    assert.equal(await next.end('SIGTERM'), 0)
    next.program = undefined
    await cluster.start(next)
    await next.ready()
    await cluster.until('the cluster settles', 120_000)
  }
  await within(60_000, 'the window is accepted', () => lasting.admin().alterTopic('t', WINDOW))
  for (const each of [producer, lasting.producer()])
    assert.equal((await each.send(RECORD)).offset, 0)

  const released = await load<Sdk>(checkout, 'build/src/index.js')
  await using reader = new released.EastGuard({ ...SERVICE, seeds: cluster.seeds })
  const values: string[] = []
  for await (const { value } of reader.consumer({ topic: 't', stopAtEnd: true }))
    values.push(String(value))
  assert.deepEqual(values, ['once'])
})

test('ids of 0.4.0 are found during the upgrade, in the strict mode after it, and after a fail-over', async (t) => {
  const { commit } = ROLLING_RELEASES.find(({ level }) => level === 4) ?? assert.fail()
  const cluster = await LocalCluster.form({
    deployment: new Deployment({ topics: ['t'], managedTopics: ['t'] }),
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=8'],
    program: join(buildCommit(commit), 'build/bin/eastguard.js'),
  })
  t.after(() => cluster.close())
  await using client = new EastGuard({ ...SERVICE, seeds: cluster.seeds })
  await client.admin().createTopic('t', { policy: { partitions: 1, ...WINDOW } })
  const producer = client.producer()
  const makeStrict = () => client.admin().alterTopic('t', { deduplicationMode: 'strict' })
  const sent: (typeof RECORD)[] = []
  const repeatAndAdd = async (deduplicationId: string, key: string = 'k'): Promise<void> => {
    sent.push({ ...RECORD, key, deduplicationId })
    assert.deepEqual(
      (await producer.sendBatch(sent)).map(({ offset }) => offset),
      [...sent.keys()],
    )
  }
  for (const next of cluster.brokers) {
    await repeatAndAdd(`old-${sent.length}`)
    await assert.rejects(makeStrict(), { code: /^(UNSUPPORTED_VERSION|INVALID_POLICY)$/ })
    assert.equal(await next.end('SIGTERM'), 0)
    next.program = undefined
    await cluster.start(next)
    await next.ready()
    await cluster.until('the cluster settles', 120_000)
  }
  await within(60_000, 'the mode is accepted', makeStrict)
  for (const next of cluster.brokers) {
    await next.end('SIGKILL')
    await cluster.start(next)
    await next.ready()
    await cluster.until('the cluster settles', 120_000)
    await repeatAndAdd('shared', `key-${sent.length}`)
    await assert.rejects(producer.send({ ...RECORD, ...sent.at(-1), value: 'other' }), {
      code: 'DEDUPLICATION_CONFLICT',
    })
  }
})
