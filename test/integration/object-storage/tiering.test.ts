import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { outcomeOf } from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import { createUploaded } from './damage-support.ts'
import {
  createOffloaded,
  DELETE_DELAY_MS,
  segmentFilesOf,
  TIERED,
  untilOffloaded,
  valuesOf,
  withStore,
  writeRounds,
} from './support.ts'

test('offloaded records are read by offset and by time, also after every broker has restarted [long]', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: TIERED })
    const early = await writeRounds(c, 't', 2, 'a')
    const timestampMs = c.world.clock.wall()
    const late = await writeRounds(c, 't', 2, 'b')
    await untilOffloaded(c, 't', 4)
    await c.until('the files are gone', () => segmentFilesOf(c, 't').length === 0)
    for (const index of [0, 1, 2]) await c.start(index)
    const readBefore = c.store.counts.bytesGot
    assert.deepEqual(await valuesOf(c.client, 't'), [...early, ...late])
    assert.ok(c.store.counts.bytesGot > readBefore)
    const values = await readValues(c.client, 't', { from: { timestampMs } })
    assert.deepEqual(values.sort(), late)
    await c.until('healthy', async () => (await c.admin.describeCluster()).issues.length === 0)
  }))

test('during an outage writes go on and keep their local copies, and old records fail retriably [long]', () =>
  simulate(withStore(), async (c) => {
    const old = await createOffloaded(c, 't', 1, 'a')
    c.store.faults.outage = 'hang'
    const fresh = await writeRounds(c, 't', 3, 'b')
    await assert.rejects(valuesOf(c.client, 't'), { retriable: true })
    const status = await c.admin.describeRemoteStorage('t')
    assert.deepEqual([status.offloadedSegments, status.pendingSegments], [1, 3])
    c.store.faults.outage = 'none'
    await untilOffloaded(c, 't', 4)
    assert.deepEqual(await valuesOf(c.client, 't'), [...old, ...fresh])
  }))

for (const [fault, state] of [
  ['corrupt', 'corrupt'],
  ['delete', 'missing'],
] as const) {
  test(`an object that is ${state} is reported as damage`, () =>
    simulate(withStore(), async (c) => {
      await createOffloaded(c, 't', 1)
      await c.sleep(1000)
      c.store[fault](c.store.keys('segments/').find((key) => key.endsWith('/000000')) ?? '')
      assert.equal(await outcomeOf(valuesOf(c.client, 't')), 'DAMAGED')
      await c.sleep(1000)
      const alerts = await c.admin.listAlerts()
      assert.match(JSON.stringify(alerts), /ObjectDamaged/)
    }))
}

test('an upload that was lost before its local copies go is uploaded again', () =>
  simulate(withStore(), async (c) => {
    const values = await createUploaded(c, 2)
    for (const key of c.store.keys('segments/')) c.store.delete(key)
    await c.admin.alterTopic('t', { localRetentionMs: 0 })
    await untilOffloaded(c, 't', 2)
    await c.sleep(1000)
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test("a deleted topic's objects go after the delay, and an abandoned upload after a longer one [long]", () =>
  simulate(withStore(), async (c) => {
    const { topicId } = await c.admin.createTopic('kept', { policy: { partitions: 1 } })
    const abandoned = `segments/${topicId}/0-1-0123456789abcdef/000000`
    await createOffloaded(c, 't', 2)
    await c.store.connect().put(abandoned, utf8('part'))
    await c.admin.deleteTopic('t')
    await c.sleep(DELETE_DELAY_MS - 100)
    assert.equal(c.store.keys('segments/').length, 5)
    await c.until('deleted', () => c.store.keys('segments/').length === 1)
    await c.sleep(5000)
    assert.deepEqual(c.store.keys('segments/'), [abandoned])
    await c.until('collected', () => c.store.keys('segments/').length === 0)
  }))

const owner = utf8(JSON.stringify({ format: 1, clusterId: 'other', storeId: 'id' }))
const prepare = (c: Cluster): void => void c.store.connect().put('cluster.json', owner)

test("another cluster's prefix is refused and left alone", () =>
  simulate(withStore(), { prepare }, async (c) => {
    await assert.rejects(c.admin.createTopic('t', { policy: TIERED }), /belongs to another cluster/)
    assert.equal(await outcomeOf(c.admin.backup()), 'OBJECT_STORE_MISCONFIGURED')
    assert.deepEqual([c.store.keys(), c.store.peek('cluster.json')], [['cluster.json'], owner])
  }))

test('a segment that retention drops during its upload is not reported as a failure', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: { ...TIERED, replicationFactor: 1 } })
    c.store.faults.latencyMs = [10_000, 10_000]
    await writeRounds(c, 't', 1)
    await c.until('the upload has begun', () => c.store.keys('segments/').length > 0)
    await c.admin.alterTopic('t', { retentionMs: 1000 })
    await c.sleep(30_000)
    assert.equal((await c.admin.describeRemoteStorage('t')).uploadedSegments, 0)
    assert.deepEqual(
      c.logs.filter(({ message }) => message.includes('upload')).map(({ fields }) => fields),
      [],
    )
  }))
