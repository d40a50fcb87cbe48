// Splits, merges and moves by the work that requests cause, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { numbers } from '../../../support/groups/records.ts'
import {
  assertHandedOver,
  assertNoChanges,
  NO_RELIEF,
  SATURATING,
  SPLIT,
  topicsOfOneLeader,
  untilRelieved,
  withLoad,
} from './work-support.ts'

test('single-record requests that saturate a leader split its range, which merges only after they end [long]', () =>
  withLoad({}, async (load, { sleep, logs }) => {
    await load.create('t', { mergeWindowMs: 5000 })
    load.produce({ topic: 't', rate: SATURATING })
    await untilRelieved(load)
    assert.equal(new Set(await load.leaders('t')).size, 2)
    const { leaderLoadPercent, topic } = logs.find(({ message }) => message === SPLIT)?.fields ?? {}
    assert.ok(topic === 't' && Number(leaderLoadPercent) > 85)
    await assertNoChanges(load, 30_000)
    await load.stop()
    load.produce({ topic: 't', rate: 5 })
    await sleep(25_000)
    assert.equal((await load.active('t')).length, 1)
  }))

test('a range that takes half an event loop does not merge, although its neighbour has room [long]', () =>
  withLoad({}, async (load, { admin, sleep }) => {
    await load.create('t', { mergeWindowMs: 10_000 })
    load.produce({ topic: 't', rate: 0.55 * SATURATING, partitionsOf: () => [9] })
    await admin.splitRange('t', 0)
    await sleep(25_000)
    assert.equal((await load.active('t')).length, 2)
  }))

test('the ranges of several topics merge onto one broker only until that is busy [long]', () =>
  withLoad(
    { settings: { metadataShards: 1, autoBalance: false } },
    async (load, { admin, sleep }) => {
      const topics = (await topicsOfOneLeader(load, 12)).slice(0, 4)
      const [leader = 0] = await load.leaders(topics[0] ?? '')
      load.background.set(leader, 0.5)
      for (const topic of topics) {
        await admin.splitRange(topic, 0)
        load.produce({ topic, rate: 0.1 * SATURATING, partitionsOf: () => [9] })
      }
      await sleep(15_000)
      await Promise.all(topics.map((topic) => admin.alterTopic(topic, { mergeWindowMs: 5000 })))
      await sleep(20_000)
      // The leader measures about 48 %, and each of the four ranges 5 %.
      assert.equal(load.count('merged two ranges'), 2, `the loads are ${load.loads.join()}`)
    },
  ))

for (const isBusy of [true, false]) {
  test(`the balancer gives a new broker ${isBusy ? 'that is busy no ' : ''}leaders with work [long]`, () =>
    withLoad({}, async (load, cluster) => {
      const topics = numbers(6).map((n) => `t${n}`)
      for (const topic of topics) {
        await load.create(topic)
        load.produce({ topic, rate: 4 })
      }
      load.background.set(3, isBusy ? 0.7 : 0)
      await cluster.start(3)
      await cluster.sleep(30_000)
      const leaders = await Promise.all(topics.map((topic) => load.leaders(topic)))
      assert.equal(leaders.flat().includes(3), !isBusy)
    }))
}

test('a range is not split for consumers that get all its partitions in each fetch [long]', () =>
  withLoad({}, async (load, { sleep }) => {
    await load.create('t')
    load.produce({ topic: 't', rate: 10, clients: 1, partitionsOf: () => numbers(10) })
    load.consume('t', 36, 100)
    await sleep(50_000)
    assert.deepEqual([load.changes, load.count(NO_RELIEF)], [0, 1])
  }))

test('a broker that leads all the busy ones of 40 topics hands some over for good [long]', () =>
  withLoad({}, (load) => assertHandedOver(load, 40)))
