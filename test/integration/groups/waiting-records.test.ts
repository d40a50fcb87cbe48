// What operators see of a group's progress, and their requests.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiGroupProgress } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { describeProgressDetails } from '../../../src/wire/native/groups.ts'
import { addUser, connectionOf, groupGrant, login, topicGrant } from '../../support/access.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'
import { secured, unsecured, WITH_HTTP } from '../../support/setups.ts'
import { alertOf, simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { createFilled, ONE_BROKER, values, withTopic, writeEach } from './support.ts'

/** Rounded down to ten seconds. */
async function agesOf(c: Cluster): Promise<(number | null)[]> {
  const { partitions } = await c.admin.describeProgress('g')
  return partitions.map(({ oldestUnfinishedAgeMs: ms }) => ms && 10 * Math.floor(ms / 10_000))
}

test('the age counts from the append of the first retained record, also of one that no owner has read', () =>
  simulate({ warmUpMs: 8000 }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 3, ranges: 3, replicationFactor: 1 } })
    await (await claimAll(c.client)).commit(
      0,
      ...numbers(3).map(() => waitingAt([], { position: 0 })),
    )
    assert.deepEqual(await agesOf(c), [0, 0, 0])
    await c.client
      .producer()
      .sendBatch(
        numbers(3).map((partition) => ({ topic: 't', partition, value: 'v', timestamp: 1 })),
      )
    await c.sleep(11_000)
    await writeEach(c, 't', 2, 1)
    await c.sleep(11_000)
    assert.deepEqual(await agesOf(c), [20, 20, 20])
    for (const partition of numbers(3))
      await c.admin.deleteRecords('t', 1, { partitions: [partition] })
    assert.deepEqual(await agesOf(c), [10, 10, 0])
    for (const { metrics } of c.machines)
      assert.doesNotMatch(await metrics.render(), /consumed_records_total\{topic="t"\} [1-9]/)
  }))

for (const timestamp of [undefined, 1, 2 ** 45])
  test(`a quiet time before a restart does not age a later record with the timestamp ${timestamp}`, () =>
    simulate(unsecured(1), async (c) => {
      await createFilled(c, 't', 1, 1)
      await (await claimAll(c.client)).commit(1, waitingAt([], { position: 1 }))
      await c.sleep(100_000)
      c.kill(0)
      await c.start(0)
      await c.sleep(40_000)
      await c.client.producer().send({ topic: 't', value: 'v', ...(timestamp && { timestamp }) })
      await c.sleep(11_000)
      const [age] = await agesOf(c)
      // With a wrong timestamp, the age counts from the last measurement of the lag before the append.
      assert.ok(age === 10 || (timestamp !== undefined && age === 20), `${age}`)
    }))

test("after a restart, a record is new although its producer's clock is a little ahead", () =>
  simulate(unsecured(1), async (c) => {
    await createFilled(c, 't', 1, 1)
    await c.sleep(100_000)
    c.kill(0)
    await c.start(0)
    await c.sleep(40_000)
    const timestamp = Math.floor(c.world.clock.wall()) + 4000
    await c.client.producer().send({ topic: 't', value: 'v', timestamp })
    await (await claimAll(c.client)).commit(1, waitingAt([], { position: 1 }))
    assert.deepEqual(await agesOf(c), [0])
  }))

test('aborted records, markers and open transactions have no age', () =>
  withTopic({}, async (c) => {
    await (await claimAll(c.client)).commit(0, waitingAt([], { position: 0 }))
    await (await openTransaction(c.client, [{ topic: 't', value: 'v' }])).abort()
    await c.sleep(11_000)
    const open = await openTransaction(c.client, [{ topic: 't', value: 'v' }])
    await c.sleep(11_000)
    assert.deepEqual(await agesOf(c), [0])
    await open.commit()
    await c.sleep(1000)
    assert.deepEqual(await agesOf(c), [10])
  }))

