import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toHex, utf8 } from '../../../../src/base/bytes.ts'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { hashId } from '../../../../src/broker/range/deduplication.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import {
  RANGE_IDS_MAX,
  setWindow,
  windowCode,
  windowMsOf,
  withId,
} from '../../../../src/model/batch/deduplication.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { POLICY_TABLE } from '../../../../src/model/topic/policy.ts'
import { seedCount } from '../../../support/seed-count.ts'

function batchOf(id: string, windowMs: number): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, null, withId([], utf8(id)), 0)
  const batch = builder.finish()
  setWindow(batch, windowMs)
  return batch
}

function store(state: RangeState, partition: number, batch: Uint8Array, logTimeMs: number): number {
  const baseOffset = state.nextOffset(partition)
  const envelope = { recordCount: 1, highWatermark: 0, leastKeyHash: 0, greatestKeyHash: 0 }
  state.fold({ entryNumber: state.nextEntry, partition, baseOffset, logTimeMs, batch, ...envelope })
  return baseOffset
}

const stateOf = (first: number, offsets: number[]) =>
  new RangeState(first, offsets, Infinity, [], hashId)

function reloaded(state: RangeState): RangeState {
  const copy = runStepsSync(RangeState.decoding(state.encode(), Infinity, [], hashId))
  assert.equal(copy.digest(), state.digest())
  return copy
}

test('a window is rounded up by at most 6 %, up to the longest that a topic can have', () => {
  for (let ms = POLICY_TABLE.deduplicationWindowMs.max; ms >= 1000; ms = Math.floor(ms * 0.97)) {
    const stored = windowMsOf(windowCode(batchOf('a', ms)))
    assert.ok(stored >= ms && stored <= ms * 1.06, `${ms}`)
  }
})

test('a state with ids has version 3, and stores the start of their SHA-256', () => {
  const state = stateOf(7, [5])
  store(state, 7, batchOf('abc', 1000), 24)
  const hex = toHex(state.encode())
  const table =
    '00000001 001a 00000001 ba7816bf8f01cfea414140de 00000007 0000000000000005 0000000000000400'
  assert.match(hex, new RegExp(`^0003.*${table.replaceAll(' ', '')}$`))
})

test('ids keep their offset and age through snapshots, splits and merges', () => {
  for (let seed = 1; seed <= seedCount(300, 5); seed++) {
    const rng = prng(seed)
    let ranges = [stateOf(0, [0, 0])]
    /** By partition and id. A partition's time passes only with the entries of its range. */
    const model = [0, 1].map(() => new Map<string, { offset: number; leftMs: number }>())
    for (let step = 0; step < 2000; step++) {
      const [left, right] = ranges as [RangeState, RangeState?]
      if (rng.below(100) === 0)
        ranges = (
          right ? [RangeState.joining(left, right)] : [left.slicing(0, 1), left.slicing(1, 2)]
        ).map((steps) => reloaded(runStepsSync(steps)))
      if (rng.below(100) === 0) ranges = ranges.map(reloaded)
      const partition = rng.below(2)
      const state = (ranges[partition] ?? ranges[0]) as RangeState
      const [id, passedMs] = [`${rng.below(300)}`, rng.below(rng.below(300) === 0 ? 5000 : 20)]
      const batch = batchOf(id, rng.below(2) === 0 ? 1000 : 4000)
      const timeMs = state.logTimeMs + passedMs
      const verdict = state.deduplicator.check(partition, batch, timeMs)
      const known = model[partition]?.get(id)
      if (known !== undefined && known.leftMs > passedMs) {
        assert.deepEqual(typeof verdict === 'object' && verdict.duplicates, [
          { index: 0, offset: known.offset },
        ])
        continue
      }
      assert.equal(verdict, 'accept', `seed ${seed}`)
      const ids = model
        .slice(state.firstPartition, state.endPartition)
        .flatMap((each) => [...each.values()])
      for (const each of ids) each.leftMs -= passedMs
      assert.equal(state.idsAt(timeMs), ids.filter(({ leftMs }) => leftMs > 0).length)
      const offset = store(state, partition, batch, timeMs)
      model[partition]?.set(id, { offset, leftMs: windowMsOf(windowCode(batch)) })
    }
  }
})

test('ranges whose ids would exceed the limit are not joined [long]', () => {
  const [left, right] = [stateOf(0, [0]), stateOf(1, [0])]
  for (let n = 0; n <= RANGE_IDS_MAX; n++) {
    const key = `${String(n).padStart(12)}\0\0\0${String.fromCharCode(n % 2)}`
    const { table } = (n % 2 === 0 ? left : right).deduplicator
    table.add(key, n, 1, 0)
  }
  assert.throws(() => runStepsSync(RangeState.joining(left, right)), { code: 'DEDUPLICATION_FULL' })
})
