import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { LeaseTable } from '../../../../src/core/segment/lease-table.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'

const TTL = 2000
const SHARD = 7
const KEY: SegmentKey = { topicId: topicId('a'.repeat(32)), range: 0, segment: 3 }
const OTHER: SegmentKey = { ...KEY, range: 1 }

test('a lease runs from the time of the request, not of the response', () => {
  const book = new LeaseTable(TTL)
  assert.equal(book.hasLease(SHARD, KEY, 10, 0), false)
  book.onRequestSent(1, 100)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 10, 100 + TTL - 1), true)
  assert.equal(book.hasLease(SHARD, KEY, 10, 100 + TTL), false)
  assert.equal(book.hasLease(SHARD + 1, KEY, 10, 200), false)
})

test('a lease is valid only once the broker has applied the metadata index of the grant', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 9, 1), false)
  assert.equal(book.hasLease(SHARD, KEY, 11, 1), true)
})

test("an earlier lease stays valid until it expires while a newer grant's index is not applied", () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  book.onRequestSent(2, 100)
  book.onAnswer(2, [{ shard: SHARD, index: 12 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 11, TTL - 1), true)
  assert.equal(book.hasLease(SHARD, KEY, 11, TTL), false)
  assert.equal(book.hasLease(SHARD, KEY, 12, TTL), true)
})

test('a lease never covers a fenced segment', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  book.onRequestSent(2, 100)
  book.onAnswer(2, [{ shard: SHARD, index: 10 }], [KEY])
  assert.equal(book.hasLease(SHARD, KEY, 10, 150), false)
  assert.equal(book.hasLease(SHARD, OTHER, 10, 150), true)
  book.onRequestSent(3, 200)
  book.onAnswer(3, [{ shard: SHARD, index: 11 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 11, 250), true)
})

test('a withheld segment gets no lease until the index of a later grant is applied', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [KEY])
  book.onRequestSent(2, 100)
  // The successor is open by now: withheld is nothing any more.
  book.onAnswer(2, [{ shard: SHARD, index: 11 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 10, 150), false)
  assert.equal(book.hasLease(SHARD, OTHER, 10, 150), true)
})

test('a reordered, late or unsolicited lease response is ignored', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onRequestSent(2, 100)
  book.onAnswer(2, [{ shard: SHARD, index: 10 }], [KEY])
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 10, 150), false)
  book.onAnswer(3, [{ shard: SHARD, index: 10 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 10, 150), false)
  book.onRequestSent(4, 100 + TTL)
  book.onAnswer(2, [{ shard: SHARD + 1, index: 10 }], [])
  assert.equal(book.hasLease(SHARD + 1, KEY, 10, 100 + TTL), false)
})

test('a broker that steadily lags a busy shard keeps its lease, except for withheld segments', () => {
  const book = new LeaseTable(TTL)
  for (let seq = 1; seq <= 50; seq++) {
    const nowMs = 100 * seq
    book.onRequestSent(seq, nowMs)
    book.onAnswer(seq, [{ shard: SHARD, index: seq }], seq === 45 ? [KEY] : [])
    assert.equal(book.hasLease(SHARD, OTHER, seq - 5, nowMs), seq > 5)
    assert.equal(book.hasLease(SHARD, KEY, seq - 5, nowMs), seq > 5 && seq < 45)
    assert.equal(book.hasLease(SHARD, OTHER, seq - TTL / 100, nowMs), false)
  }
})

test('a lease renewal extends the lease, except for segments that the coordinator withholds', () => {
  const book = new LeaseTable(TTL)
  for (const [seq, withheld] of [[], [], [KEY], []].entries()) {
    const nowMs = 100 * seq
    book.onRequestSent(seq, nowMs)
    book.onAnswer(seq, [{ shard: SHARD, index: 10 }], withheld)
    assert.equal(book.hasLease(SHARD, KEY, 10, nowMs + TTL - 1), withheld.length === 0)
    assert.equal(book.hasLease(SHARD, OTHER, 10, nowMs + TTL), false)
  }
})

test('a shard is covered exactly when every one of its segments has a lease', () => {
  const chance = prng(1)
  const book = new LeaseTable(TTL)
  let covered = 0
  for (let seq = 1, nowMs = 0; seq < 2000; seq++, nowMs += chance.below(TTL)) {
    book.onRequestSent(seq, nowMs)
    const withheld = chance.below(4) === 0 ? [KEY] : []
    if (chance.below(3) > 0) book.onAnswer(seq, [{ shard: SHARD, index: seq }], withheld)
    const index = seq - chance.below(3)
    const expected = [KEY, OTHER].every((key) => book.hasLease(SHARD, key, index, nowMs))
    assert.equal(book.coversShard({ shard: SHARD, index }, nowMs), expected)
    if (expected) covered++
  }
  assert.ok(covered > 200 && covered < 1800)
})
