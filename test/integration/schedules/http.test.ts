// Scheduled delivery through the HTTP API.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type * as Api from '../../../src/model/http-api.ts'
import { SCHEDULE_BATCH_BYTES } from '../../../src/model/schedule/limits.ts'
import { readAll } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import { HTTP_CLUSTER, HttpClient, withHttp } from '../listeners/http/client.ts'
import { delivered, LOG, numbered, topic, untilDelivered, values, wall } from './support.ts'

const PATH = `/v1/topics/${topic}/schedules`

async function schedule(http: HttpClient, ...records: object[]): Promise<(string | null)[]> {
  const { results } = await http.ok<Api.ApiScheduled>(`POST ${PATH}`, { records })
  return results.map(({ scheduleId }) => scheduleId)
}

async function cancel(http: HttpClient, ...scheduleIds: string[]): Promise<string[]> {
  const { results } = await http.ok<Api.ApiCancelled>(`POST ${PATH}/cancel`, { scheduleIds })
  return results.map(({ outcome }) => outcome)
}

function summary(http: HttpClient, upcoming: number = 0): Promise<Api.ApiScheduleSummary> {
  return http.ok(`GET ${PATH}/summary?upcoming=${upcoming}`)
}

test('records arrive at their times, with their keys, headers and partitions', () =>
  withHttp(async (http, c) => {
    await http.createTopic(topic, { partitions: 4 })
    const atMs = wall(c) + 3000
    const inIndia = new Date(atMs + 1000 + 5.5 * 3_600_000).toISOString().replace('Z', '+05:30')
    const ids = await schedule(
      http,
      { value: 'iso', deliverAt: inIndia, partition: 3, scheduleId: null, cron: null },
      { value: 'ms', deliverAt: atMs, partition: 3 },
      {
        key: 7,
        value: { n: 1 },
        headers: { h: 'x' },
        delayMs: '2s',
        partition: 3,
        scheduleId: 'a',
      },
      { value: 'number', delayMs: 1000, partition: 3 },
    )
    assert.deepEqual(ids, ['@0', '@1', 'a', '@3'])
    assert.deepEqual(await values(c), [])
    await untilDelivered(c)
    const all = await delivered(c.client)
    assert.deepEqual(
      all.map(({ partition, value }) => `${partition} ${value}`),
      ['3 number', '3 {"n":1}', '3 ms', '3 iso'],
    )
    assert.deepEqual([all[2]?.dueMs, all[3]?.dueMs], [atMs, atMs + 1000])
    const [, { key, headers } = assert.fail()] = await readAll(c.client, topic)
    assert.deepEqual([String(key), headers[0]?.key], ['7', 'h'])
  }))

test('any text is an id that can be listed and cancelled, and a repeat has the same outcome', () =>
  withHttp(async (http, c) => {
    await http.createTopic(topic, { partitions: 1 })
    const ids = ['a/b/../c', '..', 'summary', 'x?y#z&%2F+ ', '\ufeff注文\0\n', 'é'.repeat(256)]
    await schedule(http, ...ids.map((scheduleId) => ({ value: '', delayMs: '1h', scheduleId })))
    await schedule(http, { value: 'now', delayMs: 0, scheduleId: 'due' })
    await untilDelivered(c, ids.length)
    for (const id of ids) {
      const query = `?idPrefix=${encodeURIComponent(id)}`
      const { records } = await http.ok<Api.ApiSchedulePage>(`GET ${PATH}${query}`)
      assert.equal(records.map(({ scheduleId }) => scheduleId).join(), id)
    }
    const outcomes = [...ids.map(() => 'cancelled'), 'too-late', 'unknown']
    assert.deepEqual(await cancel(http, ...ids, 'due', 'none'), outcomes)
    assert.deepEqual(await cancel(http, ...ids, 'due', 'none'), outcomes)
    assert.deepEqual([await cancel(http), await schedule(http)], [[], []])
    assert.equal((await summary(http)).waiting, 0)
  }))

