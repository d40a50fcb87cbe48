// Manual and automatic splits and merges on whole brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8 } from '../../../../src/base/bytes.ts'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { ACKS_ALL, append, requestContext } from '../../../../src/broker/api.ts'
import type { RangeView } from '../../../../src/model/topic/metadata.ts'
import { redirectIn } from '../../../../src/model/topic/redirect.ts'
import { batchOf, withOutsider } from '../forwarding/support.ts'
import { withTopic } from './support.ts'

const AUTO = { splitBytesPerSecond: 10_000, splitWindowMs: 2000, mergeWindowMs: 4000 }
const leaderOf = (range: RangeView): string | undefined => range.segments.at(-1)?.replicas[0]

test('producers and a tailing consumer carry on across splits and merges [long]', () =>
  withTopic({}, async ({ world, client, admin, sleep, logs }, active) => {
    const count = 400
    const reading = (async () => {
      let read = 0
      for await (const { partition, offset, value } of client.consumer({ topic: 't' })) {
        assert.equal(fromUtf8(value ?? new Uint8Array()), String(offset * 8 + partition))
        if (++read === count) break
      }
    })()
    const producer = client.producer({ lingerMs: 0 })
    let longestMs = 0
    const writing = Array.from({ length: count }, async (_, n) => {
      await sleep(3 * n)
      const sentMs = world.clock.monotonic()
      const { offset } = await producer.send({ topic: 't', partition: n % 8, value: String(n) })
      assert.equal(offset, Math.floor(n / 8))
      longestMs = Math.max(longestMs, world.clock.monotonic() - sentMs)
    })
    await sleep(200)
    const [left, right] = await admin.splitRange('t', 0, { at: 3 })
    assert.deepEqual([left.endPartition, right.firstPartition, right.parents], [3, 3, [0]])
    assert.notEqual(leaderOf(left), leaderOf(right))
    await sleep(200)
    const [middle, last] = await admin.splitRange('t', right.range)
    await sleep(200)
    const merged = await admin.mergeRanges('t', middle.range, left.range)
    await sleep(200)
    await admin.mergeRanges('t', merged.range, last.range)
    await Promise.all([reading, ...writing])
    assert.equal((await active()).length, 1)
    assert.ok(longestMs <= 100, `a send took ${longestMs} virtual ms`)
    assert.deepEqual(
      logs.filter(({ level }) => level === 'error'),
      [],
    )
  }))

test('a repeated split or merge returns the same result, and an impossible one names the cause', () =>
  withTopic({ maxRanges: 3 }, async ({ admin }, active) => {
    const refused = (call: Promise<unknown>, message: RegExp): Promise<void> =>
      assert.rejects(call, { code: 'RANGE_FIXED', message })
    const both = await Promise.all([0, 1].map(() => admin.splitRange('t', 0, { at: 1 })))
    assert.deepEqual(
      both.flat().map(({ range }) => range),
      [1, 2, 1, 2],
    )
    await refused(admin.splitRange('t', 0, { at: 2 }), /replaced by 1 and 2/)
    await refused(admin.splitRange('t', 9), /has no range 9/)
    await refused(admin.splitRange('t', 1), /\(partition 0\).*cannot be split/)
    await refused(admin.splitRange('t', 2, { at: 8 }), /at partition 8/)
    await admin.splitRange('t', 2)
    await refused(admin.splitRange('t', 4), /max_ranges is 3/)
    await refused(admin.mergeRanges('t', 1, 4), /not neighbours/)
    await refused(admin.mergeRanges('t', 1, 1), /not neighbours/)
    assert.equal((await admin.mergeRanges('t', 3, 4)).range, 5)
    assert.equal((await admin.mergeRanges('t', 3, 4)).range, 5)
    assert.equal((await active()).length, 2)
    await admin.createTopic('fixed', { policy: { rangeMode: 'fixed' } })
    await refused(admin.splitRange('fixed', 0), /range_mode fixed/)
  }))

