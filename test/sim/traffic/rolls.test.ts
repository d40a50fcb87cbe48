// Counts the work per roll, so that a regression fails without a clock.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK, seedCount } from '../../support/seed-count.ts'
import { measureRolls, type RollCosts, type RollRun, VICTIM } from './rolls.ts'

const TOPICS = 200
/** A range counts as written until its smoothed rate falls below a byte a second. */
const IDLE_AFTER_MS = 35_000
/** A broker gives 16 sealed tiny segments a file each at once, and then 8 a second. It packs the others. */
const SINGLE_FILES = { burst: 16, perSecond: 8 }
const PACK_SEGMENTS_MIN = 8
const SYNCS = /^(wal|journal) write$|^staged sync/
const ROLL_MESSAGES =
  /^(ask-end|give-end|fence|fence-answer|stage|stage-order|stage-report|stage-stored|open|opened)$/

function sum(counts: ReadonlyMap<string, number>, kinds: RegExp): number {
  return [...counts].reduce((total, [kind, count]) => total + (kinds.test(kind) ? count : 0), 0)
}

/**
 * The limits are per roll and for the whole cluster. WAL and journal writes include their sync, and
 * a pack counts as one segment file.
 */
function assertCosts(costs: RollCosts, limits: Readonly<Record<string, number>>): void {
  const { rolls, raftEntries, messages, diskOperations } = costs
  const found: Readonly<Record<string, number>> = {
    raftEntries,
    rollMessages: sum(messages, ROLL_MESSAGES),
    raftMessages: sum(messages, /^raft$/),
    syncs: sum(diskOperations, SYNCS),
    renames: sum(diskOperations, /^(topics|staged) rename$/),
    inspections: sum(messages, /^inspect$/),
    segmentFiles: sum(diskOperations, /^topics sync$/),
  }
  for (const [name, limit] of Object.entries(limits)) {
    const perRoll = (found[name] ?? Number.NaN) / rolls
    assert.ok(perRoll <= limit, `${perRoll.toFixed(2)} ${name} per roll; the limit is ${limit}`)
  }
}

/** Each run has another seed. */
async function onSeeds(seeds: number, script: (run: RollRun) => Promise<void>): Promise<void> {
  for (let seed = 1; seed <= seeds; seed++) {
    await measureRolls(script, seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause })
    })
  }
}

function measureKill(run: RollRun): Promise<RollCosts> {
  return run.measure(0, async () => {
    run.cluster.kill(VICTIM)
    await run.write(run.topics)
  })
}

// A roll is one Raft entry, and a second if the segment has a tail to settle. Its messages are
// pairs: the end, the order to stage, a staging for each follower, and an opening for each new
// replica. That makes 14 with three replicas. Without shared syncs and packs, each replica would
// need several syncs and a file for each roll.
async function killReturnAndStop(run: RollRun, topics: number): Promise<void> {
  await run.begin(topics, { metadata_shards: 8 })
  const kill = await measureKill(run)
  assert.equal(kill.rolls, topics)
  assertCosts(kill, {
    raftEntries: 1.1,
    rollMessages: 8,
    raftMessages: 3.5,
    syncs: 0.9,
    renames: 0.1,
    segmentFiles: 0.25,
    inspections: 0.5,
  })

  // Longer than the balancer waits.
  const back = await run.measure(12_000, () => run.start(VICTIM))
  assert.ok(back.rolls <= 1.05 * topics, `${back.rolls} rolls`)
  assert.ok(back.rollsPerSecondMax <= 180, `${back.rollsPerSecondMax} rolls in a second`)
  // These rolls are paced, so the two other brokers have time to write single files.
  const singleFiles = 2 * (SINGLE_FILES.burst + (SINGLE_FILES.perSecond * back.rollingMs) / 1000)
  const segmentFiles = singleFiles / back.rolls + 1 / PACK_SEGMENTS_MIN
  assertCosts(back, { raftEntries: 1.8, rollMessages: 14, renames: 0.15, segmentFiles })
  const { led, held } = run.victimLoad
  assert.equal(held, topics)
  assert.ok(Math.abs(led - topics / 3) < 0.05 * topics, `it leads ${led} ranges`)

  // A few written ranges would roll one at a time, and share no sync.
  await run.cluster.sleep(IDLE_AFTER_MS)
  const stop = await run.measure(0, () => run.cluster.stop(VICTIM))
  assert.equal(stop.rolls, topics)
  assert.deepEqual(run.victimLoad, { led: 0, held: 0 })
  assertCosts(stop, {
    raftEntries: 1.1,
    rollMessages: 9,
    syncs: 0.5,
    segmentFiles: 0.2,
    inspections: 0,
  })
}

test('a kill, a return and a graceful stop each cost one cheap roll per range', () =>
  onSeeds(seedCount(12, 2), (run) => killReturnAndStop(run, TOPICS)))

if (SOAK)
  test('the limits of a kill, a return and a stop hold for ten times as many ranges', () =>
    onSeeds(2, (run) => killReturnAndStop(run, 10 * TOPICS)))

test('the rolls of 1,000 ranges share their syncs [long]', () =>
  onSeeds(seedCount(3, 1), async (run) => {
    await run.begin(1000, { metadata_shards: 8 })
    const kill = await measureKill(run)
    assert.equal(kill.rolls, 1000)
    assertCosts(kill, { syncs: 0.7 })
  }))

test('a drain pauses only a few ranges at a time [long]', async () => {
  await onSeeds(seedCount(8, 1), async (run) => {
    await run.begin(TOPICS, { metadata_shards: 8, auto_balance: false }, 4)
    const { held } = run.victimLoad
    let pausedMax = 0
    const drain = await run.measure(0, async () => {
      pausedMax = await run.drain()
    })
    assert.equal(run.victimLoad.held, 0)
    assert.ok(pausedMax > 0 && pausedMax <= 4 * 3, `${pausedMax} ranges were paused at once`)
    assert.ok(drain.tookMs < 20 * held, `${held} rolls took ${drain.tookMs} ms`)
  })
})

test('splits of many topics pause only a few at a time [long]', async () => {
  await onSeeds(seedCount(8, 1), async (run) => {
    run.partitions = 2
    await run.begin(40, { metadata_shards: 8, auto_balance: false })
    await run.measure(0, async () => {
      const pausedMax = await run.splitAll()
      assert.ok(pausedMax > 0 && pausedMax <= 3 * 2, `${pausedMax} ranges were paused at once`)
    })
  })
})

test('a broker that is still replaying its WAL gets neither segments nor metadata shards to lead [long]', async () => {
  await onSeeds(seedCount(8, 1), async (run) => {
    await run.begin(12, { metadata_shards: 8 })
    run.cluster.kill(VICTIM)
    await run.write(run.topics)
    await run.cluster.sleep(5000)
    const finishRecovery = run.restartSlowly()
    for (let second = 0; second < 15; second++) {
      await run.cluster.sleep(1000)
      const { rolls, tookMs } = await run.measure(0, () => run.write(run.topics))
      assert.ok(rolls === 0 && tookMs < 100, `${rolls} rolls, writes took ${tookMs} ms`)
    }
    await finishRecovery()
    await run.cluster.sleep(8000)
    assert.equal(run.victimLoad.held, 12)
  })
})