test('after compaction, the age is that of the first record that remains', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await (await claimAll(c.client)).commit(0, waitingAt([], { position: 0 }))
    for (const key of ['a', 'b', 'a']) {
      await c.client.producer().send({ topic: 't', key, value: 'v' })
      await c.sleep(11_000)
    }
    await c.admin.compactTopic('t')
    assert.deepEqual(await agesOf(c), [20])
  }))

test('RecordUnfinished fires for stopped groups with progress, and unnamed ages are not summed [long]', () =>
  simulate(ONE_BROKER, { settings: { metricsNames: false }, deadlineMs: 4_000_000 }, async (c) => {
    await createFilled(c, 't', 1, 1)
    await c.admin.resetOffsets('plain', 'earliest', { topic: 't' })
    const owners = [await claimAll(c.client), await claimAll(c.client, 't', 'h')]
    for (const owner of owners) await owner.commit(0, waitingAt([0]))
    await c.sleep(3_550_000)
    assert.equal(await alertOf(c, 'RecordUnfinished'), undefined)
    await c.sleep(80_000)
    assert.match((await alertOf(c, 'RecordUnfinished')) ?? '', /group [gh] .* 60 minutes old/)
    assert.match(
      await c.machine().metrics.render(),
      /oldest_unfinished_seconds\{group=""\} 36\d\d\b/,
    )
    for (const owner of owners) await owner.commit(1, waitingAt([]))
    await c.sleep(20_000)
    assert.equal(await alertOf(c, 'RecordUnfinished'), undefined)
  }))

test('error texts leave the broker only for users with the grants of a member, and requests are audited', () =>
  simulate(secured(1), async (c) => {
    await createFilled(c, 't', 1, 5)
    await (await claimAll(c.client)).commit(3, waitingAt([3]))
    const cases = [
      [[groupGrant('consume', 'g')], []],
      [[groupGrant('describe', 'g'), topicGrant('consume', 't')], [null]],
      [[groupGrant('consume', 'g'), topicGrant('describe', 't')], [null]],
      [[groupGrant('consume', 'g'), topicGrant('consume', 't')], ['Error: mailbox full']],
    ] as const
    for (const [i, [grants, errors]] of cases.entries()) {
      const user = await addUser(c, `user${i}`, ...grants)
      const { waitingRecords } = await user.admin().describeProgress('g')
      assert.deepEqual(
        waitingRecords.map(({ error }) => error),
        errors,
      )
      const { partitions } = await connectionOf(c, login(`user${i}`)).request(
        describeProgressDetails,
        { group: 'g' },
        5000,
      )
      assert.equal(
        Buffer.from(partitions[0]?.progress ?? []).includes('mailbox'),
        Boolean(errors[0]),
      )
    }
    await c.admin.giveUpRecord('g', { topic: 't', partition: 0, offset: 3 })
    const audited = c.logs.filter(({ fields }) => fields['call'] === 'offsets.addRecordRequest')
    assert.deepEqual(
      audited.map(({ fields: { user, group, topic, outcome } }) => [user, group, topic, outcome]),
      [['admin', 'g', 't', 'ok']],
    )
    assert.match(
      JSON.stringify(audited[0]?.fields['request']),
      /give-up.*partition\W+0.*offset\W+3/,
    )
  }))

