// What the commands that remove or skip records say and ask, and the commands that go back.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, login, topicGrant } from '../../support/access.ts'
import { assertEnded, type Ran, runCli } from '../../support/cli/simulated.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { secured, unsecured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { connectAnew, resetOffset, securedKafka } from '../auth/kafka-support.ts'

const DAY_MS = 86_400_000
const WINDOW = { undoWindowMs: DAY_MS }
const NO = { confirm: async () => false }
const YES = { confirm: async () => true }

async function json(c: Cluster, line: string): Promise<Record<string, unknown>> {
  const { code, out, err } = await runCli(c, `${line} --json`)
  assert.deepEqual([code, err], [0, ''])
  return JSON.parse(out) as Record<string, unknown>
}

/** Runs the commands that another has printed, and returns their number. */
async function runPrinted(c: Cluster, { err }: Ran): Promise<number> {
  const lines = [...err.matchAll(/ eg-cli (.*)/g)]
  for (const [, line = ''] of lines) assertEnded(await runCli(c, line), 0, /reset|restored/)
  return lines.length
}

async function committed(c: Cluster, group: string): Promise<string[]> {
  const { partitions } = await c.admin.describeGroup(group)
  return partitions.map((each) => `${each.topic} ${each.partition} ${each.committed}`)
}

test('delete-topic counts the unread records of SDK, worker and Kafka groups before it asks', () =>
  simulate(securedKafka('off'), async (c) => {
    await filledTopic(c, 't', 9)
    await filledTopic(c, 'other', 1)
    await c.client.producer({ name: 'p' }).send({ topic: 't', value: 'v' })
    await c.admin.resetOffsets('sdk', { offset: 1 }, { topic: 't' })
    await c.admin.resetOffsets('done', 'latest', { topic: 't' })
    await c.admin.resetOffsets('elsewhere', 'earliest', { topic: 'other' })
    await resetOffset(await connectAnew(c), 'java', 't', 4)
    await (await claimAll(c.client, 't', 'worker')).commit(2, waitingAt([2], { position: 8 }))
    await c.admin.deleteRecords('t', 2)
    const expected = `t has 8 records
  group sdk (native, empty) has not read 8 of them
  group java (kafka, empty) has not read 6 of them
  group worker (native, empty) has not read 3 of them
the cluster has no undo window, so removed records cannot be brought back
`
    for (const flags of ['', ' --json']) {
      const { code, err } = await runCli(c, `delete-topic t${flags}`, NO)
      assert.deepEqual([code, err.slice(0, expected.length)], [1, expected])
    }
    assert.deepEqual(await runCli(c, 'delete-topic t --yes'), {
      code: 0,
      out: 'deleted t\n',
      err: expected,
    })
    const groups = [{ group: 'elsewhere', kind: 'native', state: 'empty', unread: 1 }]
    assert.deepEqual(await json(c, 'delete-topic other --yes'), {
      deleted: 'other',
      impact: { records: 1, groups, groups_complete: true },
      undo_deadline_ms: null,
    })
  }))

test('delete-records counts, says that it is final, and refuses a time in the future', () =>
  simulate(unsecured(1, WINDOW), async (c) => {
    await filledTopic(c, 't', 5, { partitions: 2 })
    await c.admin.resetOffsets('g', { offset: 2 }, { topic: 't' })
    assertEnded(
      await runCli(c, `delete-records t @${new Date().getFullYear() + 2}-01-01T00:00:00Z --yes`),
      1,
      /is in the future/,
    )
    assertEnded(await runCli(c, 'reset-offsets g @1798761600 --yes'), 2, /read as milliseconds/)
    assertEnded(
      await runCli(c, 'delete-records t latest', NO),
      1,
      /^this would delete 10 records of t\n.*not read 6 of them\n.*cannot be undone/,
    )
    assertEnded(
      await runCli(c, 'delete-records t @2001-01-01T00:00:00Z', NO),
      1,
      /^this would delete no records/,
    )
    assertEnded(
      await runCli(c, 'delete-records t 3 --partition 1', YES),
      0,
      /3 records of t\n.*not read 1 of/,
    )
    assert.deepEqual((await c.admin.describeTopic('t')).logStartOffsets, [0, 3])
  }))

for (const [setting, removed] of [
  ['retention_ms=10min', 4],
  ['retention_bytes=1MiB', 3],
] as const) {
  test(`alter-topic predicts what ${setting} removes, whatever the records' timestamps [long]`, (t) =>
    simulate(unsecured(1), { deadlineMs: 900_000 }, async (c) => {
      t.mock.method(Date, 'now', () => Math.floor(c.ports.clock.wall()))
      await c.admin.createTopic('t', { policy: { partitions: 1, segmentEntries: 1 } })
      const producer = c.client.producer({ codec: 'none' })
      for (let i = 0; i < 6; i++) {
        const timestamp = i === 4 ? Date.now() : Date.now() + (i < 4 ? 1_800_000 : -DAY_MS)
        await producer.send({ topic: 't', value: ''.padEnd(400_000), timestamp })
        await c.sleep(i === 3 ? 610_000 : 1000)
      }
      assertEnded(
        await runCli(c, `alter-topic t --config ${setting} --yes`),
        0,
        new RegExp(`about ${removed} records`),
      )
      await c.sleep(70_000)
      assert.deepEqual((await c.admin.describeTopic('t')).logStartOffsets, [removed])
    }))
}

