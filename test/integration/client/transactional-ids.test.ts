// Who has a transactional id: init(), fencing and expiry.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Producer } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { joinedValues } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, createFilled, ONE_BROKER, withTopic } from '../groups/support.ts'

const ID = { transactionalId: 'id' }
const FENCED = { code: 'PRODUCER_FENCED' }
const LONG_MS = 900_000

function write(producer: Producer, value: string): Promise<unknown> {
  return producer.transaction((tx) => tx.send({ topic: 't', value }))
}

async function withShortestExpiry(c: Cluster): Promise<void> {
  await crashBroker(c, { settings: { transactions: { timeoutMsMax: 60_000, idExpiryMs: 60_000 } } })
  await createFilled(c, 't', 1)
}

async function untilExpired(c: Cluster): Promise<void> {
  await c.until(async () => (await c.admin.listTransactions({ all: true })).length === 0, 300_000)
}

for (const a of ['has seen it', 'is idle', 'is cut off'])
  test(`a fenced producer that ${a} stays fenced after the id has expired [long]`, () =>
    simulate(ONE_BROKER, { deadlineMs: LONG_MS }, async (c) => {
      await withShortestExpiry(c)
      const old = c.connect({}, c.clientPorts('app')).producer(ID)
      await write(old, 'a')
      if (a === 'is cut off') c.world.network.cut('app', 'broker')
      const next = c.client.producer(ID)
      await write(next, 'b')
      await next.close()
      if (a === 'has seen it') await assert.rejects(write(old, 'a'), FENCED)
      await untilExpired(c)
      c.world.network.heal('app', 'broker')
      for (const _ of [1, 2, 3]) await assert.rejects(write(old, 'a'), FENCED)
      await write(c.client.producer(ID), 'c')
      await assert.rejects(write(old, 'a'), FENCED)
      assert.equal(await joinedValues(c), 'a,b,c')
    }))

for (const meanwhile of ['is idle', 'runs empty transactions'])
  test(`the id of a live producer that ${meanwhile} does not expire [long]`, () =>
    simulate(ONE_BROKER, { deadlineMs: LONG_MS }, async (c) => {
      await withShortestExpiry(c)
      const [old, live] = [c.client.producer(ID), c.client.producer(ID)]
      await write(old, 'a')
      await write(live, 'b')
      for (let seconds = 0; seconds < 200; seconds++) {
        if (meanwhile === 'is idle') await c.sleep(1000)
        else await live.transaction(() => c.sleep(1000))
      }
      await assert.rejects(write(old, 'a'), FENCED)
      await write(live, 'c')
      assert.equal(await joinedValues(c), 'a,b,c')
      await live.close()
      await untilExpired(c)
    }))

test('init() takes the id, and creating a producer does not', () =>
  withTopic({}, async (c) => {
    const old = c.client.producer(ID)
    await Promise.all([old.init(), write(old, 'a'), old.init()])
    const next = c.client.producer(ID)
    await c.sleep(30_000)
    await write(old, 'b')
    await next.init()
    await assert.rejects(write(old, 'c'), FENCED)
    await assert.rejects(old.init(), FENCED)
    await write(next, 'd')
    assert.equal(await joinedValues(c), 'a,b,d')
    await assert.rejects(c.client.producer().init(), { message: /needs a producer with a/ })
  }))

for (const lost of ['request', 'response'])
  test(`after a commit whose ${lost} is late, init() and a read tell its outcome`, () =>
    withTopic({}, async (c) => {
      const { network } = c.world
      const client = c.connect({}, c.clientPorts('app'))
      const producer = client.producer({ ...ID, deliveryTimeoutMs: 3000 })
      const [from, to] = lost === 'request' ? ['app', 'broker'] : ['broker', 'app']
      const unanswered = producer.transaction(async (tx) => {
        await tx.send({ topic: 't', value: 'a' })
        network.cut(String(from), String(to))
      })
      await assert.rejects(unanswered, { detail: { maybeCommitted: true }, hint: /init\(\)/ })
      network.heal(String(from), String(to))
      await producer.init()
      if ((await joinedValues(c)) === '') await write(producer, 'a')
      await c.sleep(70_000)
      assert.equal(await joinedValues(c), 'a')
    }))
