// More cases of work.test.ts. Each simulates tens of thousands of requests.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { Resizer } from '../../../../src/broker/coordinator/resize/resizer.ts'
import { numbers } from '../../../support/groups/records.ts'
import {
  assertHandedOver,
  assertNoChanges,
  NO_RELIEF,
  SATURATING,
  SPLIT,
  untilRelieved,
  withLoad,
} from './work-support.ts'

test('an SDK producer that sends one record at a time is spread too, and an open transaction commits', () =>
  withLoad({}, async (load, cluster) => {
    await load.create('t', { cleanupPolicy: 'compact', retentionMs: 3_600_000 })
    const transactional = cluster.client.producer({
      transactionalId: 'x',
      transactionTimeoutMs: 300_000,
    })
    load.repeat(SATURATING, 18, () => {
      const producer = cluster.connect().producer({ lingerMs: 0 })
      return async (n) => {
        const value = `${cluster.now}/${n}`
        const { partition, offset } = await producer.send({ topic: 't', key: value, value })
        load.onAcknowledged('t', partition, offset, value)
      }
    })
    await transactional.transaction(async (transaction) => {
      const write = async (value: string): Promise<void> => {
        for (const partition of [0, 9]) {
          const { offset } = await transaction.send({ topic: 't', partition, key: value, value })
          load.onAcknowledged('t', partition, offset, value)
        }
      }
      await write('before')
      await untilRelieved(load)
      await write('after')
    })
    assert.equal(new Set(await load.leaders('t')).size, 2)
  }))

test('consumers that are woken for single records split a range with few writes', () =>
  withLoad({}, async (load) => {
    await load.create('t', { mergeWindowMs: 5000 })
    load.produce({ topic: 't', rate: 10, clients: 1 })
    load.consume('t', 36, 100)
    await untilRelieved(load)
    assert.equal(load.count(SPLIT), 1)
    await assertNoChanges(load, 30_000)
  }))

test('a range is not split for producers that batch over all its partitions', () =>
  withLoad({}, async (load, { sleep }) => {
    await load.create('t', { partitions: 3 })
    load.produce({ topic: 't', rate: SATURATING, partitionsOf: () => [0, 1, 2] })
    await sleep(60_000)
    assert.deepEqual([load.changes, load.count(NO_RELIEF)], [0, 1])
  }))

test('the light side of a range moves away from a hot partition', () =>
  withLoad({}, async (load) => {
    await load.create('t')
    const [leader] = await load.leaders('t')
    for (const broker of numbers(3)) if (broker !== leader) load.background.set(broker, 0.3)
    load.produce({ topic: 't', rate: SATURATING, partitionsOf: (n) => [n % 5 < 2 ? n % 5 : 9] })
    await untilRelieved(load)
    const [left, right] = await load.leaders('t')
    assert.ok(left !== leader && right === leader)
  }))

test('nothing changes while no other broker has room, and the split goes to the first that has', () =>
  withLoad({}, async (load, { sleep }) => {
    await load.create('t')
    const [leader] = await load.leaders('t')
    const [other = 0, full = 0] = numbers(3).filter((broker) => broker !== leader)
    load.background.set(other, 0.8).set(full, 0.8)
    load.produce({ topic: 't', rate: SATURATING })
    await assertNoChanges(load, 50_000)
    load.background.delete(other)
    await sleep(45_000)
    assert.deepEqual(new Set(await load.leaders('t')), new Set([leader, other]))
  }))

test('nothing changes for a leader with spare capacity, for a burst, or for a load that requests do not cause', () =>
  withLoad({}, async (load, { sleep }) => {
    await load.create('t')
    load.produce({ topic: 't', rate: 0.7 * SATURATING })
    await sleep(50_000)
    load.produce({ topic: 't', rate: 0.4 * SATURATING })
    await sleep(20_000)
    await load.stop()
    load.produce({ topic: 't', rate: 10 })
    await sleep(20_000)
    load.background.set((await load.leaders('t'))[0] ?? 0, 0.9)
    await sleep(120_000)
    assert.equal(load.changes, 0)
  }))

