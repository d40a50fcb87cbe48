import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { setDiskFull, WITH_RESERVE } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER, values } from '../groups/support.ts'
import {
  OBJECT_STORE,
  segmentFilesOf,
  TIERED,
  untilOffloaded,
  withStore,
} from '../object-storage/support.ts'

const policy = { partitions: 1, deduplicationWindowMs: 3_600_000 }

async function isDuplicate(c: Cluster, id: string): Promise<boolean> {
  await using client = c.connect()
  const place = await client.producer().send({ topic: 't', value: id, deduplicationId: id })
  return place.duplicate === true
}

test('a restored topic has its records and its window, but only the ids sent since', () =>
  simulate(ONE_BROKER, { settings: { objectStore: OBJECT_STORE } }, async (c) => {
    await c.admin.createTopic('t', { policy })
    await isDuplicate(c, 'a')
    await c.admin.backup()
    await c.admin.deleteTopic('t')
    await c.admin.restore({ topics: ['t'] })
    assert.equal(await isDuplicate(c, 'a'), false)
    await crashBroker(c)
    assert.equal(await isDuplicate(c, 'a'), true)
    assert.deepEqual(await values(c, 't'), ['a', 'a'])
  }))

test('a broker with a full disk answers duplicates, and does not remember the ids that it refuses', () =>
  simulate({ brokers: 1, settings: WITH_RESERVE }, async (c) => {
    await c.admin.createTopic('t', { policy })
    await isDuplicate(c, 'a')
    setDiskFull(c, brokerHost(0), true)
    await c.sleep(15_000)
    assert.equal(await isDuplicate(c, 'a'), true)
    await assert.rejects(isDuplicate(c, 'b'), /full/)
    setDiskFull(c, brokerHost(0), false)
    assert.equal(await isDuplicate(c, 'b'), false)
    assert.deepEqual(await values(c, 't'), ['a', 'b'])
  }))

test('the ids of offloaded records outlast a fail-over and a restart, without the object store [long]', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: { ...TIERED, ...policy } })
    const send = async (ids: string): Promise<string> => {
      await using producer = c.client.producer()
      const places = await producer.sendBatch(
        ids.split(' ').map((id) => ({ topic: 't', value: id, deduplicationId: id })),
      )
      return places.map(({ offset, duplicate }) => `${offset}${duplicate ? 'd' : 'n'}`).join(' ')
    }
    for (const [at, id] of ['a', 'b'].entries()) {
      await send(id)
      await untilOffloaded(c, 't', at + 1)
    }
    await c.until('the files are gone', () => segmentFilesOf(c, 't').length === 0)
    c.store.faults.outage = 'hang'
    const { ranges } = await c.admin.describeTopic('t')
    c.kill(c.indexOf(ranges[0]?.segments.at(-1)?.replicas[0]))
    assert.equal(await send('b c a'), '1d 2n 0d')
    for (const broker of [0, 1, 2]) c.kill(broker)
    await c.startAll()
    assert.equal(await send('a b c d'), '0d 1d 2d 3n')
    c.store.faults.outage = 'none'
    assert.deepEqual(await values(c, 't'), ['a', 'b', 'c', 'd'])
  }))
