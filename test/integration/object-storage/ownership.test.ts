// A store has one owner, and counts as verified only if the owner's brokers share it.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { ObjectStoreError } from '../../../src/ports/object-store.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { outcomeOf } from '../../support/access.ts'
import { simulate } from '../../support/simulate.ts'
import { createTiered, NO_STORE, withListeners } from './read-support.ts'
import { assertReadable } from './readers.ts'
import {
  createOffloaded,
  OBJECT_STORE,
  TIERED,
  untilOffloaded,
  valuesOf,
  withStore,
  writeRounds,
} from './support.ts'

const OWNER_KEY = 'cluster.json'
const BROKERS = [0, 1, 2]

async function alerts(c: Cluster): Promise<number> {
  const all = await c.admin.listAlerts()
  return all.filter(({ name }) => name === 'ObjectStoreFailing').length
}

async function copyOwner(c: Cluster, from: string, to: string): Promise<void> {
  const bytes = c.storeAt(from).peek(OWNER_KEY) ?? assert.fail()
  await c.storeAt(to).connect().put(OWNER_KEY, bytes)
}

test('a throttled read on a server that ignores conditions does not replace the owner', () =>
  simulate(withStore(), { brokers: 0 }, async (c) => {
    const owner = JSON.stringify({ format: 1, clusterId: 'other', storeId: 'id' })
    c.store.faults.ignoresConditions = true
    const store = c.store.connect()
    await store.put(OWNER_KEY, utf8(owner))
    let reads = 0
    const throttled = new ObjectStoreError('unavailable', 'throttled')
    await c.start(0, {
      openObjectStore: () => ({
        ...store,
        get: (key, range) => (++reads <= 3 ? Promise.reject(throttled) : store.get(key, range)),
      }),
    })
    await c.sleep(20_000)
    assert.equal(fromUtf8(c.store.peek(OWNER_KEY) ?? assert.fail()), owner)
    assert.deepEqual(c.store.keys(), [OWNER_KEY])
    assert.equal(await outcomeOf(c.admin.backup()), 'OBJECT_STORE_MISCONFIGURED')
  }))

test('brokers that race on a server that ignores conditions write one owner', () =>
  simulate(withStore(), { brokers: 0 }, async (c) => {
    Object.assign(c.store.faults, { ignoresConditions: true, latencyMs: [200, 600] })
    const written = new Set<string>()
    c.store.observe((change) => {
      if (change.kind === 'put' && change.key === OWNER_KEY) written.add(fromUtf8(change.bytes))
    })
    await c.startAll(BROKERS.length)
    await c.sleep(30_000)
    assert.equal(written.size, 1)
    await c.admin.backup()
    assert.equal(await alerts(c), 0)
    assert.deepEqual(c.store.keys('claims/'), [])
  }))

for (const isCopied of [false, true]) {
  test(`nothing is uploaded to unshared stores, ${isCopied ? 'with' : 'without'} a copied ${OWNER_KEY}`, () =>
    simulate(withStore(), { brokers: 0 }, async (c) => {
      await c.start(0, withStore({ url: '0' }))
      await c.sleep(3000)
      await c.admin.createTopic('t', { policy: { ...TIERED, replicationFactor: 1 } })
      for (const url of ['1', '2']) {
        if (isCopied) await copyOwner(c, '0', url)
        await c.start(Number(url), withStore({ url }))
      }
      await c.sleep(3000)
      const written = await writeRounds(c, 't', 3)
      await assert.rejects(c.admin.backup(), { code: 'OBJECT_STORE_MISCONFIGURED' })
      await c.until('every broker raises the alert', async () => (await alerts(c)) === 3)
      assert.match(JSON.stringify(c.logs), /does not see what this broker writes/)
      assert.doesNotMatch(JSON.stringify(c.logs), /must read/)
      for (const store of Object.values(c.stores)) assert.deepEqual(store.keys('segments/'), [])
      for (const index of [1, 2]) await c.start(index, withStore({ url: '0' }))
      await untilOffloaded(c, 't', 3)
      await c.until('the alerts clear', async () => (await alerts(c)) === 0)
      assert.deepEqual(await valuesOf(c.client, 't'), written)
    }))
}

test('a broker with a copied owner stops uploads but not reads, and only while it is alive', () =>
  simulate(withStore(), async (c) => {
    const written = await createOffloaded(c, 't', 2)
    await copyOwner(c, 'own', 'copy')
    await c.start(2, withStore({ url: 'copy' }))
    await c.until('every broker raises the alert', async () => (await alerts(c)) === 3)
    assert.deepEqual(await valuesOf(c.client, 't'), written)
    await c.stop(2)
    await c.sleep(20_000)
    await c.admin.backup()
  }))

const OTHERS: Record<string, (c: Cluster) => Promise<void>> = {
  'has the wrong URL': (c) => c.start(2, withStore({ url: 'typo' })),
  'cannot reach the store': (c) =>
    c.start(2, { openObjectStore: () => Object.assign(c.store.connect(), { outage: 'hang' }) }),
}
for (const [what, start] of Object.entries(OTHERS)) {
  test(`one broker that ${what} does not stop the others`, () =>
    simulate(withStore(), async (c) => {
      await start(c)
      await c.start(0)
      await c.sleep(3000)
      await c.admin.listBackups()
    }))
}

test('a segment whose objects keep vanishing is uploaded ever more rarely [long]', () =>
  simulate(withStore(), async (c) => {
    let uploads = 0
    const stop = c.store.observe(({ kind, key }) => {
      if (kind === 'put' && key.endsWith('/index') && c.store.delete(key)) uploads++
    })
    await c.admin.createTopic('t', { policy: TIERED })
    await writeRounds(c, 't', 1)
    await c.sleep(40_000)
    assert.ok(uploads >= 2 && uploads <= 25, `${uploads} uploads`)
    stop()
    await untilOffloaded(c, 't', 1)
  }))

for (const [what, changes] of [
  ['no store', NO_STORE],
  ['another store', { objectStore: { ...OBJECT_STORE, url: 'typo' } }],
] as const) {
  test(`a broker with ${what} serves offloaded records through its peers`, () =>
    simulate(withListeners(3), async (c) => {
      const topic = await createTiered(c, { partitions: 3 })
      await topic.append([0, 1, 2])
      await topic.append([0, 1, 2])
      await topic.offload()
      for (const index of [0, 2]) await c.start(index, { settings: changes })
      await c.sleep(5000)
      await assertReadable(topic)
    }))
}
