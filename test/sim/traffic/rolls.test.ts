// Counts the work per roll, so that a regression fails without a clock.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK } from '../../support/seed-count.ts'
import { measureRolls, type RollCosts, VICTIM } from './rolls.ts'

/** The same limits hold at ten times the size. */
const TOPICS = SOAK ? 2000 : 200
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

test('a kill, a return and a graceful stop each cost one cheap roll per range', async () => {
  await measureRolls(async (run) => {
    await run.begin(TOPICS, { metadata_shards: 8 })

    const kill = await run.measure(0, async () => {
      run.cluster.kill(VICTIM)
      await run.write(run.topics)
    })
    assert.equal(kill.rolls, TOPICS)
    assertCosts(kill, {
      raftEntries: 1.1,
      rollMessages: 8,
      raftMessages: 3.5,
      syncs: 0.9,
      renames: 0.1,
      segmentFiles: 0.25,
      inspections: 0.5,
    })

    // Longer than the balancer waits. The entries also settle the segments that have a tail.
    const back = await run.measure(12_000, () => run.start(VICTIM))
    assert.ok(back.rolls <= 1.05 * TOPICS, `${back.rolls} rolls`)
    assert.ok(back.rollsPerSecondMax <= 180, `${back.rollsPerSecondMax} rolls in a second`)
    assertCosts(back, { raftEntries: 1.8, rollMessages: 14, renames: 0.15, segmentFiles: 0.4 })
    const { led, held } = run.victimLoad
    assert.equal(held, TOPICS)
    assert.ok(Math.abs(led - TOPICS / 3) < 0.05 * TOPICS, `it leads ${led} ranges`)

    const stop = await run.measure(0, () => run.cluster.stop(VICTIM))
    assert.equal(stop.rolls, TOPICS)
    assert.deepEqual(run.victimLoad, { led: 0, held: 0 })
    assertCosts(stop, {
      raftEntries: 1.1,
      rollMessages: 9,
      syncs: 0.5,
      segmentFiles: 0.2,
      inspections: 0,
    })
  })
})

// How elections group the rolls varies with the seed: 0.6 to 0.75 syncs per roll. Without the shared
// staging log it is about 4.
test('the rolls of a kill share their syncs and files on each of five seeds', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    await measureRolls(async (run) => {
      await run.begin(200, { metadata_shards: 8 })
      const kill = await run.measure(0, async () => {
        run.cluster.kill(VICTIM)
        await run.write(run.topics)
      })
      assertCosts(kill, { syncs: 0.9, segmentFiles: 0.25 })
    }, seed)
  }
})

test('the rolls of 1,000 ranges share their syncs', async () => {
  await measureRolls(async (run) => {
    await run.begin(1000, { metadata_shards: 8 })
    const kill = await run.measure(0, async () => {
      run.cluster.kill(VICTIM)
      await run.write(run.topics)
    })
    assert.equal(kill.rolls, 1000)
    assertCosts(kill, { syncs: 0.7 })
  })
})

test('a drain pauses only a few ranges at a time', async () => {
  await measureRolls(async (run) => {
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

test('splits of many topics pause only a few at a time', async () => {
  await measureRolls(async (run) => {
    run.partitions = 2
    await run.begin(40, { metadata_shards: 8, auto_balance: false })
    await run.measure(0, async () => {
      const pausedMax = await run.splitAll()
      assert.ok(pausedMax > 0 && pausedMax <= 3 * 2, `${pausedMax} ranges were paused at once`)
    })
  })
})

test('a broker that is still replaying its WAL gets neither segments nor metadata shards to lead', async () => {
  await measureRolls(async (run) => {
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
