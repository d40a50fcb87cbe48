// The HTTP API in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import type {
  ApiGroup,
  ApiList,
  ApiProduced,
  ApiRecord,
  ApiRecordPage,
  ApiTopicSummary,
} from '../../../../src/model/http-api.ts'
import { partitionOf } from '../../../../src/model/topic/partitioner.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { cutOff } from '../../links.ts'
import { HTTP_CLUSTER, HttpClient, nextEvent, withHttp } from './client.ts'

const WRITE = 'POST /v1/topics/t/records'
const READ = 'GET /v1/topics/t/records'
const TAIL = 'GET /v1/topics/t/tail'

const valuesOf = ({ records }: ApiRecordPage): unknown[] => records.map(({ value }) => value)

/** Topic `t` has two partitions. Partition 0 holds v0 to v4, one second apart. */
function withRecords(run: (http: HttpClient, cluster: Cluster) => Promise<void>): Promise<void> {
  return withHttp(async (http, cluster) => {
    await http.createTopic('t', { partitions: 2, max_message_bytes: 2048 })
    await http.ok(WRITE, {
      records: [0, 1, 2, 3, 4].map((i) => ({ value: `v${i}`, partition: 0, timestamp: i * 1000 })),
    })
    await run(http, cluster)
  })
}

test('any broker serves HTTP writes and paged reads of remote partitions, and reports partial failure [long]', () =>
  simulate(unsecured(3, WITH_HTTP), async (cluster) => {
    const via = (i: number): HttpClient => new HttpClient(cluster, {}, i % 3)
    await cluster.sleep(10_000)
    const policy = {
      partitions: 6,
      range_mode: 'fixed',
      ranges: 3,
      replication_factor: 1,
      max_message_bytes: 2048,
    }
    await via(0).createTopic('t', policy)
    const records = Array.from({ length: 60 }, (_, i) => ({ key: `k${i}`, value: 'x'.repeat(500) }))
    const { results } = await via(1).ok<ApiProduced>(WRITE, { records })
    await cluster.sleep(500)
    const read: ApiRecord[] = []
    for (let i = 0, start = 'from=earliest'; ; i++) {
      const page: ApiRecordPage = await via(i).ok(`${READ}?limit=7&${start}`)
      assert.ok(page.records.length <= 7)
      read.push(...page.records)
      if (page.atEnd) break
      start = `cursor=${page.cursor}`
    }
    assert.equal(read.length, 60)
    for (const [i, { key }] of records.entries()) {
      const offset = read.find((record) => record.key === key)?.offset
      assert.deepEqual(results[i], { partition: partitionOf(utf8(key), 6), offset, error: null })
    }
    cutOff(cluster, brokerHost(2))
    const partial = await via(0).send<ApiProduced>(WRITE, { records })
    assert.deepEqual([partial.status, partial.outcome], [424, 'PARTIALLY_STORED'])
    assert.equal(partial.body.error?.retriable, false)
    assert.ok(
      partial.body.results.every(({ offset, error }) => (offset === null) !== (error === null)),
    )
  }))

test('a record without a key rejects the whole request to a compacted topic', () =>
  withRecords(async (http) => {
    const policy = { partitions: 2, cleanup_policy: 'compact' }
    await http.send('POST /v1/topics', { name: 'prices', policy })
    const records = ['tea', null].map((key, partition) => ({ key, partition, value: '3' }))
    const refused = await http.send('POST /v1/topics/prices/records', { records })
    assert.equal(refused.status, 400)
    assert.match(JSON.stringify(refused.body), /KEY_REQUIRED.*record 1 has no key/)
  }))

test('binary, null, empty and Unicode fields round-trip', () =>
  withRecords(async (http) => {
    const records = [{ base64: '/wA=' }, null, '', '\ufeffü😀\n'].map((value, offset) => ({
      partition: 1,
      offset,
      timestamp: 5,
      key: value,
      value,
      headers: [{ key: '__proto__', value }],
    }))
    await http.ok(WRITE, `\ufeff${JSON.stringify({ records })}`)
    assert.deepEqual((await http.ok<ApiRecordPage>(`${READ}?partition=1`)).records, records)
  }))

