// Scheduling, listing and cancelling with eg-cli.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, login, topicGrant } from '../../support/access.ts'
import { assertEnded, type Ran, runCli } from '../../support/cli/simulated.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { ALONE, delivered, numbered, topic, untilDelivered, values, wall } from './support.ts'

/** Each further argument is a chunk of the input. */
function produce(c: Cluster, flags: string | string[], ...input: string[]): Promise<Ran> {
  const words = typeof flags === 'string' ? flags.split(' ') : flags
  const stdin = Readable.from(input.map((text) => Buffer.from(text)))
  return runCli(c, ['produce', topic, ...words], { stdin })
}

async function ids(c: Cluster): Promise<string[]> {
  const all: string[] = []
  for await (const { scheduleId } of c.admin.listSchedules(topic)) all.push(scheduleId)
  return all
}

async function scheduleAll(c: Cluster, all: string[], value: string = ''): Promise<void> {
  const producer = c.client.producer()
  await Promise.all(
    all.map((scheduleId) => producer.schedule({ topic, value, delayMs: '1h', scheduleId })),
  )
}

function withTopic(body: (c: Cluster) => Promise<void>): Promise<void> {
  return simulate(ALONE, async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 2, acksDefault: '1' } })
    await body(c)
  })
}

test('produce delivers after a delay, at a time and at each tick', (t) =>
  withTopic(async (c) => {
    // The command compares the due time with the machine's clock.
    t.mock.method(Date, 'now', () => wall(c))
    const atMs = wall(c) + 5000
    const at = new Date(atMs).toISOString()
    assertEnded(
      await produce(c, `-p 1 --deliver-at ${at}`, 'at\n'),
      0,
      /1 record stored.*; due at 20/,
    )
    assertEnded(await produce(c, '-p 1 --delay 2s --codec gzip', 'a\nb\n'), 0, /due after 2 s/)
    assert.deepEqual(await values(c), [])
    await untilDelivered(c)
    const all = await delivered(c.client)
    assert.deepEqual(
      all.map(({ partition, value }) => `${partition} ${value}`),
      ['1 a', '1 b', '1 at'],
    )
    assert.equal(all[2]?.dueMs, atMs)
    const cron = ['--cron', '* * * * *', '--time-zone', 'Asia/Kolkata', '--schedule-id', 'each']
    assertEnded(await produce(c, cron, 'tick\n'), 0, /each tick of '\* \* \* \* \*' in Asia/)
    await c.sleep(121_000)
    assert.ok((await values(c)).filter((value) => value === 'tick').length >= 2)
  }))

test('produce takes each schedule id from a field, and says where to resume after a bad one', () =>
  withTopic(async (c) => {
    const flags = '--delay 1h --schedule-id-field order'
    assertEnded(await produce(c, `${flags} --csv`, 'Order,n\na/1,1\na/2,2\n'), 0, /2 records/)
    assertEnded(await produce(c, `${flags} --jsonl`, '{"value":{"order":"b"}}\n'), 0, /1 record/)
    const lines = '{"order":12345678901234567890}\n{"order":"NULL"}\n{"order":"c"}\n'
    const failed = await produce(c, `${flags} --jsonl --values`, lines)
    assertEnded(failed, 2, /line 2: the id NULL looks like a missing value.*--start-at 2/s)
    const resumed = await produce(c, `${flags} --jsonl --values --literal-ids --start-at 2`, lines)
    assertEnded(resumed, 0, /2 records/)
    assert.deepEqual(await ids(c), ['a/1', 'a/2', 'b', '12345678901234567890', 'NULL', 'c'])
    const repeated = await produce(c, `${flags} --csv`, 'order\nd\nd\n')
    assertEnded(repeated, 2, /the id "d" is repeated/)
  }))

test('produce refuses what could be misread, and stores nothing', () =>
  withTopic(async (c) => {
    const cases: [string, RegExp, number?][] = [
      ['--delay 30', /add a unit, as in 30s/],
      ['--delay 1M', /ambiguous/],
      ['--delay -5s', /a duration such as/],
      ['--delay 5000d', /at most 3660/],
      ['--deliver-at 2030-01-31T09:00', /needs a zone/],
      ['--deliver-at 2020-01-31T09:00Z', /has passed.*--delay 0/],
      ['--deliver-at 2030-01-31', /needs a time of day/],
      ['--deliver-at @1900000000', /write 1900000000000/],
      ['--deliver-at 203001310900', /a time such as/],
      ['--delay 1s --cron @daily', /cannot be used with/],
      ['--deliver-at 2030-01-31T09:00Z --time-zone UTC', /needs --cron/],
      ['--cron @daily', /needs --schedule-id/],
      ['--schedule-id a', /needs --delay/],
      ['--delay 1s --schedule-id a', /several records/],
      ['--delay 1s --schedule-id @1', /reserved/],
      ['--delay 1s --schedule-id-field a', /needs --jsonl or --csv/],
      ['--delay 1s --schedule-id-field x --jsonl --values', /line 1: there is no field 'x'/],
      ['--delay 1s --acks 1', /needs --acks all/],
      ['--delay 1s -p 2', /no partition 2/, 1],
      ['--cron nightly --schedule-id-field a --jsonl --values', /is invalid.*stored nothing/s, 1],
      ['-H eastguard.delay-ms=1000 --acks all', /send the record to __eastguard_schedule/, 1],
    ]
    for (const [flags, message, code = 2] of cases)
      assertEnded(await produce(c, flags, '{"a":1}\n', '{"a":2}\n'), code, message)
    assert.deepEqual([await ids(c), await values(c)], [[], []])
  }))

