// A member that joins after its peers crashed takes over by the age of their last heartbeats.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GROUP_PARTITIONS_MAX } from '../../../src/model/group/membership.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import {
  type App,
  crashBroker,
  createFilled,
  ONE_BROKER,
  startApp,
  withTopic,
  writeEach,
} from './support.ts'

const SESSION = { sessionTimeoutMs: 10_000 }
const YEAR_MS = 365 * 86_400_000

async function owner(c: Cluster): Promise<App> {
  await createFilled(c, 't', 1)
  const app = startApp(c, SESSION)
  await c.sleep(15_000)
  return app
}

/** The time from its start until a new member has the partition. */
async function takeoverMs(c: Cluster): Promise<number> {
  const startMs = c.now
  const { consumer } = startApp(c, SESSION)
  await c.until(() => consumer.assignment().length === 1, 20_000)
  return c.now - startMs
}

test("a new member reads at once if a crashed member's session has already expired", () =>
  simulate(ONE_BROKER, async (c) => {
    ;(await owner(c)).process.kill()
    await c.sleep(20_000)
    for (const offset of [0, 1]) {
      await writeEach(c, 't', 1, 1)
      const job = startApp(c, { ...SESSION, stopAtEnd: true })
      assert.equal(await Promise.race([job.ended, c.sleep(200).then(() => 'late')]), undefined)
      assert.deepEqual(job.seen, [`t:0:${offset}`])
    }
  }))

test("a new member waits only for the rest of a crashed member's session timeout", () =>
  simulate(ONE_BROKER, async (c) => {
    ;(await owner(c)).process.kill()
    await c.sleep(6000)
    const ms = await takeoverMs(c)
    assert.ok(ms >= 3000 && ms < 5500, `${ms} ms`)
  }))

for (const [idleMs, least, most] of [
  [0, 9000, 12_000],
  [20_000, 0, 500],
] as const) {
  test(`a crashed member's session timeout restarts with the broker, ${idleMs} ms before a join`, () =>
    simulate(ONE_BROKER, async (c) => {
      ;(await owner(c)).process.kill()
      await crashBroker(c)
      await c.sleep(idleMs)
      const ms = await takeoverMs(c)
      assert.ok(ms >= least && ms < most, `${ms} ms`)
    }))
}

for (const shiftMs of [60_000, YEAR_MS, -YEAR_MS]) {
  test(`a jump of the broker's clock by ${shiftMs} ms does not evict a live member`, () =>
    simulate(ONE_BROKER, async (c) => {
      const { process } = await owner(c)
      c.machine().clock.wallShiftMs = Math.min(0, shiftMs)
      await c.sleep(1500)
      // It sends no heartbeat with the new time, and its lease is valid for 7 s more.
      process.pause()
      c.machine().clock.wallShiftMs = Math.max(0, shiftMs)
      assert.ok((await takeoverMs(c)) > 8000)
    }))
}

test("a crashed member's session expires even if the broker's clock was ahead at its heartbeat", () =>
  simulate(ONE_BROKER, async (c) => {
    const { process } = await owner(c)
    c.machine().clock.wallShiftMs = YEAR_MS
    await c.sleep(1500)
    process.kill()
    c.machine().clock.wallShiftMs = 0
    await c.sleep(11_000)
    assert.equal((await c.admin.describeGroup('g')).state, 'empty')
  }))

test('a member that joins after a stall of the broker does not evict a live member', () =>
  simulate(ONE_BROKER, async (c) => {
    const live = await owner(c)
    c.machine().lastProcess.pause()
    // As if it were still reconnecting when the broker resumes.
    live.process.pause()
    await c.sleep(20_000)
    c.machine().lastProcess.resume()
    startApp(c, SESSION)
    await c.sleep(2000)
    live.process.resume()
    await c.sleep(2000)
    assert.ok(!live.revoked.includes('lost 1'))
  }))

test("a crashed member counts towards the group's partition limit only until its session expires [long]", () =>
  withTopic({ records: 1 }, async (c) => {
    await createFilled(c, 'large', GROUP_PARTITIONS_MAX)
    await startApp(c, { group: 'other', stopAtEnd: true }).ended
    const { process, consumer } = startApp(c, { ...SESSION, topic: 'large' })
    consumer.pause()
    await c.sleep(100)
    process.kill()
    const job = { ...SESSION, stopAtEnd: true }
    assert.match(String(await startApp(c, job).ended), /at most 32768 partitions/)
    await c.sleep(20_000)
    const jobs = [startApp(c, job), startApp(c, job)]
    assert.deepEqual(await Promise.all(jobs.map(({ ended }) => ended)), [undefined, undefined])
    assert.deepEqual(new Set(jobs.flatMap(({ seen }) => seen)), new Set(['t:0:0']))
  }))
