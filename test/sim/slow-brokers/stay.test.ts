// Delays that leaving a broker would not cure cause no rolls.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../../support/seed-count.ts'
import { NORMAL_MS, type SlowRun, slowRun } from './run.ts'

/** Also fails if the fault delayed no send. */
async function causesNoRolls(run: SlowRun, forMs: number): Promise<void> {
  const { rolls, now } = run
  while (run.now - now < forMs) {
    await run.cluster.sleep(500)
    assert.deepEqual(run.degraded, [])
  }
  assert.equal(run.rolls, rolls)
  assert.ok(run.slowestSince(now) > NORMAL_MS)
}

const UNIFORM: readonly (readonly [string, number, (run: SlowRun, broker: number) => unknown])[] = [
  ['100 ms syncs', 10_000, (run, broker) => run.slowDisk(broker, () => 100)],
  ['500 ms syncs', 10_000, (run, broker) => run.slowDisk(broker, () => 500)],
  ['disk stalls', 30_000, (run, broker) => run.stallDisk(broker, 400, 2000)],
  ['slow links', 10_000, (run, broker) => run.slowLinks(broker, 120)],
  ['a starved CPU', 10_000, (run, broker) => run.starve(broker, 90)],
]

for (const [name, forMs, strike] of UNIFORM) {
  test(`${name} on all five brokers, two of them idle, cause no rolls [long]`, async () => {
    for (let seed = 1; seed <= seedCount(4, 1); seed++) {
      await slowRun(seed, async (run) => {
        await run.beginLoaded(5, 1)
        for (const broker of run.all) strike(run, broker)
        await causesNoRolls(run, forMs)
      })
    }
  })
}

for (const [name, own, others] of [
  ['uses most of a core', 0.9, 0.6],
  ['uses far more CPU than its peers', 0.3, 0.05],
] as const) {
  test(`a leader whose event loop is late because it ${name} is not left, nor when that ends [long]`, () =>
    slowRun(1, async (run) => {
      await run.begin(3)
      const leader = await run.topicWith('leader')
      await run.startLoad()
      for (const broker of run.all) run.cpuShares.set(broker, broker === leader ? own : others)
      const recover = run.starve(leader, 250)
      await causesNoRolls(run, 10_000)
      recover()
      run.cpuShares.clear()
      const { rolls } = run
      await run.cluster.sleep(5000)
      assert.deepEqual([run.degraded, run.rolls], [[], rolls])
    }))
}

test('three replicas whose disks cannot keep up with one topic are not left for four idle brokers [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(7, 1)
    for (const broker of run.all) run.slowDisk(broker, (bytes) => bytes / 1500)
    run.valueBytes = 64_000
    await causesNoRolls(run, 5000)
  }))

test('a zone that is always 80 ms away is not left, but is once it gets slower [long]', () =>
  slowRun(1, async (run) => {
    run.zones = ['near-1', 'near-2', 'far']
    run.slowLinks(2, 80, [0, 1])
    await run.beginLoaded(3, 3)
    await causesNoRolls(run, 20_000)
    run.slowLinks(2, 300)
    await run.cluster.sleep(3000)
    assert.deepEqual(run.degraded, [2])
  }))

test('one stall of 700 ms, of a disk or a process, causes no rolls [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    for (const strike of [() => run.slowDisk(1, () => 700), () => run.starve(1, 700)]) {
      const recover = strike()
      await causesNoRolls(run, 500)
      recover()
      await run.cluster.sleep(5000)
      assert.deepEqual([run.degraded, run.rolls], [[], 0])
    }
  }))

test('two slow brokers of three stay, because one of them would remain in every segment', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    for (const broker of [0, 1]) run.slowDisk(broker, () => 100)
    await causesNoRolls(run, 10_000)
  }))

test('degraded_delay_ms 0 keeps a slow broker', () =>
  slowRun(1, async (run) => {
    await run.begin(3, { degraded_delay_ms: 0 })
    await run.createTopics(3)
    await run.startLoad()
    run.slowDisk(1, () => 100)
    await causesNoRolls(run, 10_000)
  }))
