import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LedShard } from '../../../../src/broker/coordinator/led-shard.ts'
import { SealedReconcileQueue } from '../../../../src/broker/coordinator/sealed-reconcile-queue.ts'
import { LOAD_SAMPLE_MS } from '../../../../src/broker/coordinator/timings.ts'
import {
  type ClusterStatus,
  findUnhealthySegments,
} from '../../../../src/broker/coordinator/unhealthy-ranges.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import type { SealedEffect } from '../../../../src/core/segment/sealed-segment-reconciler.ts'
import { type InspectAnswer, SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { manualClock } from '../../../support/storage/ports.ts'
import { idOf } from '../../core/segment/reconciler-script.ts'
import { PART, WHOLE, World } from '../../core/segment/sealed-harness.ts'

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
    onCopying: () => {},
    onMoved: () => {},
    perform: ({ key }) => void begun.add(key.segment),
  })
  for (const key of keys) cares.enqueue({} as LedShard, { key, rank: 0, bytes: 0, isLarge: false })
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

/** C and D are lost. Of 10,000 segments, the last is not verified, and the one before has one copy. */
function repairing(bytes: number) {
  const world = new World('ABCDE', 'ABC')
  for (const name of 'CD') world.dead.add(idOf(name))
  const { topicId, policy } = world.view
  const segments = Array.from({ length: 10_000 }, (_, i) => ({
    segment: i + 1,
    state: 'sealed',
    bytes,
    digest: i === 9999 ? '' : 'd',
    replicas: Array.from(i === 9998 ? 'ACD' : 'ABC', idOf),
  }))
  const topic = { topicId, policy, ranges: [{ range: 0, segments }] } as unknown as Topic
  const candidates = world.candidates(Number.NEGATIVE_INFINITY)
  const begun = new Set<number>()
  const clock = manualClock()
  const queue = new SealedReconcileQueue({
    clock,
    timing: SEGMENT_TIMING,
    topic: () => topic,
    candidatesOf: () => candidates,
    onCopying: () => {},
    onMoved: () => {},
    perform: ({ key }) => void begun.add(key.segment),
  })
  const status: Partial<ClusterStatus> = {
    ...world.candidates(),
    lost: (node) => world.dead.has(node),
    healthy: 3,
  }
  for (const segment of findUnhealthySegments(topic, status as ClusterStatus))
    queue.enqueue({} as LedShard, segment)
  return { world, queue, begun, clock }
}

test('a few segments move at a time, those with the fewest copies first, beside verifications', () => {
  for (const [bytes, others] of [
    [2 ** 20, [1, 2, 3, 4, 5, 6, 7]],
    [2 ** 30, [1, 2, 3]],
  ] as const) {
    const { queue, begun } = repairing(bytes)
    queue.tick(false)
    queue.tick(false)
    assert.deepEqual([...begun], [10_000, 9999, ...others])
    assert.equal(queue.bytesLeft, 9999 * bytes)
  }
})

test('segments without room are set aside a few per tick, and move once there is room', () => {
  const { world, queue, begun, clock } = repairing(2 ** 20)
  world.withoutRoom = 'E'
  queue.tick(false)
  assert.ok(queue.waitingCount > 9000)
  while (queue.waitingCount > 0) queue.tick(false)
  assert.deepEqual([begun.size, queue.bytesWithoutRoom], [2, 9998 * 2 ** 20])
  world.withoutRoom = ''
  clock.advance(LOAD_SAMPLE_MS)
  queue.tick(false)
  assert.equal(begun.size, 9)
})

/** One large segment for each replica set. A and B are lost, and E and F have no room. */
function withFullSpare(replicaSets: readonly string[]) {
  const world = new World('ABCDEF', 'ABC')
  for (const name of 'AB') world.dead.add(idOf(name))
  world.withoutRoom = 'EF'
  const { topicId, policy } = world.view
  const bytes = 2 ** 20
  const segments = replicaSets.map((names, i) => {
    const replicas = Array.from(names, idOf)
    return { segment: i + 1, state: 'sealed', bytes, digest: 'd', replicas }
  })
  const effects: (SealedEffect & { segment: number })[] = []
  const clock = manualClock()
  const queue = new SealedReconcileQueue({
    clock,
    timing: SEGMENT_TIMING,
    topic: () => ({ policy, ranges: [{ range: 0, segments }] }) as unknown as Topic,
    candidatesOf: () => world.candidates(Number.NEGATIVE_INFINITY),
    onCopying: () => {},
    onMoved: () => {},
    perform: ({ key }, effect) => void effects.push({ segment: key.segment, ...effect }),
  })
  const keys = segments.map(({ segment }) => ({ topicId, range: 0, segment }))
  for (const key of keys) queue.enqueue({} as LedShard, { key, rank: 0, bytes, isLarge: true })
  const tickAfter = (ms: number) => {
    clock.advance(ms)
    queue.tick(false)
    return effects.splice(0)
  }
  return { world, queue, keys, tickAfter }
}

test('a segment that has room for only one of two new replicas is not read while it waits', () => {
  const { world, queue, keys, tickAfter } = withFullSpare(['ABCD'])
  const whole = { kind: 'whole', digest: 'd' } as const
  let reads = 0
  for (let i = 0; i < 10; i++) {
    reads += tickAfter(LOAD_SAMPLE_MS).filter(({ kind }) => kind === 'inspect').length
    for (const key of keys)
      queue.notify(key, (reconciler, nowMs) =>
        reconciler.onInspectAnswer(idOf('D'), whole, nowMs, 1),
      )
  }
  assert.deepEqual([reads, queue.bytesWithoutRoom], [0, 2 ** 20])
  world.withoutRoom = ''
  assert.ok(tickAfter(LOAD_SAMPLE_MS).some(({ kind }) => kind === 'reassign'))
})

test('a segment that has waited for room gets the slot of a stalled copy', () => {
  for (const stalled of [8, 12]) {
    const { world, tickAfter } = withFullSpare(['ACD', ...Array<string>(stalled).fill('ACDF')])
    tickAfter(0)
    world.withoutRoom = ''
    const effects = [179_900, 100, 179_900, 100].flatMap(tickAfter)
    assert.ok(effects.some(({ segment, kind }) => segment === 1 && kind === 'reassign'))
  }
})

test('the sources of stalled copies are read once, however often those give up their slots', () => {
  for (const stalled of [1, 12]) {
    const sets = ['ACD', ...Array<string>(stalled).fill('ACDF')]
    const { queue, keys, tickAfter } = withFullSpare(sets)
    const reads: string[] = []
    const drops = new Set<number>()
    const run = (seconds: number, copy: InspectAnswer): void => {
      for (let left = seconds; left > 0; left -= 5) {
        for (const effect of tickAfter(5000)) {
          if (effect.kind === 'reassign') drops.add(effect.segment)
          for (const node of effect.kind === 'inspect' ? effect.to : []) {
            const answer = node === idOf('F') ? copy : WHOLE
            if (answer === WHOLE) reads.push(`${effect.segment} ${node}`)
            queue.notify(keys[effect.segment - 1] ?? assert.fail(), (reconciler, nowMs) =>
              reconciler.onInspectAnswer(node, answer, nowMs, 1),
            )
          }
        }
      }
    }
    run(1800, PART)
    assert.deepEqual([reads.splice(0).length, drops.size], [2 * stalled, 0])
    run(400, WHOLE)
    // The earlier proofs are too old for a drop.
    assert.deepEqual([new Set(reads).size, drops.size], [3 * stalled, stalled])
  }
})
