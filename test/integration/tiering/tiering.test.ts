import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { outcomeOf } from '../../support/access.ts'
import { DELETE_DELAY_MS, StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

test('offloaded records are read by offset and by time, also after every broker has restarted', () =>
  withStore(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    const early = await c.write('t', 2, 'a')
    const timestampMs = c.world.clock.wall()
    const late = await c.write('t', 2, 'b')
    await c.offloaded('t', 4)
    await c.until('the files are gone', () => c.segmentFiles('t').length === 0)
    for (const index of [0, 1, 2]) await c.startWithStore(index)
    const readBefore = c.store.counts.bytesGot
    assert.deepEqual(await valuesOf(c.admin, 't'), [...early, ...late])
    assert.ok(c.store.counts.bytesGot > readBefore)
    const values: string[] = []
    for await (const { value } of c.admin.consumer({
      topic: 't',
      from: { timestampMs },
      stopAtEnd: true,
    }))
      values.push(Buffer.from(value ?? []).toString())
    assert.deepEqual(values.sort(), late)
    await c.until(
      'healthy',
      async () => (await c.admin.admin().describeCluster()).issues.length === 0,
    )
  }))

test('during an outage writes go on and keep their local copies, and old records fail retriably', () =>
  withStore(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    const old = await c.write('t', 1, 'a')
    await c.offloaded('t', 1)
    c.store.faults.outage = 'hang'
    const fresh = await c.write('t', 3, 'b')
    await assert.rejects(valuesOf(c.admin, 't'), { retriable: true })
    const status = await c.admin.admin().describeRemoteStorage('t')
    assert.deepEqual([status.offloadedSegments, status.pendingSegments], [1, 3])
    c.store.faults.outage = 'none'
    await c.offloaded('t', 4)
    assert.deepEqual(await valuesOf(c.admin, 't'), [...old, ...fresh])
  }))

for (const [fault, state] of [
  ['corrupt', 'corrupt'],
  ['delete', 'missing'],
] as const) {
  test(`an object that is ${state} is reported as damage`, () =>
    withStore(async (c) => {
      await c.admin.admin().createTopic('t', { policy: TIERED })
      await c.write('t', 1)
      await c.offloaded('t', 1)
      await c.pause(1000)
      c.store[fault](c.store.keys('segments/').find((key) => key.endsWith('/000000')) ?? '')
      assert.equal(await outcomeOf(valuesOf(c.admin, 't')), 'DAMAGED')
      await c.pause(1000)
      const alerts = await c.admin.admin().listAlerts()
      assert.match(JSON.stringify(alerts), /ObjectDamaged/)
    }))
}

test('an upload that was lost before its local copies go is uploaded again', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { ...TIERED, localRetentionMs: -1 } })
    const values = await c.write('t', 2)
    await c.until(
      'uploaded',
      async () => (await admin.describeRemoteStorage('t')).uploadedSegments === 2,
    )
    for (const key of c.store.keys('segments/')) c.store.delete(key)
    await admin.alterTopic('t', { localRetentionMs: 0 })
    await c.offloaded('t', 2)
    await c.pause(1000)
    assert.deepEqual(await valuesOf(c.admin, 't'), values)
  }))

test("a deleted topic's objects go after the delay, and an abandoned upload after a longer one", () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    const { topicId } = await admin.createTopic('kept', { policy: { partitions: 1 } })
    const abandoned = `segments/${topicId}/0-1-0123456789abcdef/000000`
    await admin.createTopic('t', { policy: TIERED })
    await c.write('t', 2)
    await c.offloaded('t', 2)
    await c.store.connect().put(abandoned, utf8('part'))
    await admin.deleteTopic('t')
    await c.pause(DELETE_DELAY_MS - 100)
    assert.equal(c.store.keys('segments/').length, 5)
    await c.until('deleted', () => c.store.keys('segments/').length === 1)
    await c.pause(5000)
    assert.deepEqual(c.store.keys('segments/'), [abandoned])
    await c.until('collected', () => c.store.keys('segments/').length === 0)
  }))

test("another cluster's prefix is refused and left alone", async () => {
  const cluster = new StoreCluster()
  const owner = utf8(JSON.stringify({ format: 1, clusterId: 'other', storeId: 'id' }))
  void cluster.store.connect().put('cluster.json', owner)
  const run = async (c: StoreCluster): Promise<void> => {
    const admin = c.admin.admin()
    await assert.rejects(admin.createTopic('t', { policy: TIERED }), /belongs to another cluster/)
    assert.equal(await outcomeOf(admin.backup()), 'OBJECT_STORE_MISCONFIGURED')
    assert.deepEqual([c.store.keys(), c.store.peek('cluster.json')], [['cluster.json'], owner])
  }
  await withStore(run, {}, cluster)
})

test('a segment that retention drops during its upload is not reported as a failure', () =>
  withStore(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { ...TIERED, replicationFactor: 1 } })
    c.store.faults.latencyMs = [10_000, 10_000]
    await c.write('t', 1)
    await c.until('the upload has begun', () => c.store.keys('segments/').length > 0)
    await admin.alterTopic('t', { retentionMs: 1000 })
    await c.pause(30_000)
    assert.equal((await admin.describeRemoteStorage('t')).uploadedSegments, 0)
    assert.deepEqual(
      c.logs.filter(({ message }) => message.includes('upload')).map(({ fields }) => fields),
      [],
    )
  }))
