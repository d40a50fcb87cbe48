// Commits, callbacks, pause, seek and argument checks of a group consumer.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import type { DeferredRecords, GroupConsumerOptions } from '../../../src/client/group/api.ts'
import { readAll } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'
import {
  type App,
  createFilled,
  ONE_BROKER,
  startApp,
  uncommittedOf,
  withTopic,
  writeEach,
} from './support.ts'

const P0 = { topic: 't', partition: 0 }

test('a record whose handler throws is not committed', () =>
  withTopic({ records: 3 }, async (c) => {
    await startApp(c, {}, async ({ offset }) => {
      await c.sleep(2000)
      if (offset === 1) throw new Error('declined')
    }).ended
    assert.deepEqual(await uncommittedOf(c), ['t:0:1', 't:0:2'])
  }))

test('commit() includes the current record in a handler, but not a failed record in onRevoked', () =>
  withTopic({ records: 4 }, async (c) => {
    await startApp(
      c,
      { autoCommit: false, stopAtEnd: true },
      ({ offset }, consumer) => offset === 0 && consumer.commit(),
    ).ended
    assert.equal((await uncommittedOf(c))[0], 't:0:1')
    const app: App = startApp(
      c,
      { autoCommit: false, onRevoked: () => app.consumer.commit() },
      ({ offset }) => assert.ok(offset < 3, 'declined'),
    )
    await app.ended
    assert.deepEqual(await uncommittedOf(c), ['t:0:3'])
    await assert.rejects(app.consumer.commit(), { code: 'CLOSED' })
  }))

test('commits stop at the first unfinished deferred record, and close waits for them', () =>
  withTopic({ records: 4 }, async (c) => {
    const work: DeferredRecords[] = []
    const app = startApp(c, {}, (_, consumer) => work.push(consumer.defer()))
    await c.until(() => work.length === 4 && work.every(({ active }) => active), 500)
    work[3]?.finish()
    work[1]?.finish()
    const closed = app.consumer.close()
    await c.sleep(2000)
    assert.ok(work.every(({ signal, active }) => signal.aborted && !active))
    work[2]?.abandon()
    work[0]?.finish()
    await closed
    assert.deepEqual(await uncommittedOf(c), ['t:0:2', 't:0:3'])
  }))

test('advancing within a deferred batch commits only its finished records', () =>
  withTopic({ records: 4 }, async (c) => {
    const consumer = c.client.consumer({ group: 'g', topics: ['t'], idleTimeoutMs: 1000 })
    for await (const { nextOffset } of consumer.batches()) {
      const work = consumer.defer()
      work.advance(nextOffset - 1)
      work.abandon()
    }
    assert.deepEqual(await uncommittedOf(c), ['t:0:3'])
  }))

test('pause and seek take effect within a batch, and commits follow a seek backwards', () =>
  withTopic({ records: 4 }, async (c) => {
    const app: App = startApp(
      c,
      { onAssigned: () => app.consumer.seek({ ...P0, offset: 1 }) },
      ({ offset }, consumer) => offset === 2 && consumer.pause([P0]),
    )
    await c.sleep(2000)
    assert.deepEqual([app.seen, app.consumer.position(P0)], [['t:0:1', 't:0:2'], 3])
    app.consumer.resume()
    await c.sleep(2000)
    app.consumer.pause()
    app.consumer.seek({ ...P0, offset: 2 })
    await c.sleep(100)
    await app.consumer.close()
    assert.equal(app.seen.length, 3)
    assert.deepEqual(await uncommittedOf(c), ['t:0:2', 't:0:3'])
  }))

test("from: 'latest' is resolved once per group, not at every consumer start", () =>
  withTopic({ records: 2 }, async (c) => {
    await startApp(c, { from: 'latest', stopAtEnd: true, autoCommit: false }).ended
    await writeEach(c, 't', 1, 1)
    const app = startApp(c, { from: 'latest', stopAtEnd: true })
    await app.ended
    assert.deepEqual(app.seen, ['t:0:2'])
  }))

test('an abort lets the current record finish, and a failing onAssigned stops the consumer', () =>
  withTopic({ records: 2 }, async (c) => {
    const stop = new AbortController()
    const app = startApp(c, { signal: stop.signal }, () => {
      stop.abort()
      return c.sleep(500)
    })
    assert.equal(((await app.ended) as EastGuardError).code, 'ABORTED')
    const error = new Error('no database')
    const failing = startApp(c, { onAssigned: () => Promise.reject(error) })
    assert.deepEqual([await failing.ended, failing.seen], [error, []])
    assert.deepEqual(await uncommittedOf(c), ['t:0:1'])
  }))

