// The SDK, the CLI and HTTP find the same records.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as z from 'zod'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import type { ProducerRecord } from '../../../src/client/api.ts'
import { defineTopic, jsonSerde } from '../../../src/index.ts'
import { SEARCH_LINE } from '../../../src/listeners/http/schemas.ts'
import type { ApiSearchLine } from '../../../src/model/http-api.ts'
import { currentCopies } from '../../../src/sim/checkers/segment-files.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { OBJECT_STORE } from '../../../src/sim/workloads/brokers.ts'
import { clientOf, login, PASSWORD, topicGrant } from '../../support/access.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { secured, unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HTTP_CLUSTER, HttpClient, httpAs } from '../listeners/http/client.ts'

const NOON = Date.UTC(2026, 2, 1, 12)
const MINUTE = 60_000
const HOUR = { start: NOON, end: NOON + 60 * MINUTE }

interface Filter {
  readonly key?: string
  readonly start?: number
  readonly end?: number
}

async function overHttp(
  http: HttpClient,
  query: object,
  onLine: (line: ApiSearchLine) => unknown = () => {},
) {
  const text = new URLSearchParams(query as Record<string, string>).toString()
  const response = await http.open(`GET /v1/topics/t/search?${text}`)
  assert.equal(response.status, 200)
  const lines: ApiSearchLine[] = []
  for await (const bytes of response.body as AsyncIterable<Uint8Array>) {
    const line = SEARCH_LINE.parse(JSON.parse(fromUtf8(bytes)))
    lines.push(line)
    await onLine(line)
  }
  response.close()
  const last = lines.at(-1) as ApiSearchLine
  assert.deepEqual([last.atEnd, last.progress], [true, 1])
  return { ...last, values: lines.flatMap(({ records }) => records.map(({ value }) => value)) }
}

async function bySdk(c: Cluster, options: object): Promise<string[]> {
  const values = []
  for await (const { value } of c.client.search({ topic: 't', ...options }))
    values.push(String(value))
  return values
}

async function assertFinds(c: Cluster, filter: Filter, expected: string[]): Promise<void> {
  assert.deepEqual(await bySdk(c, filter), expected, 'SDK')
  assert.deepEqual((await overHttp(new HttpClient(c), filter)).values, expected, 'HTTP')
  const flags = Object.entries(filter).flatMap(([name, value]) => [`--${name}`, String(value)])
  const { code, out, err } = await runCli(c, ['consume', 't', '--format', '%s\\n', ...flags])
  assert.deepEqual([code, out.split('\n').slice(0, -1)], [0, expected], err)
}

/** The value is the minute after noon. */
function at(minute: number, partition: number, key: string = 'ada'): ProducerRecord {
  return { topic: 't', partition, key, value: String(minute), timestamp: NOON + minute * MINUTE }
}

test("one key's hour comes in the order of time, from every partition and despite late records", () =>
  simulate(HTTP_CLUSTER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 600, ranges: 1, retentionMs: -1 } })
    const producer = c.client.producer({ codec: 'gzip' })
    await producer.sendBatch([at(-1, 0), at(30, 0), at(0, 599), at(60, 599), at(5, 7, 'adam')])
    await c.admin.splitRange('t', 0)
    await producer.sendBatch([at(90, 0), at(10, 0), at(59, 300), { ...at(20, 1), key: null }])
    await assertFinds(c, { key: 'ada', ...HOUR }, ['0', '10', '30', '59'])
    await assertFinds(c, HOUR, ['0', '5', '10', '20', '30', '59'])
    await assertFinds(c, { key: 'ad' }, [])
    const http = new HttpClient(c)
    for (const [order, pages] of [
      [
        'oldest',
        [
          ['-1', '0', '10', '30'],
          ['59', '60', '90'],
        ],
      ],
      [
        'newest',
        [
          ['90', '60', '59', '30'],
          ['10', '0', '-1'],
        ],
      ],
    ] as const) {
      const first = await overHttp(http, { key: 'ada', order, limit: 4 })
      const second = await overHttp(http, { key: 'ada', order, limit: 4, after: first.next })
      assert.deepEqual([first.values, second.values], pages)
      assert.deepEqual([first.matched, second.next], [7, undefined])
    }
    const zoned = { keyBase64: btoa('ada'), start: '2026-03-01T18:00:00 05:30', end: HOUR.end }
    assert.deepEqual((await overHttp(http, zoned)).values, ['30', '59'])
    const typed = c.client.search({
      topic: 't',
      start: new Date(NOON),
      limit: 1,
      valueDeserializer: jsonSerde(),
    })
    for await (const records of typed.batches())
      assert.deepEqual(
        records.map(({ value }) => value),
        [0],
      )
    assertEnded(
      await runCli(c, 'consume t -k ada -n 1 --format %s'),
      0,
      /^-1these are the first of 7/,
    )
    assertEnded(await runCli(c, 'consume t -k ada -p 0 --last 2 --format %s,'), 0, /^90,10,$/)
  }))

