// Strict ids, Idempotency-Keys and the brokers' budget for ids beside the other features.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiProduced } from '../../../src/model/http-api.ts'
import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../../../src/model/memory-limits.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, outcomeOf, PASSWORD, topicGrant } from '../../support/access.ts'
import { readAll } from '../../support/client/read.ts'
import {
  leaderOf,
  openTransaction,
  replaceAll,
  restartAll,
  setDisksFull,
  writeHistory,
} from '../../support/cluster-events.ts'
import { numbers } from '../../support/groups/records.ts'
import { SECURED_CROWD, SLOW_HEARTBEATS, WITH_HTTP, WITH_RESERVE } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { values } from '../groups/support.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { OBJECT_STORE } from '../object-storage/support.ts'

const HOUR_MS = 3_600_000
const STRICT = {
  partitions: 2,
  deduplicationWindowMs: HOUR_MS,
  deduplicationMode: 'strict',
} as const
const POST = 'POST /v1/topics/t/records'
const BUDGET_IDS = 1000
const settings = {
  ...WITH_HTTP,
  ...WITH_RESERVE,
  objectStore: OBJECT_STORE,
  metadataShards: 1,
  metadataTiming: SLOW_HEARTBEATS,
  memory: { ...memoryLimits(DEFAULT_MEMORY_BYTES), idBytes: 50 * BUDGET_IDS },
}

function withStrictTopic(policy: object, body: (c: Cluster) => Promise<void>): Promise<void> {
  return simulate(SECURED_CROWD, { settings, warmUpMs: 5000, deadlineMs: HOUR_MS }, async (c) => {
    await c.admin.createTopic('t', { policy: { ...STRICT, ...policy } })
    await body(c)
  })
}

/** Ten keys share each id. Returns the number of duplicates. */
async function send(c: Cluster, from: number, count = 1, value = 'v'): Promise<number> {
  await using producer = c.client.producer()
  const places = await producer.sendBatch(
    numbers(count).map((n) => ({
      topic: 't',
      key: `k${(from + n) % 10}`,
      deduplicationId: `${Math.floor((from + n) / 10)}`,
      value,
    })),
  )
  return places.filter(({ duplicate }) => duplicate).length
}

