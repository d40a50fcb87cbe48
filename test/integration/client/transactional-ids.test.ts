// Who has a transactional id: init(), fencing and expiry.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Producer } from '../../../src/client/api.ts'
import { readText } from '../../support/groups/records.ts'
import { type GroupRig, withGroups } from '../groups/support.ts'

const ID = { transactionalId: 'id' }
const FENCED = { code: 'PRODUCER_FENCED' }
const LONG_MS = 900_000

function write(producer: Producer, value: string): Promise<unknown> {
  return producer.transaction((tx) => tx.send({ topic: 't', value }))
}

async function values(rig: GroupRig): Promise<string> {
  return (await readText(rig.client, 't')).map(({ value }) => value).join()
}

async function withShortestExpiry(rig: GroupRig): Promise<void> {
  await rig.startBroker(undefined, { transactions: { timeoutMsMax: 60_000, idExpiryMs: 60_000 } })
  await rig.create('t', 1)
}

async function untilExpired(rig: GroupRig): Promise<void> {
  while ((await rig.client.admin().listTransactions({ all: true })).length > 0)
    await rig.pause(5000)
}

for (const a of ['has seen it', 'is idle', 'is cut off'])
  test(`a fenced producer that ${a} stays fenced after the id has expired`, () =>
    withGroups(async (rig) => {
      await withShortestExpiry(rig)
      const old = rig.connect(rig.world.process('app')).producer(ID)
      await write(old, 'a')
      if (a === 'is cut off') rig.world.network.cut('app', 'broker')
      const next = rig.client.producer(ID)
      await write(next, 'b')
      await next.close()
      if (a === 'has seen it') await assert.rejects(write(old, 'a'), FENCED)
      await untilExpired(rig)
      rig.world.network.heal('app', 'broker')
      for (const _ of [1, 2, 3]) await assert.rejects(write(old, 'a'), FENCED)
      await write(rig.client.producer(ID), 'c')
      await assert.rejects(write(old, 'a'), FENCED)
      assert.equal(await values(rig), 'a,b,c')
    }, LONG_MS))

for (const meanwhile of ['is idle', 'runs empty transactions'])
  test(`the id of a live producer that ${meanwhile} does not expire`, () =>
    withGroups(async (rig) => {
      await withShortestExpiry(rig)
      const [old, live] = [rig.client.producer(ID), rig.client.producer(ID)]
      await write(old, 'a')
      await write(live, 'b')
      for (let seconds = 0; seconds < 200; seconds++) {
        if (meanwhile === 'is idle') await rig.pause(1000)
        else await live.transaction(() => rig.pause(1000))
      }
      await assert.rejects(write(old, 'a'), FENCED)
      await write(live, 'c')
      assert.equal(await values(rig), 'a,b,c')
      await live.close()
      await untilExpired(rig)
    }, LONG_MS))

test('init() takes the id, and creating a producer does not', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const old = rig.client.producer(ID)
    await Promise.all([old.init(), write(old, 'a'), old.init()])
    const next = rig.client.producer(ID)
    await rig.pause(30_000)
    await write(old, 'b')
    await next.init()
    await assert.rejects(write(old, 'c'), FENCED)
    await assert.rejects(old.init(), FENCED)
    await write(next, 'd')
    assert.equal(await values(rig), 'a,b,d')
    await assert.rejects(rig.client.producer().init(), { message: /needs a producer with a/ })
  }))

for (const lost of ['request', 'response'])
  test(`after a commit whose ${lost} is late, init() and a read tell its outcome`, () =>
    withGroups(async (rig) => {
      await rig.create('t', 1)
      const { network } = rig.world
      const client = rig.connect(rig.world.process('app'))
      const producer = client.producer({ ...ID, deliveryTimeoutMs: 3000 })
      const [from, to] = lost === 'request' ? ['app', 'broker'] : ['broker', 'app']
      const unanswered = producer.transaction(async (tx) => {
        await tx.send({ topic: 't', value: 'a' })
        network.cut(String(from), String(to))
      })
      await assert.rejects(unanswered, { detail: { maybeCommitted: true }, hint: /init\(\)/ })
      network.heal(String(from), String(to))
      await producer.init()
      if ((await values(rig)) === '') await write(producer, 'a')
      await rig.pause(70_000)
      assert.equal(await values(rig), 'a')
    }))