test('alter-topic and reset-offsets ask before they remove or skip records, and need --yes without a terminal', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 't', 10)
    const codes = async (step: number, flags: string, options = {}): Promise<number[]> => [
      (await runCli(c, `alter-topic t --config retention_ms=${10 - step}h${flags}`, options)).code,
      (await runCli(c, `reset-offsets g ${step} --topic t${flags}`, options)).code,
    ]
    assert.deepEqual(await codes(1, '', NO), [1, 1])
    assert.deepEqual(await codes(2, ''), [2, 2])
    assert.deepEqual(await codes(3, ' --yes', NO), [0, 0])
    assert.deepEqual(await codes(4, '', YES), [0, 0])
    assert.deepEqual(await codes(5, '', NO), [1, 1])
    assert.deepEqual(await committed(c, 'g'), ['t 0 4'])
    assert.equal((await c.admin.describeTopic('t')).policy.retentionMs, 6 * 3_600_000)
    assertEnded(
      await runCli(c, 'alter-topic t --config cleanup_policy=compact', NO),
      1,
      /up to 10 records of t\n.*not read 6/,
    )
    assertEnded(await runCli(c, 'alter-topic t --config retention_ms=30d', NO), 0, /30 d\n$/)
    assertEnded(
      await runCli(c, 'reset-offsets g latest --dry-run', NO),
      0,
      /would skip 6 unread records\n$/,
    )
    const confirm = () =>
      c.client
        .producer()
        .send({ topic: 't', value: 'late' })
        .then(() => true)
    assertEnded(await runCli(c, 'reset-offsets g latest', { confirm }), 0, /g would skip 6 unread/)
    assert.deepEqual(await committed(c, 'g'), ['t 0 10'])
  }))

test('the commands that a reset prints restore many partitions, and those without a commit', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 'wide', 2, { partitions: 700 })
    await filledTopic(c, 't', 5, { partitions: 3 })
    const wide = Array.from({ length: 700 }, (_, partition) => ({
      topic: 'wide',
      partition,
      offset: partition % 2,
    }))
    await c.admin.resetOffsets('-g', {
      offsets: [...wide, { topic: 't', partition: 1, offset: 3 }],
    })
    const before = await committed(c, '-g')
    const reset = await runCli(c, 'reset-offsets --yes -- -g latest')
    assertEnded(reset, 0, /will skip 1062 unread records/)
    assert.equal(await runPrinted(c, reset), 2)
    assert.deepEqual(await committed(c, '-g'), before)
  }))

test('a list of offsets is checked, and survives the removal of its records', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 't', 5, { partitions: 2 })
    await c.admin.deleteRecords('t', 3, { partitions: [0] })
    assertEnded(await runCli(c, 'reset-offsets g t:0-1=1 --yes'), 0, /no longer has 2 records/)
    for (const list of ['t:0=4,1=6', 't:0=4,2=0', 't:0=4,0=5', 't:0=4,typo:0=0', 't:0=4 --topic t'])
      assert.notEqual((await runCli(c, `reset-offsets g ${list} --yes`)).code, 0, list)
    assert.deepEqual((await json(c, 'reset-offsets g latest --yes'))['undo_positions'], [
      't:0=3,1=1',
    ])
  }))

test('a user who may only delete a topic can still do so, and sees no group', () =>
  simulate(secured(1), async (c) => {
    await filledTopic(c, 't', 5)
    await c.admin.resetOffsets('secret', 'earliest', { topic: 't' })
    await addUser(c, 'cleaner', topicGrant('delete', 't'))
    const client = { credentials: login('cleaner') }
    for (const line of ['delete-records t 1 --yes', 'delete-topic t --yes'])
      assertEnded(await runCli(c, line, { client }), 0, /none of the groups that you may describe/)
  }))

test('a topic whose only broker is down is deleted after a short wait for the counts', () =>
  simulate(unsecured(3), { warmUpMs: 10_000 }, async (c) => {
    await filledTopic(c, 't', 5, { replicationFactor: 1 })
    const holder = c.indexOf((await c.admin.describeTopic('t')).ranges[0]?.segments[0]?.replicas[0])
    c.kill(holder)
    await c.sleep(10_000)
    const tookMs = await timed(c, async () =>
      assertEnded(
        await runCli(c, 'delete-topic t --yes', { seed: (holder + 1) % 3 }),
        0,
        /could not be counted/,
      ),
    )
    assert.ok(tookMs < 4000, `${tookMs} ms`)
  }))