test("a definition's key schema applies to the key of a search", () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t')
    const topic = defineTopic('t', { key: z.object({ id: z.int() }), value: z.number() })
    await c.client
      .producer()
      .sendBatch([1, 2].map((id) => ({ topic, key: { id }, value: 10 * id })))
    const values: number[] = []
    for await (const { value } of c.client.search({ topic, key: { id: 2 } }))
      values.push(value ?? 0)
    assert.deepEqual(values, [20])
    await assert.rejects(bySdk(c, { topic, key: { id: 'x' } }), { code: 'INVALID_ARGUMENT' })
  }))

test('a time in seconds, an empty span and a key of another type are refused', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t')
    for (const filter of [{ start: NOON / 1000 }, { start: NOON, end: NOON }, { end: 'noon' }]) {
      await assert.rejects(bySdk(c, filter), { code: 'INVALID_ARGUMENT' })
      const query = new URLSearchParams(filter as never).toString()
      assert.equal((await new HttpClient(c).send(`GET /v1/topics/t/search?${query}`)).status, 400)
    }
    for (const options of [{ key: 42 }, { key: null }, { until: NOON }])
      await assert.rejects(bySdk(c, options), { code: 'INVALID_ARGUMENT' })
    assertEnded(await runCli(c, 'consume t -k a --key b'), 2, /only one key/)
    assertEnded(await runCli(c, 'consume t latest --end -1h'), 2, /start of a search/)
  }))

test('a search passes trimmed, compacted and aborted records, and names an open transaction', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    const policy = { partitions: 2, cleanupPolicy: 'compact', retentionMs: -1 } as const
    await c.admin.createTopic('t', { policy })
    const producer = c.client.producer()
    await producer.sendBatch([at(1, 0), at(2, 0), at(3, 0, 'bob'), at(4, 1, 'cy'), at(5, 1)])
    await c.admin.compactTopic('t')
    await c.admin.deleteRecords('t', 1, { partitions: [1] })
    const writer = c.client.producer({ transactionalId: 'a' })
    await writer.transaction((tx) => tx.send(at(6, 0)))
    const aborted = writer.transaction(async (tx) => {
      await tx.send(at(7, 0))
      throw new Error('abort')
    })
    await assert.rejects(aborted)
    await assertFinds(c, { start: NOON }, ['2', '3', '5', '6'])
    let waiting: Promise<string[]> | undefined
    await writer.transaction(async (tx) => {
      await tx.send(at(0, 1))
      const { values, openTransactions } = await overHttp(new HttpClient(c), { key: 'ada' })
      assert.deepEqual(values, ['2', '5', '6'])
      assert.deepEqual(openTransactions, [{ partition: 1, offset: 2, highWatermark: 3 }])
      waiting = c
        .connect()
        .search({ topic: 't', key: 'ada' })
        .batches()
        [Symbol.asyncIterator]()
        .next()
        .then(({ value }) => (value as { value: unknown }[]).map((each) => String(each.value)))
      await c.sleep(2000)
    })
    assert.deepEqual(await waiting, ['0', '2', '5', '6'])
  }))

test('with a broker down, HTTP names the partitions that it missed, and the SDK fails', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    const policy = { partitions: 30, ranges: 3, replicationFactor: 1, retentionMs: -1 }
    const { ranges } = await c.admin.createTopic('t', { policy })
    await c.client.producer().sendBatch(Array.from({ length: 30 }, (_, i) => at(i, i)))
    const { firstPartition, endPartition, segments } = ranges[1] ?? assert.fail()
    const down = c.indexOf(segments[0]?.replicas[0])
    c.kill(down)
    const beganMs = c.now
    const { values, unsearched = [] } = await overHttp(new HttpClient(c, {}, (down + 1) % 3), {})
    const all = Array.from({ length: 30 }, (_, i) => i)
    const isDown = (i: number): boolean => i >= firstPartition && i < endPartition
    assert.deepEqual(
      unsearched.map(({ partition }) => partition),
      all.filter(isDown),
    )
    assert.deepEqual(values, all.filter((i) => !isDown(i)).map(String))
    assert.ok(c.now - beganMs < 20_000, `${c.now - beganMs} ms`)
    await assert.rejects(bySdk(c, { unavailableTimeoutMs: 5000 }), /partition 1\d/)
  }))

test('a broker that dies during a search costs it under a minute, not a wait for each partition [long]', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    const policy = { partitions: 60, ranges: 3, replicationFactor: 1, retentionMs: -1 }
    const { ranges } = await c.admin.createTopic('t', { policy })
    await c.client.producer().sendBatch(Array.from({ length: 60 }, (_, i) => at(i, i)))
    const down = c.indexOf(ranges[1]?.segments[0]?.replicas[0])
    const beganMs = c.now
    let lines = 0
    const http = new HttpClient(c, {}, (down + 1) % 3)
    const { values, unsearched } = await overHttp(http, {}, () => ++lines === 1 && c.kill(down))
    assert.deepEqual([values.length, unsearched?.length], [40, 20])
    assert.ok(c.now - beganMs < 45_000, `${c.now - beganMs} ms`)
  }))

