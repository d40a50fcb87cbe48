// Descriptions of tiered topics that cannot be read, or that no broker writes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import {
  createUploaded,
  isAlerting,
  SCRUBBED,
  type StoreTap,
  simulateDamage,
} from './damage-support.ts'
import { NO_STORE } from './read-support.ts'
import { TIERED, valuesOf, withStore } from './support.ts'

const FAULTS: Readonly<Record<string, (c: Cluster, key: string, tap: StoreTap) => void>> = {
  empty: (c, key) => c.store.damage(key, { kind: 'empty' }),
  corrupt: (c, key) => c.store.corrupt(key, 40),
  missing: (c, key) => c.store.delete(key),
  archived: (_, key, tap) => {
    tap.faultOf = (operation, each) => {
      if (each === key && operation === 'put') tap.faultOf = () => undefined
      return each === key && operation === 'get' ? 'denied' : undefined
    }
  },
}

function isFailing(c: Cluster): Promise<boolean> {
  return isAlerting(c, 'ObjectStoreFailing')
}

test('a description that is empty, corrupt, missing or archived is written again, once [long]', () =>
  simulateDamage(SCRUBBED, async (c, tap) => {
    const values = await createUploaded(c, 2)
    await c.sleep(8000)
    const [key = ''] = c.store.keys('topics/')
    for (const [newName, plant] of Object.entries(FAULTS)) {
      tap.requests.put.length = 0
      plant(c, key, tap)
      await c.sleep(10_000)
      assert.equal(tap.requests.put.filter((each) => each === key).length, 1, newName)
      await c.admin.restore({ from: 'own', backupId: 'uploads', topic: 't', newName })
      assert.deepEqual(await valuesOf(c.client, newName), values)
    }
  }))

test('a description that stays unreadable raises an alert [long]', () =>
  simulateDamage(SCRUBBED, async (c, tap) => {
    await c.admin.createTopic('t', { policy: TIERED })
    tap.faultOf = (operation, key) =>
      operation === 'get' && key.startsWith('topics/') ? 'denied' : undefined
    await c.sleep(290_000)
    await c.until('the alert fires', () => isFailing(c))
    tap.faultOf = () => undefined
    await c.until('the alert clears', async () => !(await isFailing(c)))
  }))

test('without a scrub interval, descriptions are not read again within minutes [long]', () =>
  simulateDamage({}, async (c, tap) => {
    await createUploaded(c, 1)
    await c.sleep(10_000)
    tap.requests.get.length = 0
    await c.sleep(60_000)
    assert.equal(tap.requests.get.filter((key) => key.startsWith('topics/')).length, 0)
  }))

test('an idle broker without the store setting raises an alert', () =>
  simulateDamage({}, async (c) => {
    await c.start(2, withStore({}, NO_STORE))
    await c.until('the alert fires', () => isFailing(c))
    await c.start(2, withStore())
    await c.until('the alert clears', async () => !(await isFailing(c)))
  }))
