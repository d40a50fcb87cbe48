// The progress of `run`, from the SDK's calls to the offsets log and back.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB } from '../../../src/model/topic/policy.ts'
import { OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, startApp, withTopic } from './support.ts'

test('progress and requests survive the loss of each broker, and a claim keeps them [long]', () =>
  simulate({ warmUpMs: 8000, settings: { defaultReplicationFactor: 3 } }, async (c) => {
    await createFilled(c, 't', 2)
    const first = await claimAll(c.client)
    const progress = waitingAt([3, 5])
    assert.deepEqual(await first.commit(3, progress), ['stored'])
    await first.retry(5)
    const id = (await first.requests())[0]?.id ?? 0
    for (const broker of [0, 1, 2]) {
      c.kill(broker)
      assert.deepEqual(await (await claimAll(c.client, 't', 'g', 2)).fetch(), [
        { progress, requests: [{ id, action: 'retry', offset: 5 }] },
        { progress: undefined, requests: [] },
      ])
      await c.start(broker)
      await c.sleep(10_000)
    }
    const next = await claimAll(c.client, 't', 'g', 2)
    await next.commit(3, waitingAt([3], { epoch: 2, appliedRequest: id }))
    assert.deepEqual(await next.requests(), [])
  }))

test('12,000 keys with long and distinct errors fit the smallest frame, and the oldest keep their texts', () =>
  simulate(ONE_BROKER, { settings: { frameBytesMax: 2 * MIB } }, async (c) => {
    await createFilled(c, 't', 1)
    const owner = await claimAll(c.client)
    const progress = waitingAt(numbers(12_000), {}, (offset) => ({
      error: `${offset}`.padEnd(200, '語'),
    }))
    assert.deepEqual(await owner.commit(0, progress), ['stored'])
    const stored = (await owner.fetch())?.[0]?.progress
    const kept = stored?.records.findIndex(({ error }) => error === '') ?? 0
    assert.ok(kept > 100)
    const records = progress.records.map((each, i) => (i < kept ? each : { ...each, error: '' }))
    assert.deepEqual(stored, { ...progress, records })
  }))

test('offsets are committed although their progress is too large or invalid, and the older progress stays', () =>
  simulate(ONE_BROKER, { settings: { frameBytesMax: 2 * MIB } }, async (c) => {
    await createFilled(c, 't', 5)
    const owner = await claimAll(c.client)
    const old = waitingAt([1])
    await owner.commit(1, old, old, old, old, old)
    const next = { sequence: 2 }
    const outcomes = await owner.commit(
      2,
      waitingAt(numbers(100_000), next),
      waitingAt(numbers(25_000), next),
      waitingAt([5, 4], next),
      waitingAt([4], next, () => ({ dueAtMs: Infinity })),
      waitingAt([4], next),
    )
    assert.deepEqual(outcomes, ['refused', 'refused', 'refused', 'refused', 'stored'])
    assert.deepEqual((await claimAll(c.client)).claimed, [2, 2, 2, 2, 2])
    const stored = (await owner.fetch())?.map(({ progress }) => progress)
    assert.deepEqual(stored, [old, old, old, old, waitingAt([4], next)])
  }))

test('an iterator repeats the records after the committed offset, and its commit discards the progress', () =>
  withTopic({ records: 6 }, async (c) => {
    const owner = await claimAll(c.client, 't', 'g', 0)
    await owner.commit(3, waitingAt([3]))
    await owner.retry(3)
    const app = startApp(c, { stopAtEnd: true })
    await app.ended
    assert.deepEqual(app.seen, ['t:0:3', 't:0:4', 't:0:5'])
    assert.deepEqual(await owner.fetch(), [{ progress: undefined, requests: [] }])
  }))

test('a recreated topic has no progress', () =>
  withTopic({}, async (c) => {
    await (await claimAll(c.client)).commit(3, waitingAt([3]))
    await c.admin.deleteTopic('t')
    await createFilled(c, 't', 1)
    assert.deepEqual(await (await claimAll(c.client)).fetch(), [
      { progress: undefined, requests: [] },
    ])
  }))

test('progress follows its offsets partition through a split and a restart', () =>
  withTopic({}, async (c) => {
    const owner = await claimAll(c.client)
    await owner.commit(3, waitingAt([3]))
    const { ranges } = await c.admin.describeTopic(OFFSETS_TOPIC)
    for (const { range } of ranges) await c.admin.splitRange(OFFSETS_TOPIC, range)
    await c.start(0)
    assert.deepEqual(await owner.fetch(), [{ progress: waitingAt([3]), requests: [] }])
  }))

test("a former owner's late fetch does not keep the progress that its successor bypasses", () =>
  withTopic({ records: 6 }, async (c) => {
    const former = await claimAll(c.client)
    await former.commit(3, waitingAt([3]))
    await claimAll(c.connect(), 't', 'g', 2)
    await former.fetch()
    const stored = await (await claimAll(c.connect(), 't', 'g', 3)).fetch()
    assert.deepEqual(stored, [{ progress: undefined, requests: [] }])
  }))

test('a pending retry of all records reaches a worker of release 0.4.0 as a request for each', () =>
  withTopic({ records: 6 }, async (c) => {
    const offsets = numbers(2000)
    await (await claimAll(c.client)).commit(0, waitingAt(offsets, { claimEpoch: 1 }))
    await c.admin.retryAllRecords('g')
    const next = await claimAll(c.client, 't', 'g', 2)
    let appliedRequest = (await next.fetch())?.[0]?.requests[0]?.id ?? assert.fail()
    await next.commit(0, waitingAt(offsets, { epoch: 2, appliedRequest }))
    const retried: number[] = []
    for (const { id, offset } of await next.requests()) {
      if (id > appliedRequest) retried.push(offset)
      appliedRequest = id
    }
    assert.equal(retried.join(), offsets.join())
    await next.commit(0, waitingAt(offsets, { epoch: 2, sequence: 2, appliedRequest }))
    assert.deepEqual(await next.requests(), [])
  }))