test('the summary has the counts and the next records, and pages list each record once', () =>
  withHttp(async (http, c) => {
    await http.createTopic(topic, { partitions: 1 })
    const none = { waiting: 0, recurring: 0, nextDueMs: null, lateMs: 0, upcoming: [] }
    assert.deepEqual(await summary(http, 5), none)
    assert.deepEqual(await http.ok(`GET ${PATH}`), { records: [], next: null })
    const atMs = wall(c) + 100_000
    const binary = { base64: '/wA=' }
    await schedule(
      http,
      ...numbered(25).map((scheduleId, i) => ({ value: binary, deliverAt: atMs - i, scheduleId })),
      { value: '', cron: '0 0 29 2 *', timeZone: 'Asia/Kolkata', scheduleId: 'leap' },
    )
    const { upcoming, ...counts } = await summary(http, 26)
    assert.deepEqual(counts, { waiting: 25, recurring: 1, nextDueMs: atMs - 24, lateMs: 0 })
    assert.deepEqual([upcoming[0]?.scheduleId, upcoming[0]?.value], ['v24', binary])
    assert.deepEqual([upcoming[25]?.cron, upcoming[25]?.timeZone], ['0 0 29 2 *', 'Asia/Kolkata'])
    const listed: string[] = []
    for (let after: number | null = 0; after !== null; ) {
      const page: Api.ApiSchedulePage = await http.ok(
        `GET ${PATH}?idPrefix=v&limit=10&after=${after}`,
      )
      assert.ok(page.records.length <= 10)
      listed.push(...page.records.map(({ scheduleId }) => scheduleId))
      after = page.next
    }
    assert.deepEqual(listed, numbered(25))
  }))

test('one invalid record rejects the request, and the error names it', () =>
  withHttp(async (http) => {
    await http.createTopic(topic, { partitions: 2, cleanup_policy: 'compact' })
    const valid = { key: 'k', value: 'x'.repeat(SCHEDULE_BATCH_BYTES), delayMs: '1h' }
    const cron = { cron: '@daily', scheduleId: 'c' }
    const cases: [object, RegExp][] = [
      [{}, /exactly one of delayMs, deliverAt and cron/],
      [{ delayMs: 1, ...cron }, /exactly one/],
      [{ delayMs: 'soon' }, /a duration such as/],
      [{ delayMs: '1M' }, /ambiguous/],
      [{ delayMs: true }, /expected milliseconds, or a duration/],
      [{ delayMs: 2e12 }, /at most 3660/],
      [{ delay: '1h' }, /did you mean 'delayMs'/],
      [{ delayMs: 1, timestamp: 1 }, /there is no 'timestamp'/],
      [{ deliverAt: 1_900_000_000 }, /looks like seconds/],
      [{ deliverAt: '2030-01-31T09:00:00' }, /needs a zone/],
      [{ deliverAt: '2030-01-31' }, /needs a time of day/],
      [{ deliverAt: '2030-02-29T09:00Z' }, /no such time/],
      [{ deliverAt: 'tomorrow' }, /a time such as/],
      [{ cron: '@daily' }, /needs a scheduleId/],
      [{ ...cron, cron: '61 * * * *' }, /is invalid/],
      [{ ...cron, timeZone: 'IST' }, /unknown or ambiguous/],
      [{ delayMs: 1, timeZone: 'UTC' }, /only a cron expression/],
      [{ delayMs: 1, scheduleId: '@3' }, /reserved/],
      [{ delayMs: 1, scheduleId: '' }, /not empty/],
      [{ delayMs: 1, scheduleId: 7 }, /expected a string/],
      [{ delayMs: 1, scheduleId: 'x'.repeat(513) }, /512 bytes/],
      [{ delayMs: 1, headers: { 'eastguard.cancel': 'a' } }, /sets the header/],
      [{ delayMs: 1, partition: 2 }, /topic 't' has partitions 0 to 1/],
      [{ delayMs: 1, key: null }, /compacted/],
      [{ delayMs: 1, deduplicationId: 'd' }, /no deduplication window/],
      [{ delayMs: 1, value: 'x'.repeat(2_000_000) }, /max_message_bytes/],
    ]
    for (const [fields, message] of cases) {
      const records = [valid, { key: 'k', value: '', ...fields }]
      const { status, body } = await http.send(`POST ${PATH}`, { records })
      assert.match(body.error?.message ?? '', message)
      assert.match(body.error?.message ?? '', /records?[ .]1/)
      assert.ok(status >= 400 && status < 500)
    }
    assert.equal((await summary(http)).waiting, 0)
    await schedule(http, { ...valid, scheduleId: 'kept' })
    const refused = await http.send(`POST ${PATH}/cancel`, { scheduleIds: ['kept', ''] })
    assert.match(refused.body.error?.message ?? '', /^id 1: /)
    const stale = await http.send(`POST ${PATH}/cancel?topicId=other`, { scheduleIds: ['kept'] })
    assert.equal(stale.status, 404)
    assert.equal((await summary(http)).waiting, 1)
    for (const [line, body] of [
      ['POST /v1/topics/none/schedules', { records: [valid] }],
      ['POST /v1/topics/none/schedules/cancel', { scheduleIds: ['a'] }],
      ['GET /v1/topics/none/schedules'],
      ['GET /v1/topics/none/schedules/summary'],
    ] as const)
      assert.equal((await http.send(line, body)).outcome, 'UNKNOWN_TOPIC', line)
  }))

