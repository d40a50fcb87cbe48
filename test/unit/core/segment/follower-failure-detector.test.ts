import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FollowerFailureDetector } from '../../../../src/core/segment/follower-failure-detector.ts'
import { SegmentLeader } from '../../../../src/core/segment/leader.ts'
import { SEGMENT_TIMING as timing } from '../../../../src/core/segment/types.ts'
import { type NodeId, nodeId } from '../../../../src/model/ids.ts'

const B = nodeId('bb'.repeat(16))
const C = nodeId('cc'.repeat(16))

/** The segments that one broker leads. */
class Leaders {
  readonly down = new Set<NodeId>()
  readonly detector = new FollowerFailureDetector(timing.replicaAckTimeoutMs, (node) =>
    this.down.has(node),
  )
  now = 0
  syncAgeMs = 0
  waiting = 1

  /** A segment with one unacknowledged entry. */
  waitingFor(followers: readonly NodeId[], durableEnd = 1): SegmentLeader {
    const segment = new SegmentLeader({ followers, attempt: 0, timing, detector: this.detector })
    segment.onAppended(this.now)
    segment.onDurable(durableEnd)
    return segment
  }

  /** Time until a follower fails, or undefined after 20 s. `busy` acknowledges other segments. */
  failsAfter(segment: SegmentLeader, busy?: NodeId): number | undefined {
    for (let ms = 25; ms <= 20_000; ms += 25) {
      this.now += 25
      if (busy !== undefined) this.waitingFor([busy]).onAck(busy, 1, this.now)
      this.detector.onLocalSample(this.now, 0, this.syncAgeMs, this.waiting)
      segment.tick(this.now)
      if (segment.mode !== 'open') return ms
    }
    return undefined
  }
}

test('segments waiting for a busy follower get four timeouts, then roll at ten per second', () => {
  const leaders = new Leaders()
  const segments = [0, 1, 2].map(() => leaders.waitingFor([B]))
  assert.deepEqual(
    segments.map((segment) => leaders.failsAfter(segment, B)),
    [3000, 100, 100],
  )
})

test('segments waiting for a silent follower roll without a rate limit', () => {
  const leaders = new Leaders()
  const segments = [0, 1, 2].map(() => leaders.waitingFor([B]))
  assert.deepEqual(
    segments.map((segment) => leaders.failsAfter(segment, C)),
    [750, 25, 25],
  )
})

test("a follower's late acknowledgement extends the timeouts of other followers, but not its own", () => {
  for (const [late, expectedMs] of [
    [B, 750],
    [C, 1600],
  ] as const) {
    const leaders = new Leaders()
    const segment = leaders.waitingFor([late])
    leaders.now += 400
    segment.onAck(late, 1, leaders.now)
    assert.equal(leaders.failsAfter(leaders.waitingFor([B])), expectedMs)
  }
})

test('a follower that is down fails at the next tick, however many segments wait', () => {
  const leaders = new Leaders()
  leaders.waiting = 1500
  leaders.down.add(B)
  assert.equal(leaders.failsAfter(leaders.waitingFor([B])), 25)
})

test('the follower timeouts grow with the number of waiting segments, up to a limit', () => {
  const times = [300, 1500, 100_000].map((waiting) =>
    [true, false].map((isConnected) => {
      const leaders = new Leaders()
      leaders.waiting = waiting
      leaders.detector.onLinkChanged(B, isConnected, leaders.now)
      return leaders.failsAfter(leaders.waitingFor([B]))
    }),
  )
  assert.deepEqual(times, [
    [750, 250],
    [3000, 1000],
    [6000, 2000],
  ])
})

test('the follower timeout doubles when all followers are late', () => {
  const leaders = new Leaders()
  const segment = leaders.waitingFor([B, C])
  assert.equal(leaders.failsAfter(segment), 1500)
  assert.equal(segment.failedReplicas.length, 2)
})

test('the follower timeout doubles for ten seconds after another follower timed out', () => {
  const leaders = new Leaders()
  assert.equal(leaders.failsAfter(leaders.waitingFor([B])), 750)
  assert.equal(leaders.failsAfter(leaders.waitingFor([C])), 1500)
  leaders.now += 10_000
  assert.equal(leaders.failsAfter(leaders.waitingFor([B])), 750)
})

test('slow syncs on the leader extend the follower timeout up to a limit, while they last', () => {
  const leaders = new Leaders()
  const times = [100, 500, 5000, 0].map((syncAgeMs) => {
    leaders.now += 4000
    leaders.syncAgeMs = syncAgeMs
    return leaders.failsAfter(leaders.waitingFor([B]))
  })
  assert.deepEqual(times, [750, 2000, 6000, 750])
})

test("a follower's timeout starts when the leader has synced the entry", () => {
  const leaders = new Leaders()
  const segment = leaders.waitingFor([B], 0)
  assert.equal(leaders.failsAfter(segment), undefined)
  segment.onDurable(1)
  assert.equal(leaders.failsAfter(segment), 750)
})

test('a closed connection shortens the follower timeout until it is reopened', () => {
  const leaders = new Leaders()
  leaders.detector.onLinkChanged(B, false, leaders.now)
  assert.equal(leaders.failsAfter(leaders.waitingFor([B])), 250)
  leaders.detector.onLinkChanged(B, true, leaders.now)
  assert.equal(leaders.failsAfter(leaders.waitingFor([B])), 750)
})
