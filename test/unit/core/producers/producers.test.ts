import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProducerTable } from '../../../../src/core/producers/producer-table.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import type { Verdict } from '../../../../src/core/producers/types.ts'
import { batchOf, entryOf, type Made } from '../../../support/producers.ts'

const EXPIRY_MS = 1000
const MOST = 0x7fffffff

/** A leader of partition 4 that commits on demand. */
function leader(state: RangeState = new RangeState(4, [0], EXPIRY_MS)) {
  let entry = 0
  return {
    state,
    check: (id: number, epoch: number, first: number, count = 1) =>
      state.check(4, batchOf({ partition: 4, id, epoch, first, count })),
    append(id: number, epoch: number, first: number, count = 1, timeMs = 0): void {
      const made: Made = { partition: 4, id, epoch, first, count }
      state.append(entryOf(made, entry++, state.nextOffset(4), timeMs))
    },
    commit: (): void => void state.commit(entry),
    store(id: number, epoch: number, first: number, count = 1, timeMs = 0): void {
      this.append(id, epoch, first, count, timeMs)
      state.commit(entry)
    },
  }
}

function seenAt(baseOffset: number): Verdict {
  return { baseOffset, pendingEntry: undefined }
}

test('a batch without a producer id is always accepted', () => {
  const { check } = leader()
  assert.equal(check(-1, -1, -1), 'accept')
})

test('an unknown producer must begin at sequence 0', () => {
  const one = leader()
  assert.equal(one.check(7, 0, 0), 'accept')
  assert.equal(one.check(7, 0, 1), 'OUT_OF_ORDER_SEQUENCE')
  assert.equal(one.check(7, 3, 0), 'accept')
  assert.equal(one.check(7, -1, 0), 'OUT_OF_ORDER_SEQUENCE')
  assert.equal(one.check(7, 0, -5), 'OUT_OF_ORDER_SEQUENCE')
})

test("a producer's next sequence number is accepted, but a gap is out of order", () => {
  const one = leader()
  one.store(7, 0, 0, 3)
  assert.equal(one.check(7, 0, 3), 'accept')
  assert.equal(one.check(7, 0, 4), 'OUT_OF_ORDER_SEQUENCE')
})

test("retries of a producer's last five batches get their offsets; older ones are duplicates", () => {
  const one = leader()
  for (let i = 0; i < 6; i++) one.store(7, 0, 2 * i, 2)
  assert.equal(one.check(7, 0, 0, 2), 'DUPLICATE_SEQUENCE')
  for (let i = 1; i < 6; i++) {
    assert.deepEqual(one.check(7, 0, 2 * i, 2), seenAt(2 * i))
  }
})

test("a batch that partly overlaps a producer's stored sequence numbers is out of order", () => {
  const one = leader()
  one.store(7, 0, 0, 4)
  assert.equal(one.check(7, 0, 2, 4), 'OUT_OF_ORDER_SEQUENCE')
  assert.equal(one.check(7, 0, 1, 2), 'DUPLICATE_SEQUENCE')
})

test('a retry of an uncommitted batch refers to its pending entry, and the next batch is accepted', () => {
  const one = leader()
  one.append(7, 0, 0, 2)
  one.append(7, 0, 2, 2)
  assert.deepEqual(one.check(7, 0, 2, 2), { baseOffset: 2, pendingEntry: 1 })
  assert.equal(one.check(7, 0, 4), 'accept')
  // Other bounds than the pending batch's: whether its records will be stored is not known yet.
  assert.equal(one.check(7, 0, 3), 'OUT_OF_ORDER_SEQUENCE')
  one.state.commit(1)
  assert.deepEqual(one.check(7, 0, 0, 2), seenAt(0))
  assert.deepEqual(one.check(7, 0, 2, 2), { baseOffset: 2, pendingEntry: 1 })
  one.commit()
  assert.deepEqual(one.check(7, 0, 2, 2), seenAt(2))
})

test('the encoded producer state changes on commit, not on append', () => {
  const one = leader()
  one.store(7, 0, 0)
  const before = one.state.encode()
  one.append(7, 0, 1)
  assert.equal(one.state.committedOffset(4), 1)
  assert.equal(one.state.nextOffset(4), 2)
  assert.deepEqual(one.state.encode(), before)
  one.commit()
  assert.notDeepEqual(one.state.encode(), before)
})

test('a new producer epoch starts at sequence 0 and fences the old epoch even before it commits', () => {
  const one = leader()
  one.store(7, 0, 0)
  assert.equal(one.check(7, 1, 1), 'OUT_OF_ORDER_SEQUENCE')
  assert.equal(one.check(7, 1, 0), 'accept')
  one.append(7, 1, 0)
  assert.equal(one.check(7, 0, 1), 'PRODUCER_FENCED')
  assert.equal(one.check(7, 0, 0), 'PRODUCER_FENCED')
  one.commit()
  assert.equal(one.check(7, 0, 0), 'PRODUCER_FENCED')
  assert.equal(one.check(7, 1, 1), 'accept')
})

