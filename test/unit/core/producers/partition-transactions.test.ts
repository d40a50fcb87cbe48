import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import {
  overlapping,
  PARTITION_TRANSACTIONS_SECTION,
} from '../../../../src/core/producers/partition-transactions.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { placeBatch, TRANSACTIONAL } from '../../../../src/model/batch/header.ts'
import { isHole } from '../../../../src/model/batch/hole.ts'
import {
  abortFinder,
  decodeMarker,
  encodeMarker,
  isMarker,
} from '../../../../src/model/transaction/marker.ts'
import { entryWith } from '../../../support/producers.ts'

const TYPES = [PARTITION_TRANSACTIONS_SECTION]
const EXPIRY_MS = 1000
/** So many that a page has three aborts. */
const TOPIC_PARTITIONS = 100_000

function dataBatch(producerId: number, baseSequence: number, flags = TRANSACTIONAL): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, null)
  return builder.finish({ producerId, producerEpoch: 0, baseSequence, flags })
}

function fold(state: RangeState, batch: Uint8Array, logTimeMs = 0): number {
  const baseOffset = state.nextOffset(0)
  placeBatch(batch, baseOffset, 1)
  state.fold(entryWith(batch, { entryNumber: state.nextEntry, baseOffset, logTimeMs }))
  return baseOffset
}

function splitAndMerged(state: RangeState): RangeState {
  const decoded = RangeState.decode(state.encode(), EXPIRY_MS, TYPES)
  const left = runStepsSync(decoded.slicing(0, 1))
  return runStepsSync(RangeState.joining(left, runStepsSync(decoded.slicing(1, 2))))
}

test('the index finds exactly the aborted batches, through pages, snapshots, splits and merges', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const rng = prng(seed)
    let state = new RangeState(0, [0, 0], EXPIRY_MS, TYPES)
    const log: Uint8Array[] = []
    const open = new Map<number, number[]>()
    const aborted = new Set<number>()
    let floor = 0
    for (let step = 0; step < 400; step++) {
      const producerId = rng.below(5)
      // Producer 0 has long transactions, which span many pages.
      if (rng.below(producerId === 0 ? 20 : 2) > 0) {
        log.push(dataBatch(producerId, step))
        open.set(producerId, [
          ...(open.get(producerId) ?? []),
          fold(state, log.at(-1) as Uint8Array),
        ])
      } else {
        const commit = rng.below(3) === 0
        if (rng.below(40) === 0) floor += rng.below(Math.ceil((log.length - floor) / 4) + 1)
        const index = state.transactionsOf(0)?.indexUpdate(TOPIC_PARTITIONS, floor)
        log.push(encodeMarker({ producerId, epoch: 0 }, { commit, index }, 0))
        fold(state, log.at(-1) as Uint8Array)
        for (const offset of commit ? [] : (open.get(producerId) ?? [])) aborted.add(offset)
        open.delete(producerId)
      }
      if (rng.below(30) === 0) {
        const digest = state.digest()
        state = splitAndMerged(state)
        assert.equal(state.digest(), digest)
      }
      assert.equal(state.stableOffset(0), Math.min(log.length, ...[...open.values()].flat()))
    }
    let pagesRead = 0
    for (let offset = floor; offset < state.stableOffset(0); offset++) {
      const batch = log[offset] as Uint8Array
      assert.equal(isHole(batch), false)
      if (isMarker(batch)) continue
      const { recent = [], pages = [] } =
        state.transactionsOf(0)?.abortsIn(offset, offset + 1) ?? {}
      const paged = pages.flatMap((at) => decodeMarker(log[at] as Uint8Array).index?.page ?? [])
      pagesRead += pages.length
      const found = abortFinder([...recent, ...overlapping(paged, offset, offset + 1)])(batch)
      assert.equal(found !== undefined, aborted.has(offset), `seed ${seed}, offset ${offset}`)
    }
    assert.ok(pagesRead > 0 || state.stableOffset(0) <= floor, `seed ${seed} read no page`)
  }
})

test('a producer expires only after its transaction has ended', () => {
  const state = new RangeState(0, [0], EXPIRY_MS, TYPES)
  const ids = () => state.producersOf(0).map(({ id }) => id)
  fold(state, dataBatch(7, 0))
  fold(state, dataBatch(8, 0, 0), 5 * EXPIRY_MS)
  assert.deepEqual(ids(), [7, 8])
  assert.equal(state.check(0, dataBatch(7, 1)), 'accept')
  assert.equal(state.check(0, dataBatch(7, 1, 0)), 'INVALID_TRANSACTION_STATE')
  const marker = encodeMarker({ producerId: 7, epoch: 0 }, { commit: true, index: undefined }, 0)
  fold(state, marker, 5 * EXPIRY_MS)
  fold(state, dataBatch(8, 1, 0), 10 * EXPIRY_MS)
  assert.deepEqual(ids(), [8])
})
