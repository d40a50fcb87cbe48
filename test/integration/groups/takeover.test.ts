// A member that joins after its peers crashed takes over by the age of their last heartbeats.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GROUP_PARTITIONS_MAX } from '../../../src/model/group/membership.ts'
import { type App, type GroupRig, withGroups } from './support.ts'

const SESSION = { sessionTimeoutMs: 10_000 }
const YEAR_MS = 365 * 86_400_000

async function owner(rig: GroupRig): Promise<App> {
  await rig.create('t', 1)
  const app = rig.start(SESSION)
  await rig.pause(15_000)
  return app
}

/** The time from its start until a new member has the partition. */
async function takeoverMs(rig: GroupRig): Promise<number> {
  const startMs = rig.world.clock.monotonic()
  const { consumer } = rig.start(SESSION)
  await rig.until(() => consumer.assignment().length === 1, 20_000)
  return rig.world.clock.monotonic() - startMs
}

test("a new member reads at once if a crashed member's session has already expired", () =>
  withGroups(async (rig) => {
    ;(await owner(rig)).process.kill()
    await rig.pause(20_000)
    for (const offset of [0, 1]) {
      await rig.write('t', 1, 1)
      const job = rig.start({ ...SESSION, stopAtEnd: true })
      assert.equal(await Promise.race([job.ended, rig.pause(200).then(() => 'late')]), undefined)
      assert.deepEqual(job.seen, [`t:0:${offset}`])
    }
  }))

test("a new member waits only for the rest of a crashed member's session timeout", () =>
  withGroups(async (rig) => {
    ;(await owner(rig)).process.kill()
    await rig.pause(6000)
    const ms = await takeoverMs(rig)
    assert.ok(ms >= 3000 && ms < 5500, `${ms} ms`)
  }))

for (const [idleMs, least, most] of [
  [0, 9000, 12_000],
  [20_000, 0, 500],
] as const) {
  test(`a crashed member's session timeout restarts with the broker, ${idleMs} ms before a join`, () =>
    withGroups(async (rig) => {
      ;(await owner(rig)).process.kill()
      await rig.startBroker()
      await rig.pause(idleMs)
      const ms = await takeoverMs(rig)
      assert.ok(ms >= least && ms < most, `${ms} ms`)
    }))
}

for (const shiftMs of [60_000, YEAR_MS, -YEAR_MS]) {
  test(`a jump of the broker's clock by ${shiftMs} ms does not evict a live member`, () =>
    withGroups(async (rig) => {
      const { process } = await owner(rig)
      rig.brokerClock.wallShiftMs = Math.min(0, shiftMs)
      await rig.pause(1500)
      // It sends no heartbeat with the new time, and its lease is valid for 7 s more.
      process.pause()
      rig.brokerClock.wallShiftMs = Math.max(0, shiftMs)
      assert.ok((await takeoverMs(rig)) > 8000)
    }))
}

test("a crashed member's session expires even if the broker's clock was ahead at its heartbeat", () =>
  withGroups(async (rig) => {
    const { process } = await owner(rig)
    rig.brokerClock.wallShiftMs = YEAR_MS
    await rig.pause(1500)
    process.kill()
    rig.brokerClock.wallShiftMs = 0
    await rig.pause(11_000)
    assert.equal((await rig.client.admin().describeGroup('g')).state, 'empty')
  }))

test('a member that joins after a stall of the broker does not evict a live member', () =>
  withGroups(async (rig) => {
    const live = await owner(rig)
    rig.broker?.pause()
    // As if it were still reconnecting when the broker resumes.
    live.process.pause()
    await rig.pause(20_000)
    rig.broker?.resume()
    rig.start(SESSION)
    await rig.pause(2000)
    live.process.resume()
    await rig.pause(2000)
    assert.ok(!live.revoked.includes('lost 1'))
  }))

test("a crashed member counts towards the group's partition limit only until its session expires", () =>
  withGroups(async (rig) => {
    await rig.create('t', 1, 1)
    await rig.create('large', GROUP_PARTITIONS_MAX)
    await rig.start({ group: 'other', stopAtEnd: true }).ended
    const { process, consumer } = rig.start({ ...SESSION, topic: 'large' })
    consumer.pause()
    await rig.pause(100)
    process.kill()
    const job = { ...SESSION, stopAtEnd: true }
    assert.match(String(await rig.start(job).ended), /at most 32768 partitions/)
    await rig.pause(20_000)
    const jobs = [rig.start(job), rig.start(job)]
    assert.deepEqual(await Promise.all(jobs.map(({ ended }) => ended)), [undefined, undefined])
    assert.deepEqual(new Set(jobs.flatMap(({ seen }) => seen)), new Set(['t:0:0']))
  }))
