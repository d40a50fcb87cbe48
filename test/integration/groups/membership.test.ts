// Joining, leaving, eviction and subscriptions of group consumers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import { type App, createFilled, startApp, uncommittedOf, withTopic, writeEach } from './support.ts'

function owned({ consumer }: App): number[] {
  return consumer
    .assignment()
    .map(({ partition }) => partition)
    .sort((a, b) => a - b)
}

test('members share a topic and rebalance without duplicates; another group reads all of it', () =>
  withTopic({ partitions: 8, records: 50 }, async (c) => {
    const audit = startApp(c, { group: 'audit' })
    const a = startApp(c, {}, () => c.sleep(5))
    await c.until(() => a.seen.length > 20, 500)
    const b = startApp(c, {}, () => c.sleep(5))
    await c.until(() => owned(a).length === 4 && b.seen.length > 0, 500)
    assert.deepEqual(a.revoked, ['rebalance 4'])
    await c.sleep(2000)
    await writeEach(c, 't', 8, 1)
    await c.sleep(100)
    void a.consumer.close()
    await c.until(() => owned(b).length === 8, 500)
    await c.sleep(500)
    assert.equal(audit.seen.length, 408)
    assert.deepEqual([...a.seen, ...b.seen].sort(), audit.seen.sort())
    assert.deepEqual([...a.warnings, ...b.warnings], [])
  }))

test("a crashed member's partitions are reassigned after its session timeout, within 5 s by default", () =>
  withTopic({ partitions: 8 }, async (c) => {
    const a = startApp(c)
    const crashing = [startApp(c), startApp(c), startApp(c, { sessionTimeoutMs: 10_000 })]
    await c.sleep(2200)
    for (const { process } of crashing) process.kill()
    await c.sleep(5000)
    assert.ok(owned(a).length > 2 && owned(a).length <= 4)
    await c.until(() => owned(a).length === 8, 7000)
  }))

test('a blocked member is evicted, logs a warning and rejoins with a growing back-off', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const [a, b] = [startApp(c), startApp(c)]
    await c.sleep(500)
    for (const backoffMs of [0, 1000, 2000]) {
      a.revoked.length = 0
      a.process.pause()
      await writeEach(c, 't', 2, 1)
      await c.sleep(6000)
      a.process.resume()
      await c.until(() => a.revoked.includes('lost 1'), 500)
      await c.sleep(0.9 * backoffMs)
      if (backoffMs > 0) assert.deepEqual(owned(a), [])
      await c.until(() => owned(a).length === 1 && owned(b).length === 1, 500)
    }
    assert.match(a.warnings.join(), /evicted/)
    assert.deepEqual([a.seen.length, b.seen.length], [0, 6])
  }))

test('a sole member whose event loop was blocked logs a warning and keeps consuming', () =>
  withTopic({}, async (c) => {
    const a = startApp(c)
    await c.sleep(500)
    a.process.pause()
    await writeEach(c, 't', 1, 1)
    await c.sleep(6000)
    a.process.resume()
    await c.until(() => a.seen.length === 1, 500)
    assert.match(a.warnings.join(), /event loop was blocked/)
  }))

test('a slow handler causes no eviction, and delays a rebalance by at most releaseTimeoutMs', () =>
  withTopic({ partitions: 2, records: 1 }, async (c) => {
    const a = startApp(c, { releaseTimeoutMs: 20_000 }, (_, consumer) => consumer.defer())
    await c.until(() => a.seen.length === 2, 500)
    const b = startApp(c, {}, () => c.sleep(30_000))
    await c.sleep(15_000)
    await writeEach(c, 't', 2, 1)
    await c.until(() => a.seen.length === 3, 500)
    assert.equal(b.seen.length, 0)
    await c.until(() => b.seen.length === 1, 6000)
    assert.match(b.seen.join(), /:0$/)
    await c.until(() => b.seen.length === 2, 31_000)
    assert.deepEqual([a.revoked, b.revoked], [['rebalance 1'], []])
  }))

test('a static member restarts without a rebalance and fences its predecessor', () =>
  withTopic({ partitions: 8 }, async (c) => {
    const options = { instanceId: 'one', sessionTimeoutMs: 60_000 }
    const first = startApp(c, options)
    await c.sleep(500)
    const other = startApp(c)
    await c.until(() => owned(other).length === 4, 500)
    const share = owned(first).join()
    await first.consumer.close({ leaveGroup: false })
    await c.sleep(10_000)
    const second = startApp(c, options)
    await c.until(() => owned(second).join() === share, 500)
    second.process.kill()
    const third = startApp(c, options)
    await c.until(() => owned(third).join() === share, 4000)
    const fourth = startApp(c, options)
    await c.until(() => owned(fourth).join() === share, 500)
    assert.equal(((await third.ended) as EastGuardError).code, 'INSTANCE_FENCED')
    assert.deepEqual(other.revoked, [])
  }))

test('new partitions, matching topics and recreated topics are read from their start', () =>
  withTopic({ records: 2 }, async (c) => {
    const a = startApp(c, { pattern: /^t/g, from: 'latest' })
    await c.until(() => owned(a).length === 1, 500)
    await c.admin.addPartitions('t', 2)
    await writeEach(c, 't', 2, 1)
    await createFilled(c, 't2', 1, 1)
    await createFilled(c, 'other', 1, 1)
    await c.sleep(7000)
    assert.deepEqual(a.seen.splice(0).sort(), ['t2:0:0', 't:0:2', 't:1:0'])
    await c.admin.deleteTopic('t2')
    await createFilled(c, 't2', 1, 2)
    await c.sleep(7000)
    assert.deepEqual(a.seen, ['t2:0:0', 't2:0:1'])
  }))

test('stopAtEnd waits for the partitions of a member that crashed earlier', () =>
  withTopic({}, async (c) => {
    const crashed = [startApp(c), startApp(c), startApp(c)]
    await c.sleep(500)
    for (const { process } of crashed) process.kill()
    await writeEach(c, 't', 1, 1)
    assert.deepEqual(await uncommittedOf(c), ['t:0:0'])
  }))

test('a consumer that closes while it joins leaves no member behind [long]', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const other = startApp(c)
    await c.until(() => owned(other).length === 2, 500)
    for (let ms = 0; ms < 30; ms += 0.25) {
      const app = startApp(c, { sessionTimeoutMs: 60_000 })
      await c.sleep(ms)
      await app.consumer.close()
      await c.sleep(100)
      const { members } = await c.admin.describeGroup('g')
      assert.equal(members.length, 1, `closed after ${ms} ms`)
    }
  }))

test('onAssigned and onRevoked do not overlap when a member is evicted and rejoins', () =>
  withTopic({ partitions: 2 }, async (c) => {
    startApp(c)
    const calls: string[] = []
    const slow = async (name: string): Promise<void> => {
      calls.push(name)
      await c.sleep(10_000)
      calls.push('done')
    }
    const app = startApp(c, {
      onAssigned: () => slow('assigned'),
      onRevoked: (_, reason) => slow(reason),
    })
    await c.until(() => calls.length > 0, 500)
    app.process.pause()
    await c.sleep(6000)
    app.process.resume()
    await c.until(() => calls.length >= 5, 30_000)
    assert.deepEqual(calls, ['assigned', 'done', 'lost', 'done', 'assigned'])
  }))
