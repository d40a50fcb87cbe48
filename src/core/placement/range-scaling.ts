// Decides from write rates when ranges split and merge. With T = `split_bytes_per_second`:
//
//   split   a range averaged at least T over a window, and each child would get at least T / 4
//   merge   two neighbours have each stayed below T / 8 for `merge_window_ms`
//
// A child of a split is too busy to merge, and the result of a merge is far from a split, so a
// steady load causes no oscillation.

import type { ScalingPolicy } from '../../model/topic/policy.ts'

const CHILD_SHARE_MIN = 1 / 4
const COLD_SHARE = 1 / 8

export interface PartitionRate {
  readonly partition: number
  readonly bytesPerSecond: number
}

export interface RangeRates {
  readonly range: number
  /** Averages over the last complete window, in partition order. Idle partitions are absent. */
  readonly rates: readonly PartitionRate[]
  /** How long the range has been cold. */
  readonly coldMs: number
}

export type ScalingDecision = { readonly bytesPerSecond: number } & (
  | {
      readonly kind: 'split'
      readonly range: number
      readonly at: number
    }
  | {
      readonly kind: 'merge'
      readonly left: number
      readonly right: number
      readonly coldMs: number
    }
  /** One partition has most of a busy range's load, so a split would not help. */
  | { readonly kind: 'hot-partition'; readonly range: number; readonly partition: number }
  | { readonly kind: 'at-limit'; readonly range: number }
)

export function isCold(bytesPerSecond: number, policy: ScalingPolicy): boolean {
  return bytesPerSecond < policy.splitBytesPerSecond * COLD_SHARE
}

/** `ranges` is in partition order. Returns the decisions for the busiest ranges first. */
export function decideScaling(
  ranges: readonly RangeRates[],
  policy: ScalingPolicy,
): readonly ScalingDecision[] {
  if (policy.splitBytesPerSecond < 0) return []
  const decisions: ScalingDecision[] = []
  let freeRanges = policy.maxRanges - ranges.length
  const hot = ranges.filter((range) => totalRate(range) >= policy.splitBytesPerSecond)
  for (const range of hot.sort((a, b) => totalRate(b) - totalRate(a))) {
    const decision = splitAtMedian(range, policy)
    if (decision.kind !== 'split' || freeRanges-- > 0) decisions.push(decision)
    else decisions.push({ kind: 'at-limit', range: range.range, bytesPerSecond: totalRate(range) })
  }
  return policy.mergeWindowMs < 0 ? decisions : [...decisions, ...coldPairs(ranges, policy)]
}

function totalRate({ rates }: RangeRates): number {
  return rates.reduce((sum, partition) => sum + partition.bytesPerSecond, 0)
}

function splitAtMedian(other: RangeRates, policy: ScalingPolicy): ScalingDecision {
  const { range, rates } = other
  const total = totalRate(other)
  let best = { at: 0, lighter: 0 }
  let left = 0
  for (const { partition, bytesPerSecond } of rates) {
    const lighter = Math.min(left, total - left)
    if (lighter > best.lighter) best = { at: partition, lighter }
    left += bytesPerSecond
  }
  if (best.lighter >= policy.splitBytesPerSecond * CHILD_SHARE_MIN) {
    return { kind: 'split', range, at: best.at, bytesPerSecond: total }
  }
  const hottest = rates.reduce((a, b) => (b.bytesPerSecond > a.bytesPerSecond ? b : a))
  return { kind: 'hot-partition', range, ...hottest }
}

function* coldPairs(
  ranges: readonly RangeRates[],
  policy: ScalingPolicy,
): Generator<ScalingDecision> {
  let left: RangeRates | undefined
  for (const right of ranges) {
    if (right.coldMs < policy.mergeWindowMs) left = undefined
    else if (left === undefined) left = right
    else {
      const coldMs = Math.min(left.coldMs, right.coldMs)
      const bytesPerSecond = totalRate(left) + totalRate(right)
      yield { kind: 'merge', left: left.range, right: right.range, coldMs, bytesPerSecond }
      left = undefined
    }
  }
}
