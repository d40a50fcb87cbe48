import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import { batchOf, entryOf, type Made } from '../../../support/producers.ts'

const EXPIRY_MS = 1000

function write(state: RangeState, partition: number, id: number, timeMs: number): Made {
  const made = { partition, id, epoch: 0, first: 0, count: 1 }
  state.fold(entryOf(made, state.nextEntry, state.nextOffset(partition), timeMs))
  return made
}

test('producers keep their idle time when ranges with unrelated log clocks merge', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const rng = prng(seed)
    const sides = [new RangeState(0, [0], EXPIRY_MS), new RangeState(1, [0], EXPIRY_MS)] as const
    const producers = sides.flatMap((side, partition) => {
      let timeMs = rng.below(100 * EXPIRY_MS)
      const written = Array.from({ length: rng.below(10) }, (_, id) => {
        timeMs += rng.below(200)
        return { made: write(side, partition, id, timeMs), atMs: timeMs }
      })
      return written.map(({ made, atMs }) => ({ made, idleMs: timeMs - atMs }))
    })
    const joined = RangeState.decode(runStepsSync(RangeState.joining(...sides)).encode(), EXPIRY_MS)
    const mergedMs = joined.logTimeMs
    for (let laterMs = 0; laterMs <= EXPIRY_MS; laterMs += 100) {
      write(joined, 0, -1, mergedMs + laterMs)
      for (const { made, idleMs } of producers) {
        const verdict = joined.check(made.partition, batchOf(made))
        const known = typeof verdict !== 'string' && verdict.pendingEntry === undefined
        assert.equal(known, idleMs + laterMs < EXPIRY_MS, `seed ${seed}, ${laterMs} ms later`)
      }
    }
  }
})