test('more matches than fit in memory all arrive, through a fail-over [long]', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 6, ranges: 3, retentionMs: -1 } })
    const minutes = Array.from({ length: 750 }, (_, i) => i)
    const padded = (i: number): string => String(i).padEnd(100_000)
    const producer = c.client.producer()
    for (const i of [...minutes.slice(3), 2, 1, 0])
      await producer.send({ ...at(i, i % 6), value: padded(i) })
    let lines = 0
    const found = await overHttp(new HttpClient(c), {}, () => ++lines === 3 && c.kill(1))
    assert.deepEqual([found.values.map(Number), found.unsearched], [minutes, undefined])
    assert.ok(lines > 10)
    assert.deepEqual((await bySdk(c, {})).map(Number), minutes)
    await assert.rejects(
      async () => {
        for await (const _ of c.client.search({ topic: 't' }).batches()) {
          await c.admin.deleteTopic('t')
          await c.admin.createTopic('t', { policy: { partitions: 6, replicationFactor: 2 } })
        }
      },
      { code: 'UNKNOWN_TOPIC' },
    )
  }))

test('a search goes on when retention removes the records that it has yet to return [long]', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    const policy = { partitions: 2, retentionMs: '60s', segmentMs: 10_000 }
    await c.admin.createTopic('t', { policy })
    const producer = c.client.producer()
    const all = Array.from({ length: 750 }, (_, i) => i)
    const [old, kept] = [all.slice(0, 740), all.slice(740)]
    const send = (i: number) => producer.send({ ...at(i, i % 2), value: String(i).padEnd(100_000) })
    for (const i of old) await send(i)
    await c.sleep(50_000)
    for (const i of kept) await send(i)
    const removal = (): Promise<unknown> =>
      c.until(async () => (await c.admin.describeTopic('t')).logStartOffsets.every(Boolean), 60_000)
    const sdk: number[] = []
    const [http] = await Promise.all([
      overHttp(new HttpClient(c), {}, ({ records }) => records.length > 0 && removal()),
      (async () => {
        for await (const { value } of c.client.search({ topic: 't' }))
          if (sdk.push(Number(value)) === 1) await removal()
      })(),
    ])
    assert.equal(http.unsearched, undefined)
    for (const found of [sdk, http.values.map(Number)]) {
      const early = found.length - kept.length
      assert.ok(early > 0 && early < old.length, `${early} old records`)
      assert.deepEqual(found, [...old.slice(0, early), ...kept])
    }
  }))

test('a search reads a history of many segments that only the object store still has [long]', () =>
  simulate(unsecured(1, { ...WITH_HTTP, objectStore: OBJECT_STORE }), async (c) => {
    const tiering = { remoteStorage: 'enabled', localRetentionMs: 0 } as const
    const policy = { partitions: 4, segmentEntries: 2, retentionMs: -1, ...tiering }
    await c.admin.createTopic('t', { policy })
    const producer = c.client.producer()
    const all = Array.from({ length: 2000 }, (_, i) => i)
    for (const i of all)
      await producer.send({ ...at(i, i % 4), key: i % 100 === 0 ? 'ada' : 'bob' })
    await c.until(() => currentCopies(c.machine().disk).size < 10, 200_000)
    await assertFinds(c, { key: 'ada' }, all.filter((i) => i % 100 === 0).map(String))
  }))

test('64 open searches are all served and leave room for a consumer, and one more is refused', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 4 } })
    await c.client.producer().send(at(1, 0))
    const search = () => new HttpClient(c).open('GET /v1/topics/t/search')
    const open = []
    for (let i = 0; i < 64; i++) open.push(await search())
    assert.deepEqual(new Set(open.map(({ status }) => status)), new Set([200]))
    assert.equal((await search()).status, 429)
    assert.deepEqual(await bySdk(c, {}), ['1'])
    open[0]?.close()
    await c.sleep(1)
    await assertFinds(c, { key: 'ada' }, ['1'])
  }))

test('a search needs the grant to consume', () =>
  simulate(secured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t')
    await c.access.createUser('eve', PASSWORD)
    await c.access.grant('eve', [topicGrant('describe', 't')])
    assert.equal((await httpAs(c, 'eve').send('GET /v1/topics/t/search')).status, 403)
    const found = clientOf(c, login('eve')).search({ topic: 't' })
    await c.client.producer().send(at(1, 0))
    await assert.rejects(found[Symbol.asyncIterator]().next(), { code: 'NOT_AUTHORIZED' })
    await c.access.grant('eve', [topicGrant('consume', 't')])
    assert.deepEqual((await overHttp(httpAs(c, 'eve'), {})).values, ['1'])
  }))