test('an HTTP read seeks by offset or timestamp, filters records and long-polls', () =>
  withRecords(async (http, cluster) => {
    for (const [query, values] of Object.entries({
      'partition=0&offset=3': ['v3', 'v4'],
      'timestamp=3500': ['v4'],
      'timestamp=9000': [],
      'last=2': ['v3', 'v4'],
      'last=99&limit=1': ['v0'],
      'contains=v2': ['v2'],
      'from=latest': [],
    })) {
      assert.deepEqual(valuesOf(await http.ok(`${READ}?${query}`)), values, query)
    }
    const waiting = http.ok<ApiRecordPage>(`${READ}?from=latest&waitMs=5000`)
    await cluster.sleep(1000)
    await http.ok(WRITE, { records: [{ value: 'new' }] })
    assert.deepEqual(valuesOf(await waiting), ['new'])
  }))

test('a tail resumes from Last-Event-ID and ends when the broker stops', () =>
  withRecords(async (http, cluster) => {
    const { cursor } = await http.ok<ApiRecordPage>(TAIL)
    await http.ok(WRITE, { records: [{ value: 'missed' }] })
    const tail = await new HttpClient(cluster, { headers: { 'last-event-id': cursor } }).open(TAIL)
    assert.deepEqual(valuesOf(JSON.parse(await nextEvent(tail)) as ApiRecordPage), ['missed'])
    const last = nextEvent(tail).finally(() => tail.close())
    await cluster.broker().stop()
    assert.match(await last, /BROKER_STOPPED/)
  }))

test('an EventSource is told to reconnect while the broker starts or stops, and keeps its id', () =>
  withRecords(async (http, cluster) => {
    const { cursor } = await http.ok<ApiRecordPage>(TAIL)
    await http.ok(WRITE, { records: [{ value: 'missed' }] })
    const headers = { accept: 'text/event-stream', 'last-event-id': cursor }
    const source = new HttpClient(cluster, { headers })
    const restart = cluster.start(0)
    let isRunning = false
    void restart.then(() => (isRunning = true))
    let refusals = 0
    for (; !isRunning; await cluster.sleep(1)) {
      // An EventSource also reconnects while the port is closed.
      const response = await source.open(TAIL).catch(() => undefined)
      response?.close()
      if (typeof response?.body !== 'string') continue
      assert.deepEqual([response.status, response.contentType], [200, 'text/event-stream'])
      assert.ok(response.body.startsWith(`id: ${cursor}\nevent: failure\nretry: 1000\ndata: `))
      if (refusals++ === 0) assert.equal((await http.send(TAIL)).status, 503, 'without the header')
    }
    assert.ok(refusals > 0)
    assert.deepEqual(valuesOf(await source.ok(TAIL)), ['missed'])
    assert.equal((await source.send('GET /v1/topics/missing/tail')).status, 404)
  }))

test('an EventSource is told to reconnect while a partition has no leader', () =>
  simulate(HTTP_CLUSTER, async (cluster) => {
    const policy = { partitions: 1, replication_factor: 1 }
    const { ranges } = await new HttpClient(cluster).createTopic('t', policy)
    const leader = cluster.indexOf(ranges[0]?.segments[0]?.replicas[0])
    // Otherwise the stopping broker may hand the range over.
    for (const { client } of cluster.brokers.toSpliced(leader, 1))
      cluster.world.network.cut(cluster.broker(leader).client.host, client.host)
    await cluster.stop(leader)
    const headers = { accept: 'text/event-stream' }
    const { status, body } = await new HttpClient(cluster, { headers }, (leader + 1) % 3).open(TAIL)
    assert.equal(status, 200)
    assert.match(body as string, /^event: failure\n.*"retriable":true/s)
  }))

test('the number of HTTP tails is limited, and a disconnect frees a slot', () =>
  withRecords(async (http, cluster) => {
    await cluster.sleep(1)
    const tails = await Promise.all(Array.from({ length: 64 }, () => http.open(TAIL)))
    assert.equal((await http.send(TAIL)).status, 429)
    const source = new HttpClient(cluster, { headers: { accept: 'text/event-stream' } })
    const refused = await source.open(TAIL)
    refused.close()
    assert.match(`${refused.status} ${refused.body as string}`, /^200 event: failure.*TOO_MANY/s)
    await http.ok(READ)
    tails[0]?.close()
    await cluster.sleep(1)
    await http.ok(TAIL)
  }))

