import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LeaseTable } from '../../../src/core/segment/lease-table.ts'
import { topicId } from '../../../src/model/ids.ts'
import type { SegmentKey } from '../../../src/model/segment-key.ts'

const TTL = 2000
const SHARD = 7
const KEY: SegmentKey = { topicId: topicId('a'.repeat(32)), range: 0, segment: 3 }
const OTHER: SegmentKey = { ...KEY, range: 1 }

test('a lease is counted from when it was asked for, not from when the answer came', () => {
  const book = new LeaseTable(TTL)
  assert.equal(book.hasLease(SHARD, KEY, 10, 0), false)
  book.onRequestSent(1, 100)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 10, 100 + TTL - 1), true)
  assert.equal(book.hasLease(SHARD, KEY, 10, 100 + TTL), false)
  assert.equal(book.hasLease(SHARD + 1, KEY, 10, 200), false)
})

test('who has applied less than the coordinator had may lead less than it thinks', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 9, 1), false)
  assert.equal(book.hasLease(SHARD, KEY, 11, 1), true)
})

test('the lease before the newest counts while its time lasts, so that a busy shard interrupts nobody', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [])
  book.onRequestSent(2, 100)
  book.onAnswer(2, [{ shard: SHARD, index: 12 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 11, TTL - 1), true)
  assert.equal(book.hasLease(SHARD, KEY, 11, TTL), false)
  assert.equal(book.hasLease(SHARD, KEY, 12, TTL), true)
})

test('of a segment that is fenced nothing is confirmed, whatever was before', () => {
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

test('an answer that withheld a segment does not give it when the next one is of an index not applied yet', () => {
  const book = new LeaseTable(TTL)
  book.onRequestSent(1, 0)
  book.onAnswer(1, [{ shard: SHARD, index: 10 }], [KEY])
  book.onRequestSent(2, 100)
  // The successor is open by now: withheld is nothing any more.
  book.onAnswer(2, [{ shard: SHARD, index: 11 }], [])
  assert.equal(book.hasLease(SHARD, KEY, 10, 150), false)
  assert.equal(book.hasLease(SHARD, OTHER, 10, 150), true)
})

test('an answer that was overtaken, comes too late, or answers nothing that was asked, changes nothing', () => {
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

test('who is steadily some answers behind a busy shard has a lease, but not of what a later answer withheld', () => {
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

test('an answer that repeats the one before prolongs it, and one that withholds does not', () => {
  const book = new LeaseTable(TTL)
  for (const [seq, withheld] of [[], [], [KEY], []].entries()) {
    const nowMs = 100 * seq
    book.onRequestSent(seq, nowMs)
    book.onAnswer(seq, [{ shard: SHARD, index: 10 }], withheld)
    assert.equal(book.hasLease(SHARD, KEY, 10, nowMs + TTL - 1), withheld.length === 0)
    assert.equal(book.hasLease(SHARD, OTHER, 10, nowMs + TTL), false)
  }
})
