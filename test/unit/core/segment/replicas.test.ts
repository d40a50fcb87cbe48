// Segment leader and follower: API misuse, and cases the transcripts do not cover.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AssertionFailed } from '../../../../src/base/assert.ts'
import { SegmentFollower } from '../../../../src/core/segment/follower.ts'
import { SegmentLeader } from '../../../../src/core/segment/leader.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { idOf } from './script.ts'

const [A, B, C] = [idOf('A'), idOf('B'), idOf('C')]

function leader(): SegmentLeader {
  return new SegmentLeader({ followers: [B, C], attempt: 0, timing: SEGMENT_TIMING })
}

test('a segment leader cannot append while its roll is pending', () => {
  const segment = leader()
  segment.roll('full')
  assert.equal(segment.mode, 'frozen')
  assert.throws(() => segment.onAppended(0), AssertionFailed)
})

test('a segment leader does not cancel its roll while the roll timeout keeps being extended', () => {
  const segment = leader()
  const { frozenTimeoutMs } = SEGMENT_TIMING
  segment.roll('full')
  segment.tick(0)
  for (let now = 0; now < 10 * frozenTimeoutMs; now += 1000) {
    segment.extendRollTimeout(now)
    segment.tick(now + 999)
    assert.equal(segment.needsCancel, false)
  }
  segment.tick(11 * frozenTimeoutMs)
  assert.equal(segment.needsCancel, true)
})

test('a segment leader resumes when the attempt number rises, and uses it for its next roll', () => {
  const segment = leader()
  segment.onMetadataChanged({ state: 'open', attempt: 3 })
  segment.roll('full')
  assert.equal(segment.proposedEnd?.attempt, 3)
  segment.onMetadataChanged({ state: 'open', attempt: 3 })
  assert.equal(segment.mode, 'frozen')
  segment.onMetadataChanged({ state: 'open', attempt: 4 })
  segment.roll('full')
  assert.equal(segment.proposedEnd?.attempt, 4)
})

test('a follower that acknowledges steadily has not failed, however far behind it is', () => {
  const segment = leader()
  for (let i = 0; i < 100; i++) segment.onAppended(0)
  segment.onDurable(100)
  segment.onAck(B, 100, 0)
  for (let i = 1; i <= 50; i++) {
    segment.onAck(C, i, i * 700)
    segment.tick(i * 700)
    assert.equal(segment.mode, 'open')
  }
})

test('a long-idle follower gets the full timeout for the next entry', () => {
  const segment = leader()
  segment.tick(60_000)
  segment.onAppended(60_000)
  segment.onDurable(1)
  segment.onAck(B, 1, 60_000)
  segment.tick(60_700)
  assert.equal(segment.mode, 'open')
  segment.tick(60_750)
  assert.deepEqual(
    segment.proposedEnd?.failed.map(({ node }) => node),
    [C],
  )
})

test('a pause of the leader process does not count towards follower timeouts', () => {
  const segment = leader()
  segment.onAppended(0)
  segment.onDurable(1)
  segment.onAck(B, 1, 0)
  segment.tick(400)
  segment.tick(3000, 2600)
  segment.tick(3300, 0)
  assert.equal(segment.mode, 'open')
  segment.tick(3350, 0)
  assert.deepEqual(
    segment.proposedEnd?.failed.map(({ node }) => node),
    [C],
  )
})

test('a segment leader asks to cancel a stalled roll only if no follower has failed', () => {
  const cancels = (fails: boolean): boolean => {
    const segment = leader()
    segment.onAppended(0)
    for (const node of [B, C]) if (node === B || !fails) segment.onAck(node, 1, 0)
    segment.onDurable(1)
    segment.roll('full')
    for (let now = 0; now <= 10_000; now += 50) segment.tick(now)
    assert.equal(segment.mode, 'frozen')
    return segment.needsCancel
  }
  assert.equal(cancels(false), true)
  assert.equal(cancels(true), false)
})

test('a leader rejects a seal past its log end and an acknowledgement from a non-replica', () => {
  const segment = leader()
  assert.throws(() => segment.onMetadataChanged({ state: 'sealed', endEntry: 1 }), AssertionFailed)
  assert.throws(() => segment.onAck(A, 1, 0), AssertionFailed)
})

test('a follower accepts nothing after its fence and reports only durable fences', () => {
  const segment = new SegmentFollower({ leader: A, next: 0, fencedByRestart: false })
  segment.onAppended()
  segment.fence()
  assert.equal(segment.answer, undefined)
  assert.throws(() => segment.onAppended(), AssertionFailed)
  segment.onDurable(1)
  assert.equal(segment.answer, undefined)
  segment.onFenceDurable()
  assert.deepEqual(segment.answer, { end: 1, highWatermark: 0 })
})

test('a restarted follower reports a high watermark past its log end but serves only to the end', () => {
  const options = { leader: A, next: 1, fencedByRestart: true, highWatermark: 2 }
  const segment = new SegmentFollower(options)
  assert.equal(segment.highWatermark, 1)
  assert.deepEqual(segment.answer, { end: 1, highWatermark: 2 })
})

test("a follower's durable end excludes truncated entries when a sync completes after the seal", () => {
  const segment = new SegmentFollower({ leader: A, next: 0, fencedByRestart: false })
  for (let i = 0; i < 3; i++) segment.onAppended()
  segment.fence()
  segment.seal(2)
  segment.onDurable(3)
  segment.onFenceDurable()
  assert.deepEqual([segment.next, segment.durableEnd], [2, 2])
})