test("an offset reset over HTTP changes the group's lag, and a dry run does not", () =>
  withRecords(async (http) => {
    const name = 'a/b %2F?ü'
    const path = `/v1/groups/${encodeURIComponent(name)}`
    for (const [to, dryRun, lag] of [
      ['earliest', false, 5],
      ['latest', true, 5],
      [{ offset: 5 }, false, 0],
      [{ offset: 1 }, false, 4],
      [{ timestamp: 3000 }, false, 2],
      [{ timestamp: 9000 }, false, 0],
    ]) {
      await http.ok(`POST ${path}/reset`, { topic: 't', partition: 0, to, dryRun })
      const group = await http.ok<ApiGroup>(`GET ${path}`)
      assert.deepEqual([group.group, group.lag], [name, lag])
    }
    await http.ok(`DELETE ${path}`)
    assert.equal((await http.send(`GET ${path}`)).status, 404)
  }))

test('topics are searched and paged', () =>
  withRecords(async (http) => {
    for (const name of ['Pay-1', 'pay-2', 'pay-3']) await http.createTopic(name)
    const { total, items } = await http.ok<ApiList<ApiTopicSummary>>(
      'GET /v1/topics?search=PAY&skip=1&limit=1',
    )
    assert.deepEqual([total, items.map(({ name }) => name)], [3, ['pay-2']])
  }))

test('an invalid HTTP request gets an error that names the cause, and stores nothing', () =>
  withRecords(async (http) => {
    const second = (record: object): object => ({ records: [{ value: 'good' }, record] })
    const cases: [string, unknown, number, RegExp][] = [
      [WRITE, '{', 400, /not valid JSON/],
      [WRITE, second({ value: { base64: '!' } }), 400, /base64/],
      [WRITE, second({ value: '\ud800' }), 400, /surrogate/],
      [WRITE, second({ value: '', partiton: 1 }), 400, /partiton/],
      [WRITE, second({ value: '', partition: 2 }), 404, /0 to 1/],
      [WRITE, second({ value: 'x'.repeat(3000) }), 413, /record 1 exceeds/],
      [WRITE, { records: Array.from({ length: 1001 }) }, 400, /at most 1000/],
      [`${READ}?limit=ten`, '', 400, /limit.*whole number/],
      [`${READ}?limit=20000`, '', 400, /limit: expected a whole number from 1 to 10000$/],
      [`${READ}?last=0`, '', 400, /last: expected a whole number of at least 1$/],
      [`${READ}?offset=1`, '', 400, /needs a partition/],
      [`${READ}?partition=0&offset=99`, '', 400, /99/],
      [`${READ}?last=1&from=latest`, '', 400, /only one/],
      [`${READ}?cursor=x`, '', 400, /malformed/],
      [`${READ}?cursor=ab.0-0`, '', 400, /another topic/],
      ['POST /v1/topics', { name: 'u', policy: { colour: 1 } }, 400, /colour/],
      [
        'POST /v1/groups/g/reset',
        { topic: 't', to: { offset: 6 } },
        400,
        /no offset 6: earliest is 0, latest is 5/,
      ],
      ['GET /v1/topics/missing', '', 404, /missing/],
      ['GET /v1/nothing', '', 404, /no route/],
      ['PUT /v1/topics', '', 405, /no route/],
    ]
    for (const [line, body, status, message] of cases) {
      const reply = await http.send(line, body)
      assert.match(reply.body.error?.message ?? '', message)
      assert.equal(reply.status, status, String(message))
      assert.notEqual(reply.body.error?.hint, '', String(message))
    }
    assert.equal(valuesOf(await http.ok(READ)).length, 5)
  }))

test('creating an existing topic returns 409 with a hint that names ifNotExists', () =>
  withRecords(async (http) => {
    const { status, body } = await http.send('POST /v1/topics', { name: 't' })
    assert.equal(status, 409)
    assert.match(body.error?.hint ?? '', /ifNotExists/)
  }))

test('foreign host names, foreign origins and form posts are refused', () =>
  withRecords(async (_http, cluster) => {
    const cases: [Record<string, string>, number][] = [
      [{ host: 'other.test:2924' }, 403],
      [{ host: '127.0.0.1.other.test' }, 403],
      [{ host: 'Console.test:2924' }, 200],
      [{ host: '[::1]:2924' }, 200],
      [{ origin: 'http://localhost:8080' }, 403],
      [{ origin: 'null' }, 403],
      [{ origin: 'http://localhost' }, 200],
      [{ 'sec-fetch-site': 'cross-site' }, 403],
      [{ 'sec-fetch-site': 'same-site' }, 403],
      [{ 'content-type': 'text/plain; application/json' }, 415],
    ]
    for (const [headers, status] of cases) {
      const reply = await new HttpClient(cluster, { headers }).send(WRITE, {
        records: [{ value: '' }],
      })
      assert.equal(reply.status, status, JSON.stringify(headers))
    }
  }))
