import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { ApiProduced } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, PASSWORD, topicGrant } from '../../support/access.ts'
import { numbers } from '../../support/groups/records.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { values } from '../groups/support.ts'
import { HttpClient, httpAs } from '../listeners/http/client.ts'

/** The quota allows about one record a second. */
const RECORD_BYTES = 10_000

function recordOf(n: number): { value: string; deduplicationId: string } {
  return { value: `${n}`.padEnd(RECORD_BYTES), deduplicationId: `${n}` }
}

function withQuota(policy: object, run: (c: Cluster, app: Client) => Promise<void>): Promise<void> {
  return simulate(secured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t', {
      policy: { partitions: 1, deduplicationWindowMs: 3_600_000, ...policy },
    })
    const app = await addUser(c, 'app', topicGrant('produce', 't'))
    await c.access.setQuota('app', { produceBytesPerSecond: RECORD_BYTES })
    await run(c, app)
  })
}

/** Returns 'n' for each new id and 'd' for each duplicate, or else the error. */
async function post(c: Cluster, ids: readonly number[]): Promise<string> {
  const { status, outcome, body } = await httpAs(c, 'app').send<ApiProduced>(
    'POST /v1/topics/t/records',
    { records: ids.map(recordOf) },
  )
  if (!('results' in body)) return `${status} ${outcome}`
  return body.results.map((each) => each.error?.code ?? (each.duplicate ? 'd' : 'n')).join(' ')
}

test('a producer over its quota is slowed down, and stores each id once and in order', () =>
  withQuota({}, async (c, app) => {
    const producer = app.producer({ maxBatchBytes: 55_000 })
    const ids = [0, 1, 0, 2, 3, 4, 1, 5, 6, 7, 7, 8]
    const ms = await timed(c, async () => {
      const places = await producer.sendBatch(ids.map((n) => ({ topic: 't', ...recordOf(n) })))
      assert.deepEqual(
        places.map(({ offset, duplicate = false }) => [offset, duplicate]),
        ids.map((n, at) => [n, ids.indexOf(n) < at]),
      )
    })
    assert.ok(ms > 8000 && ms < 25_000, `${ms} ms`)
    assert.deepEqual((await values(c, 't')).map(Number), numbers(9))
  }))

for (const [shape, policy] of [
  ['one batch', {}],
  ['several batches', { maxMessageBytes: 25_000 }],
  ['several partitions', { partitions: 8 }],
] as const)
  test(`the duplicates of an HTTP request of ${shape} do not take the quota from its new records`, () =>
    withQuota(policy, async (c) => {
      await c.client.producer().sendBatch(numbers(5).map((n) => ({ topic: 't', ...recordOf(n) })))
      assert.equal(await post(c, numbers(8)), 'd d d d d n n n')
      assert.deepEqual(
        (await values(c, 't')).map(Number).sort((a, b) => a - b),
        numbers(8),
      )
    }))

test('an HTTP request with ids is charged once, and one that the quota refuses leaves no id', () =>
  withQuota({}, async (c) => {
    const ms = await timed(c, () => post(c, [0, ...numbers(7)]))
    assert.ok(ms >= 2000 && ms < 2500, `${ms} ms`)
    assert.equal(await post(c, [0, 7]), '429 TOO_MANY_REQUESTS')
    await c.sleep(3500)
    assert.equal(await post(c, [0, 7]), 'd n')
    assert.deepEqual((await values(c, 't')).map(Number), numbers(8))
  }))

test('a request that is sent again because its leader needs scopes is charged once', () =>
  withQuota({ deduplicationMode: 'strict' }, async (c) => {
    await c.client.producer().send({ topic: 't', ...recordOf(0) })
    await c.admin.alterTopic('t', { deduplicationMode: 'id' })
    const headers = { authorization: `Basic ${btoa(`app:${PASSWORD}`)}`, 'idempotency-key': 'k' }
    await new HttpClient(c, { tls: {}, headers }).ok('POST /v1/topics/t/records', {
      records: [{ value: '1'.padEnd(20 * RECORD_BYTES) }],
    })
    assert.deepEqual((await values(c, 't')).map(Number), [0, 1])
  }))
