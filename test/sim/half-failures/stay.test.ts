// Exclusion must not cascade, and must not stop a topic that needs the excluded broker.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DATA_PORT } from '../../../src/sim/settings.ts'
import { NORMAL_MS, type SlowRun, slowRun } from '../slow-brokers/run.ts'
import { DATA_PORT_CLOSED, FAULTY, HUNG, inject, PARTIAL_CUT } from './faults.ts'

/** The brokers that any broker has excluded within `ms`. */
async function excludedWithin(run: SlowRun, ms: number): Promise<readonly string[]> {
  const excluded = new Set<string>()
  for (const endMs = run.now + ms; run.now < endMs; await run.cluster.sleep(50))
    for (const broker of run.degraded) excluded.add(String(broker))
  return [...excluded].sort()
}

async function staysQuick(run: SlowRun): Promise<void> {
  const { now, rolls } = run
  await run.cluster.sleep(20_000)
  assert.ok(run.slowestSince(now) < NORMAL_MS, `${run.slowestSince(now)} ms`)
  assert.equal(run.rolls, rolls)
}

test('disks that all hang exclude nobody [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    const ends = run.all.map((broker) => inject(run, { ...HUNG, broker }))
    assert.deepEqual(await excludedWithin(run, 15_000), [])
    for (const end of ends) end()
    assert.deepEqual(await excludedWithin(run, 5000), [])
  }))

test('disks that all take seconds for each sync exclude nobody [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    const ends = run.all.map((broker) => run.slowDisk(broker, () => 2200 + 300 * broker))
    assert.deepEqual(await excludedWithin(run, 30_000), [])
    for (const end of ends) end()
  }))

test('one pause of a process excludes nobody, however long it is [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    for (const ms of [1500, 3000, 4500, 6000, 12_000]) {
      run.cluster.machine(FAULTY).pause(ms, true)
      assert.deepEqual(await excludedWithin(run, ms + 5000), [], `${ms} ms`)
      await run.cluster.sleep(70_000)
    }
  }))

test('one long sync keeps a broker out no longer than it lasts [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    const recover = inject(run, HUNG)
    await run.cluster.sleep(4000)
    recover()
    await run.cluster.sleep(200)
    assert.deepEqual(await excludedWithin(run, 10_000), [])
  }))

test('brokers that are all starved of CPU exclude nobody [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    const ends = run.all.map((broker) => run.starve(broker, 600 + 70 * broker))
    assert.deepEqual(await excludedWithin(run, 40_000), [])
    for (const end of ends) end()
  }))

test('a broker that can reach no other accuses them all, and only it is excluded', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(5, 5)
    inject(run, {
      kind: 'closed-port',
      from: [4],
      to: run.all,
      ports: [DATA_PORT],
      isSilent: false,
    })
    assert.deepEqual(await excludedWithin(run, 12_000), ['4'])
  }))

test('a slow broker returns when another one hangs [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    run.slowDisk(0, () => 100)
    await run.untilLeft(0)
    inject(run, HUNG)
    await run.cluster.sleep(10_000)
    const { now } = run
    await run.cluster.sleep(10_000)
    assert.deepEqual([run.degraded, run.openSegmentsOn(0)], [[FAULTY], 6])
    assert.ok(run.slowestSince(now) < 500, `${run.slowestSince(now)} ms`)
  }))

test('a topic that needs all three brokers is led by the one that reaches the others [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6, { minInsyncReplicas: 3 })
    inject(run, PARTIAL_CUT)
    await run.cluster.sleep(15_000)
    await staysQuick(run)
    for (const topic of run.topics) assert.match(run.replicasOf(topic).join(), /^1,\d,\d$/)
  }))

test('a topic with one replica stays on a broker that cannot send it elsewhere [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6, { replicationFactor: 1, minInsyncReplicas: 1, segmentEntries: 40 })
    inject(run, { ...DATA_PORT_CLOSED, from: [FAULTY], to: [0, 2] })
    await run.cluster.sleep(15_000)
    const { now } = run
    await run.cluster.sleep(30_000)
    assert.deepEqual(run.degraded, [FAULTY])
    assert.ok(run.slowestSince(now) < NORMAL_MS, `${run.slowestSince(now)} ms`)
  }))

test('a hung disk is left even with degraded_delay_ms 0 [long]', () =>
  slowRun(1, async (run) => {
    await run.begin(3, { degraded_delay_ms: 0 })
    await run.createTopics(6)
    await run.startLoad()
    inject(run, HUNG)
    await run.cluster.sleep(5000)
    await staysQuick(run)
  }))

test('a broker that replays its log for long has no broken link [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    run.cluster.kill(FAULTY)
    run.slowStart(FAULTY, 20_000)
    const started = run.start(FAULTY)
    for (const endMs = run.now + 25_000; run.now < endMs; await run.cluster.sleep(100))
      assert.equal(run.cluster.machine(0).metrics.readGauge('eastguard_unreachable_brokers'), 0)
    await started
  }))
