import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { Truncated } from '../../../../src/base/cursor.ts'
import { LazyReader } from '../../../../src/base/lazy-bytes.ts'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { hashId } from '../../../../src/broker/range/deduplication.ts'
import { decodeState } from '../../../../src/broker/range/load.ts'
import type { IdQueue } from '../../../../src/core/producers/id-queue.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import { setWindow, withId } from '../../../../src/model/batch/deduplication.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { type Entry, withStrictIds } from '../../../../src/model/segment/entry.ts'
import { manualClock } from '../../../support/storage/ports.ts'

const newState = (): RangeState => new RangeState(0, [0, 0], Infinity, [], hashId)
const decoded = (bytes: Uint8Array): RangeState =>
  runStepsSync(RangeState.decoding(bytes, Infinity, [], hashId))

/** Commits a batch of new ids, which expire after a second. */
function store(state: RangeState, recordCount: number, passedMs: number, isStrict = false): Entry {
  const entryNumber = state.nextEntry
  const partition = entryNumber % 2
  const builder = new BatchBuilder()
  for (let n = 0; n < recordCount; n++)
    builder.append(null, null, withId([], utf8(`${entryNumber} ${n}`)), 0)
  const batch = builder.finish()
  setWindow(batch, 1000)
  const plain = {
    entryNumber,
    partition,
    baseOffset: state.nextOffset(partition),
    logTimeMs: state.logTimeMs + passedMs,
    batch,
    recordCount,
    highWatermark: 0,
    leastKeyHash: 0,
    greatestKeyHash: 0,
  }
  const entry = isStrict ? withStrictIds(plain) : plain
  state.fold(entry)
  return entry
}

function largeState(): RangeState {
  const state = newState()
  for (let i = 0; i < 20; i++) store(state, 1000, 1)
  return state
}

test('a snapshot stays as it was, and with the later entries gives the state of the replica', () => {
  const rng = prng(1)
  const state = newState()
  for (let round = 0; round < 100; round++) {
    const [snapshot, bytes] = [runStepsSync(state.snapshotting()), state.encode()]
    const entries = Array.from({ length: rng.below(4) }, () =>
      store(state, 1 + rng.below(200), rng.below(2 ** rng.below(12)), rng.below(4) === 0),
    )
    assert.deepEqual(runStepsSync(snapshot.toBytes()), bytes)
    const derived = runStepsSync(RangeState.deriving(snapshot, entries, Infinity, [], hashId))
    assert.deepEqual([derived.digest(), derived.encode()], [state.digest(), state.encode()])
  }
})

test('the halves of a state with many pages merge into the same bytes', () => {
  const state = largeState()
  const half = (at: number): RangeState => runStepsSync(state.slicing(at, at + 1))
  const joined = runStepsSync(RangeState.joining(half(0), decoded(half(1).encode())))
  assert.deepEqual([joined.digest(), joined.encode()], [state.digest(), state.encode()])
})

test('the next table takes the pages of a released one, whose snapshots can no longer be read', () => {
  const pagesOf = ({ deduplicator }: RangeState): ArrayBufferLike[] =>
    [...deduplicator.table['queues'].values()].flatMap(({ parts }: IdQueue) =>
      parts.map(({ buffer }) => buffer),
    )
  const state = largeState()
  const [bytes, pages] = [state.encode(), new Set(pagesOf(state))]
  const reader = new LazyReader(runStepsSync(state.snapshotting()))
  reader.read(new Uint8Array(1000))
  state.idTable?.release()
  const next = decoded(bytes)
  assert.deepEqual(next.encode(), bytes)
  assert.equal(pagesOf(next).filter((page) => pages.has(page)).length, pages.size)
  assert.deepEqual(reader.read(new Uint8Array(1000)), bytes.subarray(1000, 2000))
  assert.throws(() => reader.read(new Uint8Array(bytes.length)), { code: 'NOT_LEADER' })
  assert.throws(() => state.encode(), { code: 'NOT_LEADER' })
})

test('a state is decoded from pieces of any size, unless bytes are missing or left over', async () => {
  const state = newState()
  const withoutIds = state.encode()
  for (const isStrict of [false, true]) store(state, 40, 1, isStrict)
  const whole = state.encode()
  for (let size = 40; size < 130; size++) {
    let closed = 0
    const load = (bytes: Uint8Array): Promise<RangeState> => {
      const read = async (at: number, bytesMin = 0) =>
        bytes.slice(at, at + Math.max(size, bytesMin))
      const close = async (): Promise<void> => void closed++
      return decodeState({ length: bytes.length, read, close }, Infinity, [], manualClock())
    }
    for (const bytes of [whole, withoutIds]) assert.deepEqual((await load(bytes)).encode(), bytes)
    await assert.rejects(load(whole.subarray(0, size)), Truncated)
    await assert.rejects(load(Uint8Array.of(...whole, 0)), Truncated)
    assert.equal(closed, 4)
  }
})
