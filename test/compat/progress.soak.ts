// The progress of `run` during upgrades from 0.3.0 and 0.4.0, and beside those releases' SDKs.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../src/client/api.ts'
import { EastGuard, RetryAfter } from '../../src/index.ts'
import { Deployment, SERVICE } from '../support/deployment.ts'
import { numbers } from '../support/groups/records.ts'
import { LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { within } from '../support/time.ts'
import { buildCommit, load, PREVIOUS_RELEASE, ROLLING_RELEASES, type Sdk } from './checkout.ts'

const PER_STEP = 50

test('a worker runs through an upgrade and then stores its progress, which the released SDK only repeats', async (t) => {
  const release = buildCommit(ROLLING_RELEASES[2].commit)
  const old = await load<Sdk>(release, 'build/src/index.js')
  const program = join(release, 'build/bin/eastguard.js')
  const flags = [SMALL_WAL, '--metadata-shards=8']
  const deployment = new Deployment({
    topics: ['t'],
    managedTopics: ['t'],
    groups: ['current', 'released'],
  })
  const cluster = await LocalCluster.form({ deployment, brokers: 3, flags, program })
  const client = new EastGuard({ ...SERVICE, seeds: cluster.seeds })
  const oldClient = new old.EastGuard({ ...SERVICE, seeds: cluster.seeds })
  t.after(async () => {
    await Promise.allSettled([client.close(), oldClient.close()])
    await cluster.close()
  })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  const producer = client.producer()
  const workers = ['current', 'released'].map((group) => {
    const consumer = client.consumer({ group, topic: 't' })
    const done: number[] = []
    const ended = consumer.run({
      nonBlockingRetries: true,
      eachRecord: ({ offset }) => {
        if (offset === 1) throw new RetryAfter(500)
        done.push(offset)
      },
    })
    return { consumer, done, ended }
  })
  let sent = 0
  const step = async (): Promise<void> => {
    await producer.sendBatch(numbers(PER_STEP).map(() => ({ topic: 't', value: `${sent++}` })))
    await within(30_000, 'each other record is handled once', () =>
      workers.every(({ done }) => done.length === sent - 1),
    )
    for (const { consumer } of workers) await consumer.commit()
  }

  for (const broker of cluster.brokers) {
    await step()
    assert.equal(await broker.end('SIGTERM'), 0)
    broker.program = undefined
    await cluster.start(broker)
    await broker.ready()
    await cluster.until('the cluster settles', 120_000)
  }
  await using operator = cluster.connect()
  await operator.admin().finalizeUpgrade()
  await step()
  await Promise.all(workers.flatMap(({ consumer, ended }) => [consumer.close(), ended]))

  const remaining = async (sdk: Client, group: string): Promise<number[]> => {
    const offsets: number[] = []
    const consumer = sdk.consumer({ group, topic: 't', stopAtEnd: true })
    await consumer.run({ eachRecord: ({ offset }) => offsets.push(offset) })
    return offsets
  }
  assert.deepEqual(await remaining(client, 'current'), [1])
  assert.deepEqual(await remaining(oldClient, 'released'), numbers(sent).slice(1))
  assert.deepEqual(await remaining(client, 'released'), [])
})

test("the current and the previous SDK continue from each other's progress at each step of an upgrade", async (t) => {
  const release = buildCommit(PREVIOUS_RELEASE.commit)
  const old = await load<Sdk>(release, 'build/src/index.js')
  const program = join(release, 'build/bin/eastguard.js')
  const cluster = await LocalCluster.form({
    deployment: new Deployment({ topics: ['t'], managedTopics: ['t'], groups: ['g'] }),
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=8'],
    program,
  })
  const client = new EastGuard({ ...SERVICE, seeds: cluster.seeds })
  const clients = [new old.EastGuard({ ...SERVICE, seeds: cluster.seeds }), client]
  t.after(async () => {
    await Promise.allSettled(clients.map((each) => each.close()))
    await cluster.close()
  })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  const done: number[] = []
  const attempts: number[] = []
  let turns = 0
  const takeTurns = async (): Promise<void> => {
    for (const sdk of clients) {
      await client
        .producer()
        .sendBatch(['late', 'k'].map((key) => ({ topic: 't', key, value: 'v' })))
      turns++
      const consumer = sdk.consumer({ group: 'g', topic: 't', sessionTimeoutMs: 30_000 })
      const ended = consumer.run({
        nonBlockingRetries: true,
        retry: { attempts: Infinity, backoffMs: 3_600_000 },
        concurrency: 2,
        eachRecord: async ({ offset }, { attempt, signal }) => {
          if (offset === 0) {
            attempts.push(attempt)
            throw new Error('down')
          }
          done.push(offset)
          // The close comes during this wait, and only the current SDK has a grace time.
          if (sdk === client) await sleep(1000, undefined, { signal })
        },
      })
      await within(
        30_000,
        'both keys are called',
        () => Math.min(done.length, attempts.length) >= turns,
      )
      await Promise.all([consumer.close(), ended])
      for (const each of clients)
        assert.equal((await each.admin().describeProgress('g')).waitingRecords[0]?.attempts, turns)
      if (sdk === client)
        await client.admin().retryRecord('g', { topic: 't', partition: 0, offset: 0 })
      else assert.equal(await client.admin().retryAllRecords('g'), 1)
    }
  }

  for (const broker of cluster.brokers) {
    await takeTurns()
    assert.equal(await broker.end('SIGTERM'), 0)
    broker.program = undefined
    await cluster.start(broker)
    await broker.ready()
    await cluster.until('the cluster settles', 120_000)
  }
  await using operator = cluster.connect()
  await operator.admin().finalizeUpgrade()
  await takeTurns()
  await takeTurns()
  assert.deepEqual(
    done,
    numbers(turns).map((turn) => 2 * turn + 1),
  )
})
