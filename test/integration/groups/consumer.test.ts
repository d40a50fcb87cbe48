// Commits, callbacks, pause, seek and argument checks of a group consumer.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import type { DeferredRecords, GroupConsumerOptions } from '../../../src/client/group/api.ts'
import { type App, withGroups } from './support.ts'

const P0 = { topic: 't', partition: 0 }

test('a record whose handler throws is not committed', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 3)
    await rig.start({}, async ({ offset }) => {
      await rig.pause(2000)
      if (offset === 1) throw new Error('declined')
    }).ended
    assert.deepEqual(await rig.uncommitted(), ['t:0:1', 't:0:2'])
  }))

test('commit() includes the current record in a handler, but not a failed record in onRevoked', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 4)
    await rig.start(
      { autoCommit: false, stopAtEnd: true },
      ({ offset }, consumer) => offset === 0 && consumer.commit(),
    ).ended
    assert.equal((await rig.uncommitted())[0], 't:0:1')
    const app: App = rig.start(
      { autoCommit: false, onRevoked: () => app.consumer.commit() },
      ({ offset }) => assert.ok(offset < 3, 'declined'),
    )
    await app.ended
    assert.deepEqual(await rig.uncommitted(), ['t:0:3'])
    await assert.rejects(app.consumer.commit(), { code: 'CLOSED' })
  }))

test('commits stop at the first unfinished deferred record, and close waits for them', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 4)
    const work: DeferredRecords[] = []
    const app = rig.start({}, (_, consumer) => work.push(consumer.defer()))
    await rig.until(() => work.length === 4 && work.every(({ active }) => active))
    work[3]?.finish()
    work[1]?.finish()
    const closed = app.consumer.close()
    await rig.pause(2000)
    assert.ok(work.every(({ signal, active }) => signal.aborted && !active))
    work[2]?.abandon()
    work[0]?.finish()
    await closed
    assert.deepEqual(await rig.uncommitted(), ['t:0:2', 't:0:3'])
  }))

test('advancing within a deferred batch commits only its finished records', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 4)
    const consumer = rig.client.consumer({ group: 'g', topics: ['t'], idleTimeoutMs: 1000 })
    for await (const { nextOffset } of consumer.batches()) {
      const work = consumer.defer()
      work.advance(nextOffset - 1)
      work.abandon()
    }
    assert.deepEqual(await rig.uncommitted(), ['t:0:3'])
  }))

test('pause and seek take effect within a batch, and commits follow a seek backwards', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 4)
    const app: App = rig.start(
      { onAssigned: () => app.consumer.seek({ ...P0, offset: 1 }) },
      ({ offset }, consumer) => offset === 2 && consumer.pause([P0]),
    )
    await rig.pause(2000)
    assert.deepEqual([app.seen, app.consumer.position(P0)], [['t:0:1', 't:0:2'], 3])
    app.consumer.resume()
    await rig.pause(2000)
    app.consumer.pause()
    app.consumer.seek({ ...P0, offset: 2 })
    await rig.pause(100)
    await app.consumer.close()
    assert.equal(app.seen.length, 3)
    assert.deepEqual(await rig.uncommitted(), ['t:0:2', 't:0:3'])
  }))

test("from: 'latest' is resolved once per group, not at every consumer start", () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 2)
    await rig.start({ from: 'latest', stopAtEnd: true, autoCommit: false }).ended
    await rig.write('t', 1, 1)
    const app = rig.start({ from: 'latest', stopAtEnd: true })
    await app.ended
    assert.deepEqual(app.seen, ['t:0:2'])
  }))

test('an abort lets the current record finish, and a failing onAssigned stops the consumer', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 2)
    const stop = new AbortController()
    const app = rig.start({ signal: stop.signal }, () => {
      stop.abort()
      return rig.pause(500)
    })
    assert.equal(((await app.ended) as EastGuardError).code, 'ABORTED')
    const error = new Error('no database')
    const failing = rig.start({ onAssigned: () => Promise.reject(error) })
    assert.deepEqual([await failing.ended, failing.seen], [error, []])
    assert.deepEqual(await rig.uncommitted(), ['t:0:1'])
  }))

test('bad input gets a typed error and disturbs no running member', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 1)
    const app = rig.start()
    await rig.until(() => app.seen.length === 1)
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
      assert.throws(() => rig.client.consumer(options), { code })
    }
    assert.equal(
      ((await rig.start({ topic: 'typo' }).ended) as EastGuardError).code,
      'UNKNOWN_TOPIC',
    )
    const foreign = { topic: 't', partition: 1, offset: 0 }
    await assert.rejects(app.consumer.commit([foreign]), { code: 'PARTITION_NOT_OWNED' })
    assert.throws(() => app.consumer.seek(foreign), { code: 'PARTITION_NOT_OWNED' })
    await assert.rejects(
      rig.client.producer().send({ topic: '__eastguard_assignments', key: 'g', value: 'x' }),
      { code: 'TOPIC_PROTECTED' },
    )
    await rig.write('t', 1, 1)
    await rig.until(() => app.seen.length === 2)
    assert.deepEqual(app.revoked, [])
  }))

test('a committed offset below the log start fails with a reset hint, unless a reset is set', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 5)
    await rig.client.admin().resetOffsets('g', { offset: 1 }, { topic: 't' })
    await rig.client.admin().deleteRecords('t', 3)
    const error = (await rig.start().ended) as EastGuardError
    assert.equal(error.code, 'OFFSET_OUT_OF_RANGE')
    assert.match(error.hint, /group 'g' with reset-offsets/)
    const app = rig.start({ stopAtEnd: true, onOffsetOutOfRange: 'earliest' })
    assert.equal(await app.ended, undefined)
    assert.deepEqual(app.seen, ['t:0:3', 't:0:4'])
    assert.deepEqual(await rig.uncommitted(), [])
  }))

test('a consumer alternates between topics that have prefetched batches', () =>
  withGroups(async (rig) => {
    const topics = ['a', 'b']
    for (const topic of topics) {
      await rig.create(topic, 1)
      for (let batch = 0; batch < 6; batch++) await rig.write(topic, 1, 1)
    }
    const app = rig.start({ topics, stopAtEnd: true }, () => rig.pause(100))
    assert.equal(await app.ended, undefined)
    assert.equal(app.seen.length, 12)
    assert.doesNotMatch(app.seen.map((record) => record[0]).join(''), /aaaa|bbbb/)
  }))

test('topics share one commit record, and a deleted topic does not stop the others', () =>
  withGroups(async (rig) => {
    const topics = ['a', 'b', 't']
    for (const topic of topics) await rig.create(topic, 1, 2)
    const app = rig.start({ topics, autoCommit: false })
    await rig.until(() => app.seen.length === 6)
    const stored = async (): Promise<number> => {
      let count = 0
      for await (const _ of rig.client.consumer({ topic: '__eastguard_offsets', stopAtEnd: true }))
        count++
      return count
    }
    const commit = (offset: number): Promise<void> =>
      app.consumer.commit(topics.map((topic) => ({ topic, partition: 0, offset })))
    const before = await stored()
    await commit(1)
    assert.equal(await stored(), before + 1)
    app.consumer.pause()
    await rig.pause(20)
    await rig.client.admin().deleteTopic('a')
    await assert.rejects(commit(2), { code: 'UNKNOWN_TOPIC' })
    const { partitions } = await rig.client.admin().describeGroup('g')
    assert.deepEqual(
      partitions.map(({ committed }) => committed),
      [null, 2, 2],
    )
  }))
