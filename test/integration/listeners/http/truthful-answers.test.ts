// The figures and names from which the console tells the state of the cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIST } from '../../../../src/broker/groups/methods.ts'
import type { Margin } from '../../../../src/model/cluster/margin.ts'
import type {
  ApiCluster,
  ApiGroup,
  ApiList,
  ApiListedGroup,
} from '../../../../src/model/http-api.ts'
import { fromPathSegment, toPathSegment } from '../../../../src/model/path-segment.ts'
import type { DescribedRemovals } from '../../../../src/model/topic/removal.ts'
import { unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { createFilled, values } from '../../groups/support.ts'
import { HttpClient } from './client.ts'

const ONE = unsecured(1, { ...WITH_HTTP, defaultReplicationFactor: 1 })

test('every name survives a URL, including those that look like its dot segments', () =>
  simulate(ONE, async (c) => {
    const http = new HttpClient(c)
    await createFilled(c, 't', 1, 1)
    for (const name of ['.', '..', '...', ',.', ',..', '%2E', 'a/../b']) {
      assert.equal(fromPathSegment(toPathSegment(name)), name)
      await c.admin.resetOffsets(name, 'earliest', { topic: 't' })
      const path = `/v1/groups/${toPathSegment(name)}`
      assert.equal((await http.ok<ApiGroup>(`GET ${path}`)).group, name)
      assert.deepEqual(await http.ok(`DELETE ${path}`), { deleted: name })
    }
    assert.match((await http.send('GET /v1/transactions/,..')).body.error?.message ?? '', /'\.\.'/)
  }))

test('groups are sorted by lag across pages, with unknown lags last', () =>
  simulate(ONE, async (c) => {
    await createFilled(c, 't', 1, 9)
    for (const [group, offset] of Object.entries({ a: 5, b: 9, 'producer:p': 0, z: 1 }))
      await c.admin.resetOffsets(group, { offset }, { topic: 't' })
    const listed = async (query: string): Promise<string> =>
      (await new HttpClient(c).ok<ApiList<ApiListedGroup>>(`GET /v1/groups?${query}`)).items
        .map(({ group }) => group)
        .join()
    assert.equal(await listed('sort=lag&order=desc&limit=2'), 'z,a')
    assert.equal(await listed('sort=lag'), 'b,a,z,producer:p')
    assert.equal(await listed('order=desc&limit=1'), 'z')
  }))

test('a deleted topic is not counted, and its removal tells which records have expired', () =>
  simulate(ONE, async (c) => {
    const http = new HttpClient(c)
    await c.admin.alterConfig({ undo_window_ms: '1d' })
    await c.admin.createTopic('t', { policy: { partitions: 1, retentionMs: 60_000 } })
    await c.client.producer().send({ topic: 't', value: 'old' })
    await c.sleep(20_000)
    await c.admin.deleteTopic('t')
    const counts = async (): Promise<number[]> => {
      const { topics, ranges } = await http.ok<ApiCluster>('GET /v1/cluster')
      return [topics, ranges]
    }
    const isAllExpired = async (): Promise<boolean | undefined> =>
      (await http.ok<DescribedRemovals>('GET /v1/removals')).removals[0]?.expired?.isAll
    assert.deepEqual([await counts(), await isAllExpired()], [[0, 0], undefined])
    await c.sleep(45_000)
    assert.equal(await isAllExpired(), false)
    await c.sleep(20_000)
    assert.equal(await isAllExpired(), true)
    await c.admin.undoRemoval('t')
    assert.deepEqual(await counts(), [1, 1])
  }))

test('a broker that is down is named by its number, and makes another unsafe to stop', () =>
  simulate(unsecured(3, WITH_HTTP), async (c) => {
    const http = new HttpClient(c)
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const risks = async (): Promise<string[]> =>
      (await http.ok<Margin>('GET /v1/cluster/margin?stopping=1')).risks.map(({ kind }) => kind)
    await c.until(async () => (await risks()).length === 0)
    const { calls } = c.machine(0).internals.data
    const gone = c.machine(2).internals.data.calls.nodeId
    const { brokers } = await c.admin.describeCluster()
    const number = brokers.find(({ nodeId }) => nodeId === gone)?.nodeNumber
    c.kill(2)
    await assert.rejects(calls.call(gone, LIST, 0, 5000), {
      message: new RegExp(`broker ${number}\\b`),
    })
    await c.until(async () => (await risks()).includes('metadata'))
  }))

test('a change with a request id runs once', () =>
  simulate(ONE, async (c) => {
    await createFilled(c, 't', 1)
    const write = async (id: string): Promise<string> => {
      const http = new HttpClient(c, { headers: { 'eastguard-request-id': id } })
      return (await http.send('POST /v1/topics/t/records', { records: [{ value: id }] })).outcome
    }
    const outcomes = [
      await write('a'),
      await write('a'),
      await write('b'),
      await write('c'.repeat(65)),
    ]
    assert.deepEqual(outcomes, ['ok', 'CONNECTION_LOST', 'ok', 'INVALID_ARGUMENT'])
    assert.deepEqual(await values(c, 't'), ['a', 'b'])
  }))
