// Joining, leaving, eviction and subscriptions of group consumers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import { type App, withGroups } from './support.ts'

function owned({ consumer }: App): number[] {
  return consumer
    .assignment()
    .map(({ partition }) => partition)
    .sort((a, b) => a - b)
}

test('members share a topic and rebalance without duplicates; another group reads all of it', () =>
  withGroups(async (rig) => {
    await rig.create('t', 8, 50)
    const audit = rig.start({ group: 'audit' })
    const a = rig.start({}, () => rig.pause(5))
    await rig.until(() => a.seen.length > 20)
    const b = rig.start({}, () => rig.pause(5))
    await rig.until(() => owned(a).length === 4 && b.seen.length > 0)
    assert.deepEqual(a.revoked, ['rebalance 4'])
    await rig.pause(2000)
    await rig.write('t', 8, 1)
    await rig.pause(100)
    void a.consumer.close()
    await rig.until(() => owned(b).length === 8)
    await rig.pause(500)
    assert.equal(audit.seen.length, 408)
    assert.deepEqual([...a.seen, ...b.seen].sort(), audit.seen.sort())
    assert.deepEqual([...a.warnings, ...b.warnings], [])
  }))

test("a crashed member's partitions are reassigned after its session timeout, within 5 s by default", () =>
  withGroups(async (rig) => {
    await rig.create('t', 8)
    const a = rig.start()
    const crashing = [rig.start(), rig.start(), rig.start({ sessionTimeoutMs: 10_000 })]
    await rig.pause(2200)
    for (const { process } of crashing) process.kill()
    await rig.pause(5000)
    assert.ok(owned(a).length > 2 && owned(a).length <= 4)
    await rig.until(() => owned(a).length === 8, 7000)
  }))

test('a blocked member is evicted, logs a warning and rejoins with a growing back-off', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2)
    const [a, b] = [rig.start(), rig.start()]
    await rig.pause(500)
    for (const backoffMs of [0, 1000, 2000]) {
      a.revoked.length = 0
      a.process.pause()
      await rig.write('t', 2, 1)
      await rig.pause(6000)
      a.process.resume()
      await rig.until(() => a.revoked.includes('lost 1'))
      await rig.pause(0.9 * backoffMs)
      if (backoffMs > 0) assert.deepEqual(owned(a), [])
      await rig.until(() => owned(a).length === 1 && owned(b).length === 1)
    }
    assert.match(a.warnings.join(), /evicted/)
    assert.deepEqual([a.seen.length, b.seen.length], [0, 6])
  }))

test('a sole member whose event loop was blocked logs a warning and keeps consuming', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const a = rig.start()
    await rig.pause(500)
    a.process.pause()
    await rig.write('t', 1, 1)
    await rig.pause(6000)
    a.process.resume()
    await rig.until(() => a.seen.length === 1)
    assert.match(a.warnings.join(), /event loop was blocked/)
  }))

test('a slow handler causes no eviction, and delays a rebalance by at most releaseTimeoutMs', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2, 1)
    const a = rig.start({ releaseTimeoutMs: 20_000 }, (_, consumer) => consumer.defer())
    await rig.until(() => a.seen.length === 2)
    const b = rig.start({}, () => rig.pause(30_000))
    await rig.pause(15_000)
    await rig.write('t', 2, 1)
    await rig.until(() => a.seen.length === 3)
    assert.equal(b.seen.length, 0)
    await rig.until(() => b.seen.length === 1, 6000)
    assert.match(b.seen.join(), /:0$/)
    await rig.until(() => b.seen.length === 2, 31_000)
    assert.deepEqual([a.revoked, b.revoked], [['rebalance 1'], []])
  }))

test('a static member restarts without a rebalance and fences its predecessor', () =>
  withGroups(async (rig) => {
    await rig.create('t', 8)
    const options = { instanceId: 'one', sessionTimeoutMs: 60_000 }
    const first = rig.start(options)
    await rig.pause(500)
    const other = rig.start()
    await rig.until(() => owned(other).length === 4)
    const share = owned(first).join()
    await first.consumer.close({ leaveGroup: false })
    await rig.pause(10_000)
    const second = rig.start(options)
    await rig.until(() => owned(second).join() === share)
    second.process.kill()
    const third = rig.start(options)
    await rig.until(() => owned(third).join() === share, 4000)
    const fourth = rig.start(options)
    await rig.until(() => owned(fourth).join() === share)
    assert.equal(((await third.ended) as EastGuardError).code, 'INSTANCE_FENCED')
    assert.deepEqual(other.revoked, [])
  }))

test('new partitions, matching topics and recreated topics are read from their start', () =>
  withGroups(async (rig) => {
    const admin = rig.client.admin()
    await rig.create('t', 1, 2)
    const a = rig.start({ pattern: /^t/g, from: 'latest' })
    await rig.until(() => owned(a).length === 1)
    await admin.addPartitions('t', 2)
    await rig.write('t', 2, 1)
    await rig.create('t2', 1, 1)
    await rig.create('other', 1, 1)
    await rig.pause(7000)
    assert.deepEqual(a.seen.splice(0).sort(), ['t2:0:0', 't:0:2', 't:1:0'])
    await admin.deleteTopic('t2')
    await rig.create('t2', 1, 2)
    await rig.pause(7000)
    assert.deepEqual(a.seen, ['t2:0:0', 't2:0:1'])
  }))

test('stopAtEnd waits for the partitions of a member that crashed earlier', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const crashed = [rig.start(), rig.start(), rig.start()]
    await rig.pause(500)
    for (const { process } of crashed) process.kill()
    await rig.write('t', 1, 1)
    assert.deepEqual(await rig.uncommitted(), ['t:0:0'])
  }))

test('a consumer that closes while it joins leaves no member behind', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2)
    const other = rig.start()
    await rig.until(() => owned(other).length === 2)
    for (let ms = 0; ms < 30; ms += 0.25) {
      const app = rig.start({ sessionTimeoutMs: 60_000 })
      await rig.pause(ms)
      await app.consumer.close()
      await rig.pause(100)
      const { members } = await rig.client.admin().describeGroup('g')
      assert.equal(members.length, 1, `closed after ${ms} ms`)
    }
  }))

test('onAssigned and onRevoked do not overlap when a member is evicted and rejoins', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2)
    rig.start()
    const calls: string[] = []
    const slow = async (name: string): Promise<void> => {
      calls.push(name)
      await rig.pause(10_000)
      calls.push('done')
    }
    const app = rig.start({
      onAssigned: () => slow('assigned'),
      onRevoked: (_, reason) => slow(reason),
    })
    await rig.until(() => calls.length > 0)
    app.process.pause()
    await rig.pause(6000)
    app.process.resume()
    await rig.until(() => calls.length >= 5, 30_000)
    assert.deepEqual(calls, ['assigned', 'done', 'lost', 'done', 'assigned'])
  }))
