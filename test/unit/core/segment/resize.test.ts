import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Resize } from '../../../../src/core/segment/resize.ts'
import { type Parent, planMerge } from '../../../../src/core/segment/resize-plan.ts'
import { type NodeId, nodeId } from '../../../../src/model/ids.ts'
import { brokersWith } from '../../../support/conditions.ts'

const A = nodeId('a'.repeat(32))
const B = nodeId('b'.repeat(32))
const TIMEOUT_MS = 1000
const END = { attempt: 0, end: 5, highWatermark: 5, failed: [], why: 'policy' } as const
const STAGED = { nextOffsets: [5], stateDigest: 'digest' }

function parent(range: number, leader: NodeId): Parent {
  return {
    range,
    firstPartition: range,
    endPartition: range + 1,
    segment: 7,
    attempt: 0,
    leader,
    replicas: [A, B],
  }
}

/** A merge of ranges 0 and 1 in which range 0 has reported its end. */
function merging(dead: ReadonlySet<NodeId> = new Set()): Resize {
  const candidates = {
    ...brokersWith((node) => ({ health: dead.has(node) ? 'dead' : 'healthy', boot: 1 })),
    pick: () => [A, B],
  }
  const policy = { replicationFactor: 2, minInsyncReplicas: 1 }
  const plan = planMerge(parent(0, A), parent(1, B), { nextRange: 2, policy, candidates })
  let tokens = 0
  const resize = new Resize(
    { plan, candidates, retryMs: 100, timeoutMs: TIMEOUT_MS, token: () => `t${++tokens}` },
    0,
  )
  resize.onLeaderEnd(0, 7, END)
  return resize
}

function kinds(resize: Resize, nowMs: number): string[] {
  return resize.tick(nowMs).map(({ kind }) => kind)
}

test('a range merge commits once, after the merged state is staged', () => {
  const resize = merging()
  assert.equal(resize.onLeaderEnd(1, 7, { ...END, attempt: 1 }), false)
  assert.deepEqual(kinds(resize, 0), ['ask-end'])
  resize.onLeaderEnd(1, 7, END)
  for (const [token, from, to, joinToken] of [
    ['t1', B, [A], ''],
    ['t2', A, [A, B], 't1'],
  ] as const) {
    const [order] = resize.tick(1)
    assert.ok(order?.kind === 'stage')
    assert.deepEqual(
      [order.parent.leader, order.replicas, order.child.joinToken],
      [from, to, joinToken],
    )
    assert.deepEqual(kinds(resize, 1), [])
    resize.onStageReport(token, STAGED, 1)
  }
  assert.deepEqual(kinds(resize, 2), ['commit'])
  assert.deepEqual(kinds(resize, 3), [])
})

test('a range merge aborts when one parent has a failed replica or does not respond', () => {
  const resize = merging()
  const end = { ...END, highWatermark: 3, failed: [{ node: A, why: 'timed out' }] }
  assert.equal(resize.onLeaderEnd(1, 7, end), false)
  assert.deepEqual(kinds(resize, 1), ['abort'])
  assert.deepEqual(kinds(merging(), TIMEOUT_MS), ['abort'])
})

test('a range merge aborts when its staging fails, stalls or loses a broker', () => {
  for (const fault of ['fails', 'stalls', 'loses a broker']) {
    const dead = new Set<NodeId>()
    const resize = merging(dead)
    resize.onLeaderEnd(1, 7, END)
    assert.deepEqual(kinds(resize, 0), ['stage'])
    if (fault === 'fails') resize.onStageReport('t1', { failed: [{ node: A, why: 'full' }] }, 1)
    if (fault === 'loses a broker') dead.add(B)
    assert.deepEqual(kinds(resize, fault === 'stalls' ? TIMEOUT_MS : 1), ['abort'], fault)
  }
})