test('retention drops a parent range while its last leader is down', () =>
  withTopic({ retentionMs: 5000 }, async ({ client, admin, brokers, sleep }, active) => {
    await client.producer().send({ topic: 't', partition: 7, value: 'old' })
    const [leader] = (await active()).map(leaderOf)
    await admin.splitRange('t', 0)
    await brokers.find(({ nodeId }) => nodeId === leader)?.stop()
    await sleep(15_000)
    const { ranges, logStartOffsets } = await admin.describeTopic('t')
    assert.deepEqual(
      ranges.map(({ range }) => range),
      [1, 2],
    )
    assert.equal(logStartOffsets[7], 1)
  }))

test('a topic grows to max_ranges under load and returns to one range [long]', () =>
  withTopic({ ...AUTO, maxRanges: 4 }, async ({ client, sleep, logs }, active) => {
    const producer = client.producer()
    for (let n = 0; n < 200; n++) {
      await producer.send({ topic: 't', partition: n % 8, value: new Uint8Array(5000) })
      await sleep(50)
    }
    assert.equal((await active()).length, 4)
    const splits = logs.filter(({ message }) => message === 'splitting a busy range')
    assert.equal(splits.length, 3)
    assert.ok(splits.every(({ fields }) => Number(fields['bytesPerSecond']) >= 10_000))
    assert.ok(logs.some(({ message }) => message.includes('raise max_ranges')))
    await sleep(20_000)
    assert.equal((await active()).length, 1)
  }))

test('a hot partition is reported once and causes no split', () =>
  withTopic(AUTO, async ({ client, sleep, logs }, active) => {
    const producer = client.producer()
    for (let n = 0; n < 40; n++) {
      await producer.send({ topic: 't', partition: 5, value: new Uint8Array(10_000) })
      await producer.send({ topic: 't', partition: n % 8, value: 'small' })
      await sleep(200)
    }
    assert.equal((await active()).length, 1)
    const reports = logs.filter(({ message }) => message.startsWith('one partition has most'))
    assert.deepEqual(
      reports.map(({ fields }) => fields['partition']),
      [5],
    )
  }))

test('a busy single-partition topic logs advice to add partitions, and splits once they are added [long]', () =>
  withTopic({ ...AUTO, partitions: 1 }, async ({ client, admin, sleep, logs }, active) => {
    const producer = client.producer()
    const writeTo = async (partitions: number): Promise<void> => {
      for (let n = 0; n < 40; n++) {
        await producer.send({ topic: 't', partition: n % partitions, value: new Uint8Array(5000) })
        await sleep(200)
      }
    }
    await writeTo(1)
    const report = logs.find(({ message }) => message.startsWith('one partition has most'))
    assert.match(report?.message ?? '', /add partitions/)
    await admin.addPartitions('t', 2)
    await writeTo(2)
    assert.equal((await active()).length, 2)
  }))

test("a batch that waits during a split is stored or redirected to the child's leader", () =>
  withOutsider({ partitions: 2 }, async ({ client, leader, topicId, sleep }) => {
    const writing = Array.from({ length: 200 }, async (_, n) => {
      await sleep(n)
      const partition = n % 2
      const [result] = await append(leader.api.records, requestContext(), {
        acks: ACKS_ALL,
        timeoutMs: 20_000,
        batches: [{ topicId, partition, batch: batchOf(n) }],
      })
      return { partition, result }
    })
    await sleep(20)
    const children = await client.admin().splitRange('t', 0)
    let waited = 0
    for (const { partition, result } of await Promise.all(writing)) {
      if (!(result instanceof EastGuardError)) continue
      assert.equal(result.code, 'NOT_LEADER')
      assert.equal(
        redirectIn(result).brokers[0]?.nodeId,
        children[partition]?.segments[0]?.replicas[0],
      )
      if (result.message.includes('was split or merged')) waited++
    }
    assert.ok(waited > 0, 'no batch was waiting when the parent closed')
  }))
