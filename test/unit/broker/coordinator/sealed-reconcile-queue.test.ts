import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LedShard } from '../../../../src/broker/coordinator/led-shard.ts'
import { SealedReconcileQueue } from '../../../../src/broker/coordinator/sealed-reconcile-queue.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { manualClock } from '../../../support/storage/ports.ts'
import { idOf } from '../../core/segment/reconciler-script.ts'
import { World } from '../../core/segment/sealed-harness.ts'

test('a sealed segment gives up its reconcile slot when it stalls, but not while it progresses', () => {
  const world = new World('ABC', 'ABC')
  const { topicId, policy, segment: one } = world.view
  const segments = Array.from({ length: 33 }, (_, i) => ({
    ...one,
    segment: i + 1,
    state: 'sealed',
  }))
  const keys = segments.map(({ segment }) => ({ topicId, range: 0, segment }))
  const clock = manualClock()
  const begun = new Set<number>()
  const cares = new SealedReconcileQueue({
    clock,
    timing: SEGMENT_TIMING,
    topic: () => ({ policy, ranges: [{ range: 0, segments }] }) as unknown as Topic,
    candidatesOf: () => world.candidates(),
    perform: ({ key }) => void begun.add(key.segment),
  })
  for (const key of keys) cares.enqueue({} as LedShard, key)
  for (let ahead = 1; ahead < 10; ahead++) {
    clock.advance(50_000)
    cares.tick(false)
    const answer = { kind: 'part', end: 0, ahead } as const
    for (const key of keys)
      cares.notify(key, (reconciler, nowMs) =>
        reconciler.onInspectAnswer(idOf('A'), answer, nowMs, 1),
      )
  }
  assert.equal(begun.size, 32)
  clock.advance(180_000)
  cares.tick(false)
  assert.equal(begun.size, 33)
})
