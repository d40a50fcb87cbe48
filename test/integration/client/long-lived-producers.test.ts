// What a producer meets only under a backlog or after days.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const RECORD = { topic: 't', value: 'v' }

test('one signal aborts 20,000 sends that wait for room in the buffer', () =>
  simulate(unsecured(1), async (cluster) => {
    await cluster.admin.createTopic('t')
    const producer = cluster.client.producer({ bufferBytes: 2 ** 20 })
    await producer.send(RECORD)
    const large = { topic: 't', value: new Uint8Array(600_000) }
    const stored = [producer.send(large), producer.send(large)]
    const controller = new AbortController()
    const waiting = Array.from({ length: 20_000 }, () =>
      producer.send(RECORD, { signal: controller.signal }),
    )
    controller.abort()
    assert.ok((await Promise.allSettled(waiting)).every(({ status }) => status === 'rejected'))
    await Promise.all([...stored, producer.flush()])
  }))

test('a send succeeds on a new leader that has forgotten the idle producer', () =>
  simulate(unsecured(3), async (cluster) => {
    const policy = { partitions: 1, replicationFactor: 3, producerIdExpiryMs: 20_000 }
    await cluster.admin.createTopic('t', { policy })
    await using client = cluster.connect()
    const idle = client.producer({ deliveryTimeoutMs: 15_000 })
    const busy = cluster.client.producer()
    await idle.send(RECORD)
    const [range] = (await cluster.admin.describeTopic('t')).ranges
    await cluster.admin.setBrokerRole(
      range?.segments.at(-1)?.replicas[0] ?? assert.fail(),
      'draining',
    )
    for (let i = 0; i < 7; i++) {
      await cluster.sleep(10_000)
      await busy.send(RECORD)
    }
    assert.equal((await idle.send(RECORD)).offset, 8)
  }))

test('a named producer is not fenced by its predecessor when its own topic is deleted, but by its successor', () =>
  simulate(unsecured(1), async (cluster) => {
    const named = () => cluster.client.producer({ name: 'n' })
    for (const topic of ['t', 'monday']) await cluster.admin.createTopic(topic)
    await named().send(RECORD)
    const producer = named()
    await producer.send({ topic: 'monday', value: 'v' })
    await cluster.admin.deleteTopic('monday')
    await cluster.sleep(100_000)
    await producer.send(RECORD)
    await named().send(RECORD)
    await assert.rejects(producer.send(RECORD), { code: 'PRODUCER_FENCED' })
  }))