test('removals are listed, undone with the printed command, and purged after a question', () =>
  simulate(unsecured(1, WINDOW), async (c) => {
    for (const topic of ['a', 'b']) await filledTopic(c, topic, 5)
    const deleted = await runCli(c, 'delete-topic a --yes')
    const altered = await runCli(c, 'alter-topic b --config retention_ms=2160 --yes')
    assertEnded(
      await runCli(c, 'list-removals'),
      0,
      /a +│ deletion .*Z │ the topic.*\n│ b +│ policy .*retention_ms: 7 d/,
    )
    for (const ran of [deleted, altered]) {
      assertEnded(ran, 0, /until \S+Z, you can undo this/)
      assert.equal(await runPrinted(c, ran), 1)
    }
    assert.equal((await c.admin.listOffsets('a', 'latest'))[0]?.offset, 5)
    assert.equal((await c.admin.describeTopic('b')).policy.retentionMs, 7 * DAY_MS)
    assertEnded(await runCli(c, 'undo a --json'), 1, /NO_PENDING_REMOVAL/)

    const { undo_deadline_ms } = await json(c, 'delete-topic a --yes')
    assertEnded(await runCli(c, 'purge a'), 2, /add --yes/)
    assertEnded(await runCli(c, 'purge a', NO), 1, /the deleted topic a .*\n.*cannot be undone/)
    const [kept] = (await c.admin.listRemovals()).removals
    const removal = {
      topic: 'a',
      topic_id: kept?.topicId,
      kind: 'deletion',
      deadline_ms: undo_deadline_ms,
      bytes: kept?.bytes,
      previous_policy: {},
    }
    assert.deepEqual(await json(c, 'list-removals a'), { window_ms: DAY_MS, removals: [removal] })
    assertEnded(await runCli(c, 'list-removals b'), 0, /nothing to undo/)
    assert.deepEqual(await json(c, 'purge a --yes'), { purged: removal })
    await c.admin.createTopic('a')
  }))

test('undo names the Kafka groups that could start at the end of a partition, and what prevents it', () =>
  simulate(securedKafka('off'), { settings: WINDOW }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 3 } })
    await c.admin.resetOffsets('sdk', 'earliest', { topic: 't', partitions: [0] })
    await resetOffset(await connectAnew(c), 'python', 't', 0)
    await c.admin.deleteTopic('t')
    const undone = await runCli(c, 'undo t')
    assert.match(undone.err, /group python has no commit in 2 partitions/)
    await c.client.producer().send({ topic: 't', partition: 2, value: 'v' })
    assert.equal(await runPrinted(c, undone), 1)
    assert.deepEqual(await committed(c, 'python'), ['t 0 0', 't 1 0', 't 2 0'])
    await c.admin.deleteTopic('t')
    assert.doesNotMatch((await runCli(c, 'undo t')).err, /no commit/)
  }))

test('a purge of a policy change spares a topic that is deleted during the question', () =>
  simulate(unsecured(1, WINDOW), async (c) => {
    await filledTopic(c, 't', 5)
    await c.admin.alterTopic('t', { retentionMs: '2160ms' })
    const confirm = () => c.admin.deleteTopic('t').then(() => true)
    assertEnded(await runCli(c, 'purge t', { confirm }), 1, /changed again/)
    assert.equal((await c.admin.undoRemoval('t')).kind, 'deletion')
  }))

test('alter-topic and reset-offsets ask if the window cannot be looked up', (t) =>
  simulate(unsecured(1, WINDOW), async (c) => {
    await filledTopic(c, 't', 5)
    t.mock.method(c.machine(0).internals.api.topics, 'describeRemovals', () =>
      Promise.reject(new EastGuardError('METADATA_UNAVAILABLE', 'the shard has no leader')),
    )
    const altered = await runCli(c, 'alter-topic t --config retention_ms=2160', NO)
    assertEnded(altered, 1, /was not altered/)
    assert.doesNotMatch(altered.err, /undo window/)
    assertEnded(await runCli(c, 'reset-offsets g latest --topic t', NO), 1, /no offsets were/)
  }))

test('the commands say when a policy is pending, and when an undo brings back one that was changed back', () =>
  simulate(unsecured(1, WINDOW), async (c) => {
    await filledTopic(c, 't', 5)
    await c.admin.alterTopic('t', { cleanupPolicy: 'compact' })
    assertEnded(
      await runCli(c, 'describe-topic t'),
      0,
      /is pending.*cleanup_policy: delete.*eg-cli undo t/,
    )
    assertEnded(
      await runCli(c, 'alter-topic t --config protection=enabled'),
      1,
      /eg-cli list-removals t/,
    )
    await c.admin.alterTopic('t', { cleanupPolicy: 'delete' })
    for (const other of ['delete', 'compact'])
      assertEnded(
        await runCli(c, 'undo t'),
        0,
        new RegExp(`eg-cli purge t.*cleanup_policy: ${other}`),
      )
    await runCli(c, 'purge t --yes')
    assert.doesNotMatch((await runCli(c, 'describe-topic t')).err, /pending/)
  }))
