import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LeaseGrantor } from '../../../../src/core/segment/lease-grantor.ts'
import { LeaseTable } from '../../../../src/core/segment/lease-table.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { fc } from '../../../support/fast-check.ts'
import { idOf } from './reconciler-script.ts'

const KEY = { topicId: topicId('0'.repeat(32)), range: 0, segment: 1 }
const A = idOf('A')

test('a granted lease expires on the broker before the coordinator treats it as expired', () => {
  const step = fc.record({
    afterMs: fc.nat(400),
    kind: fc.constantFrom('ask', 'take', 'reply', 'lose'),
    pick: fc.nat(3),
  })
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 60 }),
      fc.double({ min: 0.95, max: 1.05, noNaN: true }),
      (steps, pace) => {
        const desk = new LeaseGrantor(SEGMENT_TIMING)
        const leases = new LeaseTable(SEGMENT_TIMING.leaseTtlMs)
        desk.onElected(7, 0)
        const under: number[] = []
        const replies: { seq: number; shards: readonly number[] }[] = []
        let now = 0
        let seq = 0
        for (const { afterMs, kind, pick } of steps) {
          now += afterMs
          const brokers = now * pace
          if (kind === 'ask') {
            leases.onRequestSent(++seq, brokers)
            under.push(seq)
          } else if (kind === 'take' && under.length > 0) {
            const [asked] = under.splice(pick % under.length, 1)
            const { shards } = desk.request({ from: A, boot: 1, oldestSyncMs: 0, shards: [7] }, now)
            replies.push({ seq: asked as number, shards })
          } else if (replies.length > 0) {
            const [reply] = replies.splice(pick % replies.length, 1)
            const confirmed = (reply?.shards ?? []).map((shard) => ({ shard, index: 1 }))
            if (kind === 'reply') leases.onAnswer(reply?.seq ?? 0, confirmed, [])
          }
          if (now - desk.lastConfirmedMs(7, A) < SEGMENT_TIMING.leaseGraceMs) continue
          assert.equal(leases.hasLease(7, KEY, 1, brokers), false)
        }
      },
    ),
    { numRuns: 500 },
  )
})

test("a new coordinator assumes that every broker's lease was renewed at its election", () => {
  const desk = new LeaseGrantor(SEGMENT_TIMING)
  assert.equal(desk.lastConfirmedMs(7, A), Number.POSITIVE_INFINITY)
  desk.onElected(7, 500)
  assert.equal(desk.lastConfirmedMs(7, A), 500)
  desk.request({ from: A, boot: 1, oldestSyncMs: 0, shards: [7, 8] }, 900)
  assert.equal(desk.lastConfirmedMs(7, A), 900)
  desk.onLeadershipLost(7)
  desk.onElected(7, 2000)
  assert.equal(desk.lastConfirmedMs(7, A), 2000)
})

test('no lease is granted to an earlier boot, to a broker with a stuck disk, or for a shard not led', () => {
  const desk = new LeaseGrantor(SEGMENT_TIMING)
  desk.onElected(7, 0)
  const ask = { from: A, boot: 3, oldestSyncMs: 0, shards: [7, 8] }
  assert.deepEqual(desk.request(ask, 10), { shards: [7], stuck: false })
  assert.deepEqual(desk.request({ ...ask, boot: 2 }, 20), { shards: [], stuck: false })
  const stuck = SEGMENT_TIMING.replicaAckTimeoutMs + 1
  assert.deepEqual(desk.request({ ...ask, oldestSyncMs: stuck }, 30), { shards: [], stuck: true })
  assert.equal(desk.lastConfirmedMs(7, A), 10)
})
