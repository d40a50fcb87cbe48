import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClusterFacts, Degradation } from '../../../../src/core/degradation/degradation.ts'
import type { Reports } from '../../../../src/core/degradation/slowness.ts'
import { QUIET_MS_MIN } from '../../../../src/core/degradation/timings.ts'
import { ROLL_COST_MS } from '../../../../src/core/segment/timings.ts'
import type { DelayReport } from '../../../../src/model/cluster/delays.ts'
import { node } from '../../../support/metadata.ts'

const STEP_MS = 100
const OTHERS_HEALTHY = { members: 3, degraded: [], excluded: 0, rollsMs: 80 }

function reportOf(syncMs: number): DelayReport {
  return {
    disk: { meanMs: syncMs, slowMs: syncMs, stalledMs: 0 },
    eventLoop: { meanMs: 0, slowMs: 0, stalledMs: 0 },
    links: [],
    cpuPercent: 0,
    writtenBytesPerSecond: 0,
    ledBytesPerSecond: 0,
  }
}

function withSyncsOf(syncMs: number): Reports {
  const peers = new Map([1, 3].map((peer) => [node(peer), reportOf(0)]))
  return { self: node(2), own: reportOf(syncMs), peers }
}

for (const [other, cluster] of [
  ['an excluded', { ...OTHERS_HEALTHY, excluded: 1 }],
  ['another slow', { ...OTHERS_HEALTHY, degraded: [node(1)] }],
] as const) {
  test(`a slow broker's quiet period does not grow when it is used in place of ${other} broker`, () => {
    const degradation = new Degradation(0)
    let nowMs = 0
    const isDegradedAfter = (syncMs: number, facts: ClusterFacts = OTHERS_HEALTHY): boolean => {
      nowMs += STEP_MS
      degradation.update(withSyncsOf(syncMs), facts, nowMs)
      return degradation.cause !== undefined
    }
    const quietPeriodOfFault = (): number => {
      assert.ok(isDegradedAfter(1000))
      const startMs = nowMs
      let isDegraded = true
      while (isDegraded) isDegraded = isDegradedAfter(0)
      return nowMs - startMs
    }
    for (const outageMs of [STEP_MS, STEP_MS, 2 * QUIET_MS_MIN, 10 * QUIET_MS_MIN]) {
      assert.ok(isDegradedAfter(1000))
      for (let ms = 0; ms < outageMs; ms += STEP_MS) assert.ok(!isDegradedAfter(1000, cluster))
    }
    assert.equal(quietPeriodOfFault(), QUIET_MS_MIN)
    assert.equal(quietPeriodOfFault(), 2 * QUIET_MS_MIN, 'a fault after a recovery is a relapse')
  })
}

const LATE: Reports = {
  ...withSyncsOf(0),
  own: { ...reportOf(0), eventLoop: { meanMs: 400, slowMs: 2000, stalledMs: 0 } },
}

/** The time until a warm broker is degraded. Undefined if it is not within ten minutes. */
function degradedAfterMs(
  openSegments: number,
  reportsAt: (ms: number) => Reports,
): number | undefined {
  const degradation = new Degradation(-100_000)
  for (let ms = 0; ms < 600_000; ms += STEP_MS) {
    degradation.update(
      reportsAt(ms),
      { ...OTHERS_HEALTHY, rollsMs: openSegments * ROLL_COST_MS },
      ms,
    )
    if (degradation.cause !== undefined) return ms
  }
  return undefined
}

test('a late event loop degrades a broker only once it has cost as much as the rolls would', () => {
  const lateEvery = (periodMs: number) => (ms: number) =>
    ms % periodMs < 5000 ? LATE : withSyncsOf(0)
  assert.equal(degradedAfterMs(10_000, lateEvery(90_000)), undefined)
  assert.equal(degradedAfterMs(10_000, lateEvery(10_000)), 32_500)
  assert.equal(
    degradedAfterMs(10_000, () => LATE),
    17_500,
  )
  assert.equal(
    degradedAfterMs(1000, () => LATE),
    0,
  )
})

test('a slow disk degrades a broker with many open segments at once', () => {
  const own = { ...LATE.own, disk: reportOf(1000).disk }
  assert.equal(
    degradedAfterMs(10_000, () => ({ ...LATE, own })),
    0,
  )
})