test('a former leader does not split again for the requests that it forwards', () =>
  withLoad({}, async (load, { sleep }) => {
    await load.create('t')
    load.produce({ topic: 't', rate: SATURATING, metadataAgeMs: 100_000 })
    await sleep(95_000)
    assert.ok(Math.max(...load.loads) > 0.85)
    assert.equal(load.changes, 1)
    await untilRelieved(load, 30_000)
  }))

test('two saturated brokers do not both fill the room of a third', () =>
  withLoad({}, async (load, { sleep }) => {
    const topics = ['a', 'b']
    for (const topic of topics) await load.create(topic)
    const busy = [...(await load.leaders('a')), ...(await load.leaders('b'))]
    const [idle = 0, ...more] = numbers(3).filter((broker) => !busy.includes(broker))
    assert.deepEqual(more, [])
    for (const topic of topics) load.produce({ topic, rate: 0.9 * SATURATING })
    let highest = 0
    for (let s = 0; s < 85; s++) {
      await sleep(1000)
      highest = Math.max(highest, load.loads[idle] ?? 0)
    }
    assert.ok(highest < 0.75 && Math.max(...load.loads) < 0.75, `${highest}, ${load.loads.join()}`)
  }))

test('a new coordinator keeps the ranges of a split by work apart', () =>
  withLoad({ brokers: 4 }, async (load, cluster) => {
    // Longer than the lull in which the clients wait for the crashed broker.
    await load.create('t', { mergeWindowMs: 25_000 })
    load.produce({ topic: 't', rate: SATURATING })
    await untilRelieved(load)
    cluster.kill(cluster.logs.find(({ message }) => message === SPLIT)?.broker ?? assert.fail())
    await cluster.sleep(45_000)
    assert.equal(load.count('merged two ranges'), 0)
  }))

test('a broker that leads all the busy ones of 400 topics hands some over for good', () =>
  withLoad({}, (load) => assertHandedOver(load, 400)))

for (const victim of ['leader', 'receiver'] as const) {
  test(`a leader is relieved although the ${victim} crashes during the split`, () =>
    withLoad({ brokers: 4 }, async (load, cluster) => {
      await load.create('t')
      const [leader = 0] = await load.leaders('t')
      load.produce({ topic: 't', rate: SATURATING })
      const planned = () => cluster.logs.findLast(({ message }) => message === SPLIT)
      await cluster.sleep(35_000)
      for (let ms = 0; ms < 30_000 && planned() === undefined; ms++) await cluster.sleep(1)
      const receiver = cluster.indexOf(String(planned()?.fields?.['to']))
      cluster.kill(victim === 'leader' ? leader : receiver)
      await cluster.sleep(15_000)
      const survivors = cluster.machines.filter(({ ready }) => ready)
      const isRelieved = async (): Promise<boolean> =>
        (await load.active('t')).length > 1 &&
        survivors.every(
          ({ metrics }) => (metrics.readGauge('eastguard_event_loop_utilization') ?? 1) < 0.75,
        )
      for (let s = 0; s < 105 && !(await isRelieved()); s++) await cluster.sleep(1000)
      assert.ok(await isRelieved(), `the loads are ${load.loads.join()}`)
    }))
}

test('a merge that was aborted is tried again before another merge window has passed', (t) =>
  withLoad({ settings: { metadataShards: 1, autoBalance: false } }, async (load, cluster) => {
    await load.create('t')
    await cluster.admin.splitRange('t', 0)
    const [left = 0, right = 0] = await load.leaders('t')
    assert.notEqual(left, right)
    // The left leader has room for the right range's 5 % of an event loop, but not for twice that.
    load.background.set(left, 0.52)
    load.produce({ topic: 't', rate: 0.1 * SATURATING, partitionsOf: () => [9] })
    await cluster.sleep(30_000)
    t.mock.method(Resizer.prototype, 'run').mock.mockImplementationOnce(async () => {
      await cluster.sleep(1500)
      throw new EastGuardError('NOT_ENOUGH_REPLICAS', 'staging timed out')
    })
    await cluster.admin.alterTopic('t', { mergeWindowMs: 25_000 })
    await cluster.until(() => load.count('postponed a range merge') === 1)
    await cluster.sleep(10_000)
    assert.equal(load.count('merged two ranges'), 1)
  }))