function httpWithKey(c: Cluster, user: string, key: string): HttpClient {
  const headers = { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`, 'idempotency-key': key }
  const broker = c.machines.findIndex(({ ready }) => ready)
  return new HttpClient(c, { tls: {}, headers }, broker)
}

/** Posts a record to each partition, always with the same Idempotency-Key. */
async function post(c: Cluster, value: string, user = 'admin'): Promise<string> {
  const { outcome, body } = await httpWithKey(c, user, 'k').send<ApiProduced>(POST, {
    records: [0, 1].map((partition) => ({ partition, key: 'k0', value })),
  })
  if (!('results' in body)) return outcome
  return body.results
    .map((each) => each.error?.code ?? (each.duplicate ? 'duplicate' : 'new'))
    .join(' ')
}

async function assertRememberedAndFull(c: Cluster): Promise<void> {
  await c.sleep(10_000)
  assert.equal(await outcomeOf(send(c, BUDGET_IDS)), 'DEDUPLICATION_FULL')
  assert.equal(await send(c, 0, BUDGET_IDS), BUDGET_IDS)
  assert.equal(await outcomeOf(send(c, 0, 1, 'other')), 'DEDUPLICATION_CONFLICT')
  assert.equal(await post(c, 'pay'), 'duplicate duplicate')
  assert.equal(await post(c, 'other'), 'DEDUPLICATION_CONFLICT')
}

const EVENTS: Readonly<Record<string, (c: Cluster) => Promise<unknown>>> = {
  'retention and a restart': async (c) => {
    await c.admin.alterTopic('t', { segmentMs: 1000, retentionMs: 1000 })
    await c.sleep(10_000)
    assert.deepEqual(await values(c, 't'), [])
    await restartAll(c)
  },
  'compaction and a restart': async (c) => {
    await c.admin.compactTopic('t')
    assert.equal((await values(c, 't')).length, 11)
    await restartAll(c)
  },
  'a split': (c) => c.admin.splitRange('t', 0),
  'a fail-over': async (c) => c.kill(await leaderOf(c)),
  'full disks': (c) => setDisksFull(c, true),
}

for (const [name, event] of Object.entries(EVENTS))
  test(`strict ids and an Idempotency-Key are remembered, and fill the budget, after ${name}`, () =>
    withStrictTopic({ cleanupPolicy: 'compact,delete' }, async (c) => {
      await post(c, 'pay')
      await send(c, 0, BUDGET_IDS)
      await event(c)
      await assertRememberedAndFull(c)
    }))

test('the strict ids of 200 segments outlast a restart and the replacement of every broker', () =>
  withStrictTopic({}, async (c) => {
    await post(c, 'pay')
    await writeHistory(c, 200, (segment) => send(c, 5 * segment, 5))
    for (const event of [restartAll, replaceAll, restartAll]) {
      await event(c)
      await assertRememberedAndFull(c)
    }
    assert.equal((await values(c, 't')).length, BUDGET_IDS + 2)
  }))

test('a full budget refuses and then frees ids behind an open transaction, which stays open', () =>
  withStrictTopic({ deduplicationWindowMs: 20_000 }, async (c) => {
    const commit = await openTransaction(c)
    await post(c, 'pay')
    await send(c, 0, BUDGET_IDS)
    await assertRememberedAndFull(c)
    await c.sleep(30_000)
    assert.equal(await send(c, BUDGET_IDS), 0)
    const visible = await readAll(c.client, 't', { onOpenTransaction: 'stop' })
    assert.ok(visible.every(({ partition }) => partition === 1))
    await commit()
    assert.equal((await values(c, 't')).length, BUDGET_IDS + 4)
  }))

test('ids that expire while the disks are full leave the budget once there is space', () =>
  withStrictTopic({ deduplicationWindowMs: 20_000 }, async (c) => {
    await send(c, 0, BUDGET_IDS)
    await setDisksFull(c, true)
    await c.sleep(30_000)
    await setDisksFull(c, false)
    await c.sleep(10_000)
    assert.equal(await send(c, 0, BUDGET_IDS), 0)
  }))

test('a restored topic is strict, and its old records take nothing of the budget', () =>
  withStrictTopic({}, async (c) => {
    for (const round of [1, 2]) {
      assert.equal(await post(c, 'pay'), 'new new')
      assert.equal(await send(c, 0, BUDGET_IDS), 0)
      await assertRememberedAndFull(c)
      await c.admin.backup()
      await c.admin.deleteTopic('t')
      await c.admin.restore({ topic: 't' })
      await restartAll(c)
      assert.equal((await values(c, 't')).length, round * (BUDGET_IDS + 2))
    }
  }))

test('a strict topic takes the longest id, and the longest Idempotency-Key for 1,000 records', () =>
  withStrictTopic({}, async (c) => {
    const http = httpWithKey(c, 'admin', 'é'.repeat(490))
    const records = numbers(1000).map((n) => ({
      value: 'v',
      ...(n === 1 && { deduplicationId: 'x'.repeat(512) }),
    }))
    for (const expected of [false, true]) {
      const { results } = await http.ok<ApiProduced>(POST, { records })
      assert.deepEqual(
        results.map(({ duplicate }) => duplicate),
        Array(1000).fill(expected),
      )
    }
  }))

test('80 users with the same Idempotency-Key each store one request through a fail-over', () =>
  withStrictTopic({}, async (c) => {
    const users = numbers(80).map((n) => `service-${n}`)
    for (const user of users) await addUser(c, user, topicGrant('produce', 't'))
    const postAll = async () => new Set(await Promise.all(users.map((user) => post(c, user, user))))
    assert.deepEqual(await postAll(), new Set(['new new']))
    c.kill(await leaderOf(c))
    assert.deepEqual(await postAll(), new Set(['duplicate duplicate']))
    assert.deepEqual((await values(c, 't')).sort(), [...users, ...users].sort())
  }))