test('producer sequence numbers wrap after 2^31 - 1', () => {
  const one = leader()
  one.store(7, 0, 0, MOST - 1)
  one.store(7, 0, MOST - 1, 2)
  assert.equal(one.check(7, 0, 0), 'accept')
  one.store(7, 0, 0, 2)
  assert.deepEqual(one.check(7, 0, MOST - 1, 2), seenAt(MOST - 1))
  assert.equal(one.check(7, 0, MOST - 9), 'DUPLICATE_SEQUENCE')
  const across = leader()
  across.store(8, 0, 0, MOST - 1)
  across.store(8, 0, MOST - 1, 4)
  assert.deepEqual(across.check(8, 0, MOST - 1, 4), seenAt(MOST - 1))
  assert.equal(across.check(8, 0, 2), 'accept')
})

test('a sequence number that the producer epoch has not used is out of order, not a duplicate', () => {
  const one = leader()
  one.store(7, 0, 0, 5)
  assert.equal(one.check(7, 0, MOST), 'OUT_OF_ORDER_SEQUENCE')
})

test('an idle producer expires by log time and then gets UNKNOWN_PRODUCER_ID', () => {
  const one = leader()
  one.store(7, 0, 0, 1, 100)
  one.store(5, 0, 0, 1, 100 + EXPIRY_MS - 1)
  assert.equal(one.check(7, 0, 1), 'accept')
  one.store(5, 0, 1, 1, 100 + EXPIRY_MS)
  assert.equal(one.check(7, 0, 1), 'UNKNOWN_PRODUCER_ID')
  assert.equal(one.check(6, 0, 1), 'UNKNOWN_PRODUCER_ID', 'ids up to the greatest that expired')
  assert.equal(one.check(8, 0, 1), 'OUT_OF_ORDER_SEQUENCE')
  assert.equal(one.check(7, 0, 0), 'accept')
})

test("a range's log time never decreases, and batches without a producer id advance it", () => {
  const one = leader()
  one.store(7, 0, 0, 1, 100)
  one.store(-1, -1, -1, 1, 100 + EXPIRY_MS)
  assert.equal(one.check(7, 0, 1), 'UNKNOWN_PRODUCER_ID')
  one.store(-1, -1, -1, 1, 5)
  assert.equal(one.state.logTimeMs, 100 + EXPIRY_MS)
})

test('a full producer table evicts the producer that has been idle longest, in any partition', () => {
  const table = new ProducerTable(3, 4)
  let greatest = -1
  const store = (partition: number, id: number, first: number): void => {
    table.commit(table.append(partition, id, 0, first, 1, first, 0), 5)
    greatest = table.expire(0, greatest)
  }
  for (const partition of [2, 0, 1]) store(partition, 7, 0)
  store(0, 3, 0)
  store(2, 7, 1)
  assert.deepEqual([table.size, greatest], [4, -1])
  store(1, 8, 0)
  assert.deepEqual([table.size, greatest], [4, 7])
  const known = [0, 1, 2].map((partition) => table.has(partition, 7))
  assert.deepEqual(known, [false, true, true])
})

test('the encoded size of a range state matches its estimate', () => {
  const one = leader()
  for (let i = 0; i < 6; i++) for (const id of [1, 2]) one.store(id, 0, i)
  assert.equal(one.state.encode().length, one.state.encodedBytesMax)
})

test('a producer that expires with an uncommitted batch is restored when the batch commits', () => {
  const one = leader()
  one.store(7, 0, 0, 1, 0)
  one.append(-1, -1, -1, 1, EXPIRY_MS)
  one.append(7, 0, 1, 1, EXPIRY_MS)
  one.state.commit(2)
  assert.equal(one.check(7, 0, 2), 'accept')
  one.commit()
  assert.deepEqual(one.check(7, 0, 1), seenAt(2))
  assert.equal(one.check(7, 0, 2), 'accept')
})

test('range state asserts that entry numbers and offsets are dense and the partition is in range', () => {
  const state = new RangeState(4, [0], EXPIRY_MS)
  const made: Made = { partition: 4, id: -1, epoch: -1, first: -1, count: 2 }
  assert.throws(() => state.append(entryOf(made, 1, 0)), /entry numbers are dense/)
  assert.throws(() => state.append(entryOf(made, 0, 1)), /offsets are dense/)
  assert.throws(
    () => state.append(entryOf({ ...made, partition: 5 }, 0, 0)),
    /belongs to the range/,
  )
})

test('a state with a producer id beyond 2^53, which earlier releases accepted, can be read', () => {
  for (const id of [2 ** 53, 2 ** 60, 2 ** 63]) {
    const one = leader()
    const entry = entryOf({ partition: 4, id, epoch: 0, first: 0, count: 1 }, 0, 0)
    // The largest id of a batch rounds up to 2^63.
    if (id === 2 ** 63) entry.batch.fill(0xff, 43, 51).fill(0x7f, 43, 44)
    one.state.fold(entry)
    const reread = (): string => RangeState.decode(one.state.encode(), EXPIRY_MS).digest()
    assert.equal(reread(), one.state.digest())
    one.state.fold(entryOf({ partition: 4, id: 1, epoch: 0, first: 0, count: 1 }, 1, 1, 5000))
    assert.equal(one.state.producersOf(4).length, 1)
    assert.equal(reread(), one.state.digest())
  }
})
