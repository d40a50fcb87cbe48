import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import {
  decideScaling,
  isCold,
  type RangeRates,
} from '../../../../src/core/placement/range-scaling.ts'
import { RateWindow } from '../../../../src/core/placement/rate-window.ts'

const POLICY = {
  splitBytesPerSecond: 800,
  splitWindowMs: 10_000,
  mergeWindowMs: 60_000,
  maxRanges: 16,
}

/** Ranges under a steady load. Each is numbered by its first partition. */
function rangesOf(load: readonly number[], starts: readonly number[]): RangeRates[] {
  const all = load.map((bytesPerSecond, partition) => ({ partition, bytesPerSecond }))
  return starts.map((range, i) => {
    const rates = all.slice(range, starts[i + 1])
    const total = rates.reduce((sum, one) => sum + one.bytesPerSecond, 0)
    return { range, rates, coldMs: isCold(total, POLICY) ? POLICY.mergeWindowMs : 0 }
  })
}

test('a range splits at the median of its load', () => {
  assert.deepEqual(decideScaling(rangesOf([100, 100, 100, 100, 100, 450], [0]), POLICY), [
    { kind: 'split', range: 0, at: 5, bytesPerSecond: 950 },
  ])
  assert.deepEqual(decideScaling(rangesOf([400, 399], [0]), POLICY), [])
})

test('only adjacent cold ranges merge, and a setting of -1 disables merging or all scaling', () => {
  const ranges = rangesOf([0, 100, 99, 0, 0], [0, 1, 2, 3, 4])
  assert.deepEqual(decideScaling(ranges, POLICY), [
    { kind: 'merge', left: 2, right: 3, coldMs: 60_000, bytesPerSecond: 99 },
  ])
  for (const change of [
    { mergeWindowMs: 60_001 },
    { mergeWindowMs: -1 },
    { splitBytesPerSecond: -1 },
  ]) {
    assert.deepEqual(decideScaling(ranges, { ...POLICY, ...change }), [])
  }
  const hot = rangesOf([900, 900], [0])
  assert.equal(decideScaling(hot, { ...POLICY, mergeWindowMs: -1 })[0]?.kind, 'split')
  assert.deepEqual(decideScaling(hot, { ...POLICY, splitBytesPerSecond: -1 }), [])
})

test('under a steady load, range scaling never undoes a split or merge and respects max_ranges', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const rng = prng(seed)
    const scale = 2 ** rng.below(14)
    const load = Array.from({ length: 64 }, () => Math.floor(scale * rng.float() ** 6))
    const starts = new Set([0, ...Array.from({ length: rng.below(15) }, () => rng.below(64))])
    const changed = new Set<number>()
    for (let before = -1; before < changed.size; ) {
      before = changed.size
      for (const one of decideScaling(
        rangesOf(
          load,
          [...starts].sort((a, b) => a - b),
        ),
        POLICY,
      )) {
        if (one.kind !== 'split' && one.kind !== 'merge') continue
        const boundary = one.kind === 'split' ? one.at : one.right
        assert.ok(!changed.has(boundary), `seed ${seed}: boundary ${boundary} changed twice`)
        changed.add(boundary)
        if (!starts.delete(boundary)) starts.add(boundary)
      }
      assert.ok(starts.size <= POLICY.maxRanges)
    }
  }
})

test("a write burst is averaged over the split window and immediately resets the range's cold time", () => {
  const window = new RateWindow(0)
  assert.deepEqual(window.advance(60_000, POLICY), { rates: [], coldMs: 60_000 })
  window.add([{ partition: 3, bytes: 5000 }])
  assert.deepEqual(window.advance(61_000, POLICY), { rates: [], coldMs: 0 })
  assert.deepEqual(window.advance(70_000, POLICY).rates, [{ partition: 3, bytesPerSecond: 500 }])
  assert.deepEqual(window.advance(80_000, POLICY), { rates: [], coldMs: 10_000 })
})
