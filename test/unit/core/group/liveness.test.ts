import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Liveness } from '../../../../src/core/group/liveness.ts'
import type { GroupMember, MemberProfile } from '../../../../src/model/group/membership.ts'

const TIMEOUT_MS = 3000
const PROFILE = { sessionTimeoutMs: TIMEOUT_MS, instanceId: '' } as MemberProfile
const PEER = { memberId: 7, heartbeatOffset: 40 }
const MEMBERS = new Map([[PEER.memberId, { profile: PROFILE, replaced: false } as GroupMember]])

/** When a peer is evicted that is silent from time 0, given the gaps between own heartbeats. */
function evictedAt(gapAfter: (heartbeat: number, usualMs: number) => number): number {
  const liveness = new Liveness(PROFILE)
  liveness.onAcknowledged(0, 0, [])
  let nowMs = 0
  for (let heartbeat = 0; heartbeat < 100; heartbeat++) {
    nowMs += gapAfter(heartbeat, liveness.heartbeatMs)
    liveness.onAcknowledged(nowMs, nowMs, [PEER])
    if (liveness.expired(MEMBERS).targets.length > 0) return nowMs
  }
  return Infinity
}

test('a silent peer is evicted after its session timeout', () => {
  assert.equal(
    evictedAt((_, usualMs) => usualMs),
    TIMEOUT_MS,
  )
})

test('an outage of the log does not count against a peer', () => {
  const outageMs = 10 * TIMEOUT_MS
  const atMs = evictedAt((heartbeat, usualMs) => (heartbeat === 0 ? outageMs : usualMs))
  assert.equal(atMs, outageMs + TIMEOUT_MS)
})

test('a log that is always slow still evicts a silent peer', () => {
  assert.ok(evictedAt((_, usualMs) => 2 * usualMs) <= 8 * TIMEOUT_MS)
})