test('the route that writes at once refuses a scheduling field or header, with the remedy', () =>
  withHttp(async (http, c) => {
    await http.createTopic(topic, { partitions: 1 })
    const refusal = async (sent: object): Promise<string> => {
      const { status, body } = await http.send(`POST /v1/topics/${topic}/records`, sent)
      assert.equal(status, 400)
      return body.error?.message ?? ''
    }
    for (const field of ['delayMs', 'deliverAt', 'cron', 'timeZone', 'scheduleId', 'delay']) {
      const remedy = /POST them to \/v1\/topics\/NAME\/schedules/
      assert.match(await refusal({ records: [{ value: '', [field]: 1 }] }), remedy)
      assert.match(await refusal({ records: [{ value: '' }], [field]: 1 }), remedy)
    }
    const records = [{ value: 'later', headers: { 'eastguard.delay-ms': 1000 } }]
    assert.match(await refusal({ records }), /send the record to __eastguard_schedule\.t/)
    assert.deepEqual(await values(c), [])
    await http.ok(`POST /v1/topics/${LOG}/records`, { records })
    await untilDelivered(c)
    assert.deepEqual(await values(c), ['later'])
  }))

for (const mode of ['default', 'strict'])
  test(`a repeated Idempotency-Key or deduplication id schedules nothing twice (${mode})`, () =>
    withHttp(async (http, c) => {
      const strict = mode === 'strict' && { deduplication_mode: mode }
      await http.createTopic(topic, { partitions: 1, deduplication_window_ms: '1h', ...strict })
      const keyed = new HttpClient(c, { headers: { 'idempotency-key': 'k' } })
      const records = [
        { value: 'a', delayMs: 1000 },
        { value: 'b', delayMs: 2000, deduplicationId: 17 },
        { value: 'c', delayMs: '1h', scheduleId: 'c' },
      ]
      const first = await keyed.ok<Api.ApiScheduled>(`POST ${PATH}`, { records })
      assert.deepEqual(await cancel(keyed, 'c'), ['cancelled'])
      assert.deepEqual(await keyed.ok(`POST ${PATH}`, { records }), {
        results: first.results.map((each) => ({ ...each, duplicate: true })),
      })
      await untilDelivered(c)
      assert.deepEqual(await values(c), ['a', 'b'])
    }))

test('each broker serves a large request in its order, in small batches', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    for (const broker of [0, 1, 2]) {
      const http = new HttpClient(c, {}, broker)
      const records = numbered(200).map((value) => ({
        value: value.padEnd(1000),
        delayMs: '1h',
        scheduleId: 'same',
      }))
      await schedule(http, ...records)
      const { upcoming } = await summary(http, 2)
      assert.deepEqual(
        upcoming.map(({ value }) => value),
        [records.at(-1)?.value],
      )
      assert.deepEqual(await cancel(http, 'same'), ['cancelled'])
    }
    const { ranges } = await c.admin.describeTopic(LOG)
    const entries = ranges[0]?.segments.at(-1)?.held?.entries ?? 0
    assert.ok(entries >= (3 * 200 * 1000) / SCHEDULE_BATCH_BYTES, `${entries} entries`)
  }))