test('bad input gets a typed error and disturbs no running member', () =>
  withTopic({ records: 1 }, async (c) => {
    const app = startApp(c)
    await c.until(() => app.seen.length === 1, 500)
    const cases: [object, string][] = [
      [{ group: '' }, 'INVALID_GROUP_NAME'],
      [{ topic: 'a b' }, 'INVALID_TOPIC_NAME'],
      [{ topics: ['t'] }, 'INVALID_ARGUMENT'],
      [{ topic: undefined, pattern: 't.*' }, 'INVALID_ARGUMENT'],
      [{ partitions: [0] }, 'INVALID_ARGUMENT'],
      [{ sessionTimeoutMs: 3 }, 'INVALID_ARGUMENT'],
      [{ prefetchBytes: 0 }, 'INVALID_ARGUMENT'],
    ]
    for (const [bad, code] of cases) {
      const options: GroupConsumerOptions = { group: 'g', topic: 't', ...bad }
      assert.throws(() => c.client.consumer(options), { code })
    }
    assert.equal(
      ((await startApp(c, { topic: 'typo' }).ended) as EastGuardError).code,
      'UNKNOWN_TOPIC',
    )
    const foreign = { topic: 't', partition: 1, offset: 0 }
    await assert.rejects(app.consumer.commit([foreign]), { code: 'PARTITION_NOT_OWNED' })
    assert.throws(() => app.consumer.seek(foreign), { code: 'PARTITION_NOT_OWNED' })
    await assert.rejects(
      c.client.producer().send({ topic: '__eastguard_assignments', key: 'g', value: 'x' }),
      { code: 'TOPIC_PROTECTED' },
    )
    await writeEach(c, 't', 1, 1)
    await c.until(() => app.seen.length === 2, 500)
    assert.deepEqual(app.revoked, [])
  }))

test('a committed offset below the log start fails with a reset hint, unless a reset is set', () =>
  withTopic({ records: 5 }, async (c) => {
    await c.admin.resetOffsets('g', { offset: 1 }, { topic: 't' })
    await c.admin.deleteRecords('t', 3)
    const error = (await startApp(c).ended) as EastGuardError
    assert.equal(error.code, 'OFFSET_OUT_OF_RANGE')
    assert.match(error.hint, /group 'g' with reset-offsets/)
    const app = startApp(c, { stopAtEnd: true, onOffsetOutOfRange: 'earliest' })
    assert.equal(await app.ended, undefined)
    assert.deepEqual(app.seen, ['t:0:3', 't:0:4'])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a consumer alternates between topics that have prefetched batches', () =>
  simulate(ONE_BROKER, async (c) => {
    const topics = ['a', 'b']
    for (const topic of topics) {
      await createFilled(c, topic, 1)
      for (let batch = 0; batch < 6; batch++) await writeEach(c, topic, 1, 1)
    }
    const app = startApp(c, { topics, stopAtEnd: true }, () => c.sleep(100))
    assert.equal(await app.ended, undefined)
    assert.equal(app.seen.length, 12)
    assert.doesNotMatch(app.seen.map((record) => record[0]).join(''), /aaaa|bbbb/)
  }))

test('topics share one commit record, and a deleted topic does not stop the others', () =>
  simulate(ONE_BROKER, async (c) => {
    const topics = ['a', 'b', 't']
    for (const topic of topics) await createFilled(c, topic, 1, 2)
    const app = startApp(c, { topics, autoCommit: false })
    await c.until(() => app.seen.length === 6, 500)
    const stored = async () => (await readAll(c.client, '__eastguard_offsets')).length
    const commit = (offset: number): Promise<void> =>
      app.consumer.commit(topics.map((topic) => ({ topic, partition: 0, offset })))
    const before = await stored()
    await commit(1)
    assert.equal(await stored(), before + 1)
    app.consumer.pause()
    await c.sleep(20)
    await c.admin.deleteTopic('a')
    await assert.rejects(commit(2), { code: 'UNKNOWN_TOPIC' })
    const { partitions } = await c.admin.describeGroup('g')
    assert.deepEqual(
      partitions.map(({ committed }) => committed),
      [null, 2, 2],
    )
  }))
