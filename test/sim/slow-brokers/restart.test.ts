// A planned restart moves load gradually, and is not taken for slowness.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { slowRun } from './run.ts'

const RANGES = 30

test('written ranges leave a stopping broker and return to it a few at a time', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, RANGES)
    const { now } = run
    const stopped = run.cluster.stop(2)
    await run.cluster.until('the first range moves', () => run.openSegmentsOn(2) < RANGES, 1000)
    await run.cluster.sleep(200)
    assert.ok(run.openSegmentsOn(2) >= RANGES / 2, `${run.openSegmentsOn(2)} are left`)
    await stopped
    assert.equal(run.openSegmentsOn(2), 0)

    await run.start(2)
    await run.cluster.until('the first range returns', () => run.openSegmentsOn(2) > 0, 10_000)
    await run.cluster.sleep(1000)
    assert.ok(run.openSegmentsOn(2) <= RANGES / 2, `${run.openSegmentsOn(2)} have returned`)
    await run.cluster.until('all have returned', () => run.openSegmentsOn(2) === RANGES, 4000)
    assert.ok(run.slowestSince(now) < 200)
  }))

test('a broker that is slow only while it warms up is not degraded, nor are its peers [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    await run.cluster.stop(2)
    await run.start(2)
    const recover = run.starve(2, 200)
    for (let ms = 0; ms < 15_000; ms += 500) {
      if (ms === 7000) recover()
      await run.cluster.sleep(500)
      assert.deepEqual(run.degraded, [])
    }
    assert.equal(run.openSegmentsOn(2), 6)
  }))

test('the shards of a killed broker all have new leaders within 1.2 s [long]', async () => {
  for (let seed = 1; seed <= 3; seed++) {
    await slowRun(seed, async (run) => {
      await run.begin(3, { metadata_shards: 32 })
      await run.createTopics(1)
      await run.startLoad(2000 + 70 * seed)
      run.cluster.kill(2)
      await run.cluster.until(
        'the elections',
        () => run.shardsOf(0).led + run.shardsOf(1).led === 32,
        1200,
      )
    })
  }
})
