// Each kind of slow broker is left, and taken back once it has recovered. All times are virtual.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK, seedCount } from '../../support/seed-count.ts'
import { NORMAL_MS, type Recover, type Role, type SlowRun, slowRun } from './run.ts'

const ROLES: readonly Role[] = ['follower', 'leader', 'coordinator']

/** With the time after which sends are as quick as before. */
const FAULTS: readonly (readonly [string, number, (run: SlowRun, broker: number) => Recover])[] = [
  ['500 ms syncs', 3000, (run, broker) => run.slowDisk(broker, () => 500)],
  ['100 ms syncs', 3000, (run, broker) => run.slowDisk(broker, () => 100)],
  ['a disk stall of 400 ms every 2 s', 30_000, (run, broker) => run.stallDisk(broker, 400, 2000)],
  ['200 ms more for each round trip', 3000, (run, broker) => run.slowLinks(broker, 200)],
  ['a fifteenth of a core', 3000, (run, broker) => run.starve(broker, 140)],
]

async function leftAndTakenBack(
  run: SlowRun,
  slow: number,
  recover: Recover,
  withinMs: number,
): Promise<void> {
  const startMs = run.now
  const { votes } = run.shardsOf(slow)
  await run.cluster.until('the broker is degraded', () => run.degraded.length > 0, withinMs)
  await run.cluster.sleep(3000)
  const { rolls } = run
  // Longer than the quiet period, which must not pass while the fault lasts.
  await run.cluster.sleep(25_000)
  assert.deepEqual(run.degraded, [slow])
  assert.ok(
    run.lastSlowSendMs(NORMAL_MS) - startMs < withinMs,
    `${run.lastSlowSendMs(NORMAL_MS) - startMs} ms`,
  )
  assert.equal(run.openSegmentsOn(slow), 0)
  assert.deepEqual(run.shardsOf(slow), { led: 0, votes })
  if (run.all.length === 3) assert.equal(run.rolls, rolls)

  recover()
  const recoveredMs = run.now
  await run.cluster.until(
    'it returns',
    () => run.degraded.length === 0 && run.shardsOf(slow).led > 0,
    40_000,
  )
  await run.cluster.until(
    'all segments have three replicas',
    () => run.topics.every((topic) => run.replicasOf(topic).length === 3),
    10_000,
  )
  assert.ok(run.slowestSince(recoveredMs) < NORMAL_MS)
}

for (const [index, [name, withinMs, strike]] of FAULTS.entries()) {
  // The sample gives each fault one role, and the first fault all.
  for (const role of ROLES.filter((_, at) => SOAK || index === 0 || at === index % 3)) {
    test(`a ${role} with ${name} is left and taken back${index === 0 && role === 'leader' ? '' : ' [long]'}`, async () => {
      for (let seed = 1; seed <= seedCount(4, 1); seed++) {
        await slowRun(seed, async (run) => {
          // A coordinator matters to producers only in rolls, and is noticed at its next one.
          // Their period does not divide that of the stalls, or they could miss every stall.
          const rolls = role === 'coordinator'
          await run.begin(rolls ? 4 : 3)
          const slow = await run.topicWith(role, rolls ? { segmentEntries: 23 } : {})
          await run.startLoad()
          await leftAndTakenBack(run, slow, strike(run, slow), withinMs + (rolls ? 1000 : 0))
        })
      }
    })
  }
}

test('a broker that leads, follows and coordinates 40 topics is left within 3 s of 500 ms syncs [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 40)
    await leftAndTakenBack(
      run,
      1,
      run.slowDisk(1, () => 500),
      3000,
    )
  }))

test('of two brokers with a slow link between them, one is left [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    run.slowLinks(0, 200, [1])
    await run.cluster.sleep(4000)
    const { now, degraded } = run
    await run.cluster.sleep(30_000)
    assert.ok(degraded.length === 1 && degraded[0] !== 2, degraded.join())
    assert.deepEqual(run.degraded, degraded)
    assert.ok(run.slowestSince(now) < NORMAL_MS)
  }))

test('the quiet period doubles with each relapse [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 1)
    for (const quietMs of [20_000, 40_000, 80_000]) {
      const recover = run.slowDisk(1, () => 100)
      await run.cluster.until('the broker is degraded', () => run.degraded.length > 0, 5000)
      recover()
      const { now } = run
      await run.cluster.until('it returns', () => run.degraded.length === 0, quietMs + 3000)
      assert.ok(run.now - now >= quietMs - 100, `${run.now - now} ms`)
      await run.cluster.sleep(5000)
    }
  }))

test('one slow sync after a return is no relapse [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    const recover = run.slowDisk(1, () => 500)
    await run.cluster.sleep(7000)
    assert.deepEqual(run.degraded, [1])
    recover()
    await run.cluster.until('it returns', () => run.degraded.length === 0, 25_000)
    await run.cluster.sleep(8000)
    const delays = [60]
    run.slowDisk(1, () => delays.pop() ?? 0)
    await run.cluster.sleep(3000)
    assert.deepEqual([run.degraded, delays], [[], []])
  }))

test('short pauses that every broker has do not keep one degraded [long]', () =>
  slowRun(1, async (run) => {
    await run.begin(3)
    await run.createTopics(3)
    run.sendEveryMs = 100
    for (const broker of run.all) {
      run.starve(broker, 130, 10_000)
      await run.cluster.sleep(3300)
    }
    await run.startLoad()
    const recover = run.slowDisk(1, () => 100)
    await run.cluster.until('the broker is degraded', () => run.degraded.length > 0, 8000)
    recover()
    await run.cluster.until('it returns', () => run.degraded.length === 0, 45_000)
  }))

test('packets that every link loses do not keep a broker degraded [long]', async () => {
  for (let seed = 1; seed <= seedCount(8, 2); seed++) {
    await slowRun(seed, async (run) => {
      await run.begin(5)
      const broker = await run.topicWith('follower')
      run.sendEveryMs = 200
      await run.startLoad()
      const recover = run.slowDisk(broker, () => 500)
      await run.cluster.until('the broker is degraded', () => run.degraded.includes(broker), 5000)
      recover()
      run.losePackets(0.1)
      await run.cluster.until('it returns', () => !run.degraded.includes(broker), 30_000)
    })
  }
})

for (const [ms, packetLoss] of [
  [120, 0.002],
  [1000, 0.1],
  [2000, 0.05],
] as const) {
  test(`${ms} ms round trips keep a broker degraded although every link loses packets [long]`, () =>
    slowRun(1, async (run) => {
      run.sendEveryMs = 200
      await run.beginLoaded(5, 5)
      run.slowLinks(1, ms)
      await run.cluster.until('the broker is degraded', () => run.degraded.includes(1), 10_000)
      run.losePackets(packetLoss)
      for (const { now } = run; run.now - now < 150_000; await run.cluster.sleep(100))
        assert.ok(run.degraded.includes(1), `it returned after ${run.now - now} ms`)
    }))
}