test('list-schedules counts, shows the next records as text, and lists all on request', () =>
  withTopic(async (c) => {
    assertEnded(await runCli(c, 'list-schedules t'), 0, /^t has no scheduled records\n$/)
    await scheduleAll(c, ['\x1b[2Jid'], `\x1b]0;title\x07${'x'.repeat(5000)}`)
    await scheduleAll(c, numbered(1100))
    await c.client.producer().schedule({ topic, value: '', cron: '0 0 29 2 *', scheduleId: 'leap' })
    const shown = await runCli(c, 'list-schedules t')
    assertEnded(shown, 0, /1101 scheduled records and 1 recurring schedule; the next is due at 20/)
    assert.match(shown.out, /\[2Jid.*xxx\.\.\..*1082 more not shown/s)
    assert.ok(!shown.out.includes('\x1b') && shown.out.length < 5000)
    assertEnded(await runCli(c, 'list-schedules t --prefix le'), 0, /leap .* 0 0 29 2 \* \(UTC\)/)
    assertEnded(await runCli(c, 'list-schedules t --all'), 0, /v1099.*1102 scheduled records/s)
    const summary = JSON.parse((await runCli(c, 'list-schedules t -n 2 --json')).out)
    assert.deepEqual([summary.waiting, summary.recurring, summary.late_ms], [1101, 1, 0])
    assert.equal(summary.upcoming[0].due_ms, summary.next_due_ms)
    const lines = (await runCli(c, 'list-schedules t --prefix v109 --json')).out.trim().split('\n')
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).schedule_id),
      numbered(1100).filter((id) => id.startsWith('v109')),
    )
    assertEnded(await runCli(c, 'list-schedules none'), 1, /UNKNOWN_TOPIC/)
  }))

test('cancel-schedules prints the outcome of each id, and fails unless all are cancelled', () =>
  withTopic(async (c) => {
    await scheduleAll(c, ['a', 'b', '\x1bc'])
    await c.client.producer().schedule({ topic, value: '', delayMs: 0, scheduleId: 'due' })
    await untilDelivered(c, 3)
    const ran = await runCli(c, 'cancel-schedules t a \x1bc')
    assertEnded(ran, 0, /^cancelled a\ncancelled \S+c\n$/)
    assert.ok(!ran.out.includes('\x1b'))
    assertEnded(await runCli(c, 'cancel-schedules t due x'), 1, /^too-late due\nunknown x\n/)
    const { code, out } = await runCli(c, 'cancel-schedules t b due --json')
    assert.equal(code, 1)
    assert.deepEqual(JSON.parse(out), {
      topic,
      cancelled: 1,
      too_late: 1,
      unknown: 0,
      results: [
        { schedule_id: 'b', outcome: 'cancelled' },
        { schedule_id: 'due', outcome: 'too-late' },
      ],
    })
    assertEnded(await runCli(c, 'cancel-schedules none a'), 1, /UNKNOWN_TOPIC/)
  }))

test('cancel-schedules asks before it cancels by prefix or all', () =>
  withTopic(async (c) => {
    await scheduleAll(c, [...numbered(2100), 'other'])
    await c.client.producer().schedule({ topic, value: '', cron: '@yearly', scheduleId: 'year' })
    for (const words of [[], ['a', '--all'], ['--all'], ['--yes', '--prefix', ''], ['v1', '']])
      assert.equal((await runCli(c, ['cancel-schedules', topic, ...words])).code, 2)
    const answering = (answer: boolean) =>
      runCli(c, 'cancel-schedules t --prefix v', { confirm: async () => answer })
    assertEnded(await answering(false), 1, /2100 scheduled records whose.*nothing was cancelled/s)
    assertEnded(await answering(true), 0, /^2100 cancelled, 0 too late, 0 unknown/)
    assert.deepEqual(await ids(c), ['other', 'year'])
    assertEnded(await runCli(c, 'cancel-schedules t --all --yes --json'), 0, /"cancelled":2,/)
    assertEnded(await runCli(c, 'cancel-schedules t --all --yes'), 0, /has no scheduled records/)
  }))

test('describe-topic and delete-topic mention scheduled records if there are any', () =>
  withTopic(async (c) => {
    for (const line of ['describe-topic t', 'describe-topic t --json'])
      assert.doesNotMatch((await runCli(c, line)).out, /schedule/)
    await scheduleAll(c, ['a', 'b'])
    assertEnded(await runCli(c, 'describe-topic t'), 0, /2 scheduled records; the next is due/)
    assertEnded(await runCli(c, 'describe-topic t --json'), 0, /"schedules":\{"waiting":2,/)
    const declined = await runCli(c, 'delete-topic t', { confirm: async () => false })
    assertEnded(declined, 1, /also deletes its 2 scheduled records/)
  }))

test('a user who may only produce sees the counts, and cancels only by id', () =>
  simulate(secured(1), async (c) => {
    await c.admin.createTopic(topic, { policy: { partitions: 1 } })
    await scheduleAll(c, ['a'], 'secret')
    await addUser(c, 'writer', topicGrant('produce', topic))
    const run = (line: string): Promise<Ran> =>
      runCli(c, line, { client: { credentials: login('writer') }, confirm: () => assert.fail() })
    assertEnded(await run('list-schedules t'), 0, /^t has 1 scheduled record;[^\n]*\nwarning/)
    for (const line of ['list-schedules t --all', 'cancel-schedules t --all'])
      assertEnded(await run(line), 1, /NOT_AUTHORIZED/)
    assertEnded(await run('cancel-schedules t a'), 0, /cancelled a/)
  }))
