// Descriptions of tiered topics that cannot be read, or that no broker writes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type DamageCluster, SCRUBBED, withDamage } from './damage-support.ts'
import { NO_STORE } from './read-support.ts'
import { TIERED, valuesOf } from './support.ts'

const FAULTS: Readonly<Record<string, (c: DamageCluster, key: string) => void>> = {
  empty: (c, key) => c.store.damage(key, { kind: 'empty' }),
  corrupt: (c, key) => c.store.corrupt(key, 40),
  missing: (c, key) => c.store.delete(key),
  archived: (c, key) => {
    c.faultOf = (operation, each) => {
      if (each === key && operation === 'put') c.faultOf = () => undefined
      return each === key && operation === 'get' ? 'denied' : undefined
    }
  },
}

async function isFailing(c: DamageCluster): Promise<boolean> {
  return (await c.admin.admin().listAlerts()).some(({ name }) => name === 'ObjectStoreFailing')
}

test('a description that is empty, corrupt, missing or archived is written again, once', () =>
  withDamage(async (c) => {
    const values = await c.uploaded(2)
    await c.pause(8000)
    const [key = ''] = c.store.keys('topics/')
    for (const [newName, plant] of Object.entries(FAULTS)) {
      c.requests.put.length = 0
      plant(c, key)
      await c.pause(10_000)
      assert.equal(c.requests.put.filter((each) => each === key).length, 1, newName)
      await c.admin.admin().restore({ from: 'own', topic: 't', newName })
      assert.deepEqual(await valuesOf(c.admin, newName), values)
    }
  }, SCRUBBED))

test('a description that stays unreadable raises an alert', () =>
  withDamage(async (c) => {
    await c.admin.admin().createTopic('t', { policy: TIERED })
    c.faultOf = (operation, key) =>
      operation === 'get' && key.startsWith('topics/') ? 'denied' : undefined
    await c.pause(290_000)
    await c.until('the alert fires', () => isFailing(c))
    c.faultOf = () => undefined
    await c.until('the alert clears', async () => !(await isFailing(c)))
  }, SCRUBBED))

test('without a scrub interval, descriptions are not read again within minutes', () =>
  withDamage(async (c) => {
    await c.uploaded(1)
    await c.pause(10_000)
    c.requests.get.length = 0
    await c.pause(60_000)
    assert.equal(c.requests.get.filter((key) => key.startsWith('topics/')).length, 0)
  }))

test('an idle broker without the store setting raises an alert', () =>
  withDamage(async (c) => {
    await c.startWithStore(2, {}, NO_STORE)
    await c.until('the alert fires', () => isFailing(c))
    await c.startWithStore(2)
    await c.until('the alert clears', async () => !(await isFailing(c)))
  }))
