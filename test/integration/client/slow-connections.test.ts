// Consumers whose requests take as long as they do with TLS, a login and a real network.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Consumer } from '../../../src/client/api.ts'
import { FetchStream } from '../../../src/client/consumer/fetch-stream.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

/** Writes that many batches to partition 0 of `t`. Its other partition stays empty. */
async function fill(cluster: Cluster, batches: number, recordsEach = 1): Promise<void> {
  const policy = { partitions: 2, replicationFactor: cluster.machines.length }
  await cluster.admin.createTopic('t', { policy, ifNotExists: true })
  const producer = cluster.client.producer()
  const record = { topic: 't', partition: 0, value: 'v'.repeat(50) }
  for (let i = 0; i < batches; i++)
    await producer.sendBatch(Array.from({ length: recordsEach }, () => record))
}

function setLatency({ machines, world }: Cluster, ms: number): void {
  for (const { host } of machines) world.network.change('client', host, { latencyMs: [ms, ms] })
}

function nextOffset(cluster: Cluster, consumer: Consumer): Promise<number | string> {
  return Promise.race([
    consumer[Symbol.asyncIterator]()
      .next()
      .then((result) => (result.done === true ? 'ended' : result.value.offset)),
    cluster.sleep(10_000).then(() => 'stalled'),
  ])
}

test('a consumer that uses up its prefetched records while it connects to the next replica reads on', () =>
  simulate(unsecured(3), async (cluster) => {
    await fill(cluster, 200)
    const consumer = cluster.client.consumer({ topic: 't', partitions: [0], prefetchBytes: 4096 })
    assert.equal(await nextOffset(cluster, consumer), 0)
    await cluster.sleep(100)
    cluster.world.network.resetConnections('client')
    setLatency(cluster, 100)
    await cluster.sleep(50)
    for (let offset = 1; offset < 200; offset++)
      assert.equal(await nextOffset(cluster, consumer), offset)
  }))

for (const state of ['quiet', 'paused', 'often reopened']) {
  test(`an outage that ended minutes ago does not fail a seek in a partition that was ${state}`, () =>
    simulate(unsecured(1), async (cluster) => {
      await fill(cluster, 1)
      setLatency(cluster, 5)
      const consumer = cluster.client.consumer({ topic: 't', partitions: [0] })
      assert.equal(await nextOffset(cluster, consumer), 0)
      cluster.world.network.resetConnections('client')
      await cluster.sleep(10)
      if (state === 'paused') consumer.pause()
      for (let seconds = 0; seconds < 200; seconds += 2) {
        await cluster.sleep(2000)
        if (state === 'often reopened') consumer.seek(0, 1)
      }
      consumer.resume()
      consumer.seek(0, 0)
      assert.equal(await nextOffset(cluster, consumer), 0)
    }))
}

test('a partition that is resumed while a paused consumer starts is read', () =>
  simulate(unsecured(1), async (cluster) => {
    await fill(cluster, 1)
    setLatency(cluster, 100)
    const consumer = cluster.client.consumer({ topic: 't' })
    consumer.pause()
    const next = nextOffset(cluster, consumer)
    await cluster.sleep(50)
    consumer.resume([0])
    assert.equal(await next, 0)
  }))

test('a timer that resumes a running consumer does not keep it from reading', () =>
  simulate(unsecured(1), async (cluster) => {
    await fill(cluster, 1)
    setLatency(cluster, 60)
    const consumer = cluster.client.consumer({ topic: 't' })
    const next = nextOffset(cluster, consumer)
    for (let ms = 0; ms <= 10_000; ms += 50) {
      consumer.resume()
      await cluster.sleep(50)
    }
    assert.equal(await next, 0)
  }))

test('a seek to the end finishes a read that waits for records', () =>
  simulate(unsecured(1), async (cluster) => {
    await fill(cluster, 5)
    setLatency(cluster, 100)
    const consumer = cluster.client.consumer({ topic: 't', stopAtEnd: true, prefetchBytes: 1 })
    assert.equal(await nextOffset(cluster, consumer), 0)
    const next = nextOffset(cluster, consumer)
    await cluster.sleep(20)
    consumer.seek(0, 5)
    assert.equal(await next, 'ended')
  }))

test('pausing one partition again and again does not prefetch ever more of another', (t) =>
  simulate(unsecured(1), async (cluster) => {
    await fill(cluster, 100, 10)
    const { mock } = t.mock.method(FetchStream.prototype, 'onPush')
    const consumer = cluster.client.consumer({ topic: 't', prefetchBytes: 4096 })
    for (let offset = 0; offset < 100; offset++) {
      assert.equal(await nextOffset(cluster, consumer), offset)
      if (offset % 2 === 0) consumer.pause([1])
      else consumer.resume([1])
      await cluster.sleep(10)
    }
    const bytes = mock.calls.reduce((sum, call) => sum + call.arguments[0].length, 0)
    // The ten batches that were read, and one beyond the limit.
    assert.ok(bytes < 11 * 800 + 4096, `${bytes} bytes were received`)
  }))