test('HTTP pages through 10,000 waiting records with the suspect first, and stores requests', () =>
  simulate(unsecured(1, { ...WITH_HTTP, defaultReplicationFactor: 1 }), async (c) => {
    const http = new HttpClient(c)
    assert.equal((await http.send('GET /v1/groups/g/progress')).status, 404)
    await createFilled(c, 't', 1, 5)
    const progress = waitingAt(numbers(10_001), { isFull: true }, (offset) =>
      offset === 77 ? { state: 'suspect' } : {},
    )
    await (await claimAll(c.client)).commit(1, progress)
    const at = { topic: 't', partition: 0 }
    await http.ok('POST /v1/groups/g/give-up', { ...at, offset: 77 })
    await http.ok('POST /v1/groups/g/retry', { ...at, offset: 1 })
    assert.equal((await http.send('POST /v1/groups/g/retry', { ...at, offset: 0 })).status, 409)
    const { partitions, waitingRecords } = await http.ok<ApiGroupProgress>(
      'GET /v1/groups/g/progress?limit=3',
    )
    assert.deepEqual([waitingRecords.total, partitions[0]?.isFull], [10_000, true])
    assert.deepEqual(
      waitingRecords.items.map(({ offset, pendingRequest }) => `${offset} ${pendingRequest}`),
      ['77 give-up', '1 retry', '2 null'],
    )
  }))

test('a running worker applies requests, and a stopped one when it starts', () =>
  withTopic({ records: 3 }, async (c) => {
    await createFilled(c, 'failed', 1)
    const calls: number[] = []
    const start = () => {
      const consumer = c.client.consumer({ group: 'g', topic: 't' })
      const ended = consumer.run({
        nonBlockingRetries: true,
        retry: { attempts: 9, backoffMs: 3_600_000, backoffMaxMs: 3_600_000 },
        deadLetterTopic: 'failed',
        eachRecord({ offset }, { attempt }) {
          calls.push(offset)
          if (attempt === 1) throw new Error('not now')
        },
      })
      return () => consumer.close().then(() => ended)
    }
    const untilWaiting = (offsets: string) =>
      c.until(async () => {
        const { waitingRecords } = await c.admin.describeProgress('g')
        return waitingRecords.map(({ offset }) => offset).join() === offsets
      })
    const at = (offset: number) => ({ topic: 't', partition: 0, offset })
    const stop = start()
    await c.until(() => calls.length === 3)
    await untilWaiting('0,1,2')
    await c.admin.retryRecord('g', at(1))
    await c.admin.giveUpRecord('g', at(2))
    await untilWaiting('0')
    await stop()
    await c.admin.giveUpRecord('g', at(0))
    const stopAgain = start()
    await untilWaiting('')
    await stopAgain()
    assert.deepEqual(
      [calls, await values(c, 'failed')],
      [
        [0, 1, 2, 1],
        ['v2', 'v0'],
      ],
    )
  }))

test('retrying all records needs the grants of a member', () =>
  simulate(secured(1), async (c) => {
    await createFilled(c, 't', 1, 1)
    await (await claimAll(c.client)).commit(0, waitingAt([0], { claimEpoch: 1 }))
    const viewer = await addUser(
      c,
      'viewer',
      groupGrant('describe', 'g'),
      topicGrant('describe', 't'),
    )
    await assert.rejects(viewer.admin().retryAllRecords('g'), /consume/)
    assert.equal(await c.admin.retryAllRecords('g'), 1)
  }))

test('a record that was given up is not retried, before or after its owner has seen the request', () =>
  withTopic({ records: 9 }, async (c) => {
    const owner = await claimAll(c.client)
    const changes = [{}, { state: 'given-up' }, {}, { lastOffset: 5 }] as const
    await owner.commit(
      0,
      waitingAt([0, 1, 2, 3], { position: 6 }, (offset) => changes[offset] ?? {}),
    )
    const at = (offset: number) => ({ topic: 't', partition: 0, offset })
    for (const offset of [0, 4]) await c.admin.giveUpRecord('g', at(offset))
    for (const offset of [0, 1, 3, 4])
      await assert.rejects(c.admin.retryRecord('g', at(offset)), {
        code: 'RECORD_NOT_WAITING',
        message: /was given up/,
      })
    assert.equal(await c.admin.retryAllRecords('g'), 1)
    const requests = (await owner.requests()).map(({ action, offset }) => `${action} ${offset}`)
    assert.deepEqual(requests, ['give-up 0', 'give-up 4', 'retry 2'])
  }))
