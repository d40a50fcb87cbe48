// A store has one owner, and counts as verified only if the owner's brokers share it.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import { type ObjectStore, ObjectStoreError } from '../../../src/ports/object-store.ts'
import { outcomeOf, REQUIRED } from '../../support/access.ts'
import { driven } from '../../support/virtual-time.ts'
import { NO_STORE, OBJECT_STORE, withListeners } from './read-support.ts'
import { assertReadable } from './readers.ts'
import { StoreCluster, TIERED, valuesOf, withStore } from './support.ts'

const OWNER_KEY = 'cluster.json'
const BROKERS = [0, 1, 2]

function inCluster(run: (cluster: StoreCluster) => Promise<void>): Promise<void> {
  const cluster = new StoreCluster()
  cluster.world.clock.after(400_000, () => assert.fail('the test ran out of virtual time'))
  return driven(cluster.world.clock, () => run(cluster))
}

function startWith(c: StoreCluster, index: number, store: ObjectStore): Promise<void> {
  const settings = { objectStore: OBJECT_STORE, retentionCheckMs: 500, defaultReplicationFactor: 3 }
  return c.start(index, REQUIRED, settings, async () => store)
}

async function alerts(c: StoreCluster): Promise<number> {
  const all = await c.admin.admin().listAlerts()
  return all.filter(({ name }) => name === 'ObjectStoreFailing').length
}

async function copyOwner(c: StoreCluster, from: string, to: string): Promise<void> {
  const bytes = c.storeAt(from).peek(OWNER_KEY) ?? assert.fail()
  await c.storeAt(to).connect().put(OWNER_KEY, bytes)
}

test('a throttled read on a server that ignores conditions does not replace the owner', () =>
  inCluster(async (c) => {
    const owner = JSON.stringify({ format: 1, clusterId: 'other', storeId: 'id' })
    c.store.faults.ignoresConditions = true
    const store = c.store.connect()
    await store.put(OWNER_KEY, utf8(owner))
    let reads = 0
    const throttled = new ObjectStoreError('unavailable', 'throttled')
    await startWith(c, 0, {
      ...store,
      get: (key, range) => (++reads <= 3 ? Promise.reject(throttled) : store.get(key, range)),
    })
    await c.pause(20_000)
    assert.equal(fromUtf8(c.store.peek(OWNER_KEY) ?? assert.fail()), owner)
    assert.deepEqual(c.store.keys(), [OWNER_KEY])
    assert.equal(await outcomeOf(c.admin.admin().backup()), 'OBJECT_STORE_MISCONFIGURED')
  }))

test('brokers that race on a server that ignores conditions write one owner', () =>
  inCluster(async (c) => {
    Object.assign(c.store.faults, { ignoresConditions: true, latencyMs: [200, 600] })
    const written = new Set<string>()
    c.store.observe((change) => {
      if (change.kind === 'put' && change.key === OWNER_KEY) written.add(fromUtf8(change.bytes))
    })
    await Promise.all(BROKERS.map((index) => c.startWithStore(index)))
    await c.pause(30_000)
    assert.equal(written.size, 1)
    await c.admin.admin().backup()
    assert.equal(await alerts(c), 0)
    assert.deepEqual(c.store.keys('claims/'), [])
  }))

for (const isCopied of [false, true]) {
  test(`nothing is uploaded to unshared stores, ${isCopied ? 'with' : 'without'} a copied ${OWNER_KEY}`, () =>
    inCluster(async (c) => {
      await c.startWithStore(0, { url: '0' })
      await c.pause(3000)
      const admin = c.admin.admin()
      await admin.createTopic('t', { policy: { ...TIERED, replicationFactor: 1 } })
      for (const url of ['1', '2']) {
        if (isCopied) await copyOwner(c, '0', url)
        await c.startWithStore(Number(url), { url })
      }
      await c.pause(3000)
      const written = await c.write('t', 3)
      await assert.rejects(admin.backup(), { code: 'OBJECT_STORE_MISCONFIGURED' })
      await c.until('every broker raises the alert', async () => (await alerts(c)) === 3)
      assert.match(JSON.stringify(c.logs), /does not see what this broker writes/)
      assert.doesNotMatch(JSON.stringify(c.logs), /must read/)
      for (const store of Object.values(c.stores)) assert.deepEqual(store.keys('segments/'), [])
      for (const index of [1, 2]) await c.startWithStore(index, { url: '0' })
      await c.offloaded('t', 3)
      await c.until('the alerts clear', async () => (await alerts(c)) === 0)
      assert.deepEqual(await valuesOf(c.admin, 't'), written)
    }))
}

test('a broker with a copied owner stops uploads but not reads, and only while it is alive', () =>
  withStore(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    const written = await c.write('t', 2)
    await c.offloaded('t', 2)
    await copyOwner(c, 'own', 'copy')
    await c.startWithStore(2, { url: 'copy' })
    await c.until('every broker raises the alert', async () => (await alerts(c)) === 3)
    assert.deepEqual(await valuesOf(c.admin, 't'), written)
    await c.broker(2).stop()
    await c.pause(20_000)
    await c.admin.admin().backup()
  }))

const OTHERS: Record<string, (c: StoreCluster) => Promise<void>> = {
  'has the wrong URL': (c) => c.startWithStore(2, { url: 'typo' }),
  'cannot reach the store': (c) =>
    startWith(c, 2, Object.assign(c.store.connect(), { outage: 'hang' })),
}
for (const [what, start] of Object.entries(OTHERS)) {
  test(`one broker that ${what} does not stop the others`, () =>
    withStore(async (c) => {
      await start(c)
      await c.startWithStore(0)
      await c.pause(3000)
      await c.admin.admin().listBackups()
    }))
}

test('brokers of an earlier release are not asked for a proof', () =>
  inCluster(async (c) => {
    const earlier = { capabilities: { ...CAPABILITIES, featureLevel: 2 } }
    await Promise.all(BROKERS.map((i) => c.startWithStore(i, {}, i === 2 ? {} : earlier)))
    await c.pause(3000)
    await c.admin.admin().createTopic('t', { policy: TIERED })
    await c.write('t', 1)
    await c.offloaded('t', 1)
    await c.admin.admin().backup()
  }))

test('a segment whose objects keep vanishing is uploaded ever more rarely', () =>
  withStore(async (c) => {
    let uploads = 0
    const stop = c.store.observe(({ kind, key }) => {
      if (kind === 'put' && key.endsWith('/index') && c.store.delete(key)) uploads++
    })
    await c.admin.admin().createTopic('t', { policy: TIERED })
    await c.write('t', 1)
    await c.pause(40_000)
    assert.ok(uploads >= 2 && uploads <= 25, `${uploads} uploads`)
    stop()
    await c.offloaded('t', 1)
  }))

for (const [what, changes] of [
  ['no store', NO_STORE],
  ['another store', { objectStore: { ...OBJECT_STORE, url: 'typo' } }],
] as const) {
  test(`a broker with ${what} serves offloaded records through its peers`, () =>
    withListeners(3, async (c) => {
      await c.create({ partitions: 3 })
      await c.append([0, 1, 2])
      await c.append([0, 1, 2])
      await c.offload()
      for (const index of [0, 2]) await c.startWithListeners(index, changes)
      await c.pause(5000)
      await assertReadable(c)
    }))
}
