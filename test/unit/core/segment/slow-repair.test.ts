// Sealed segments that take long to copy and to digest.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Inspections } from '../../../../src/core/segment/inspections.ts'
import { type InspectAnswer, SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { idOf } from './reconciler-script.ts'
import { PART, WHOLE, World } from './sealed-harness.ts'

/** For five minutes, with a number that grows. */
function says(world: World, name: string, answer: (n: number) => InspectAnswer): void {
  for (let n = 0; n < 30; n++) {
    world.holds.set(idOf(name), answer(n))
    world.passes(10_000, 500)
  }
}

function becomesWhole(world: World, name: string): void {
  world.holds.set(idOf(name), WHOLE)
  world.passes(11_000)
}

/** C is drained, and D has been at it for long. */
function moving(answer: (n: number) => InspectAnswer = (end) => ({ kind: 'part', end })): World {
  const world = new World('ABCDE', 'ABC', 'd')
  world.leaving.add(idOf('C'))
  says(world, 'D', answer)
  assert.deepEqual(world.told, ['add D'])
  return world
}

const timesAsked = (world: World, name: string): number =>
  world.asked.filter((one) => one === name).length

test('complete replicas are verified again only once during a long repair, just before the drop', () => {
  const world = moving()
  assert.equal(timesAsked(world, 'A'), 1)
  becomesWhole(world, 'D')
  assert.deepEqual(world.told, ['add D', 'drop C'])
  assert.deepEqual([timesAsked(world, 'A'), timesAsked(world, 'C')], [2, 1])
})

test('no replica is dropped and no segment is settled on an outdated verification', () => {
  const unsettled = new World('ABD', 'ABD')
  says(unsettled, 'D', (end) => ({ kind: 'part', end }))
  for (const world of [moving(), unsettled]) {
    const before = [...world.told]
    world.holds.set(idOf('A'), { kind: 'damaged', why: 'a bad block' })
    becomesWhole(world, 'D')
    assert.deepEqual(world.told, before)
  }
})

test('a replica waiting for repair is not replaced while the repairs ahead of it make progress', () => {
  const world = moving((ahead) => ({ kind: 'part', end: 0, ahead }))
  world.passes(61_000, 500)
  assert.deepEqual(world.told, ['add D', 'add E'])
})

test('a replica drop waits for a slow digest without verifying the other replicas again', () => {
  const world = moving()
  world.holds.set(idOf('D'), WHOLE)
  says(world, 'B', (digested) => ({ kind: 'reading', digested }))
  assert.deepEqual(world.told, ['add D'])
  becomesWhole(world, 'B')
  assert.deepEqual(world.told, ['add D', 'drop C'])
  assert.equal(timesAsked(world, 'A'), 2)
})

test('replica verifications expire while the reconciler waits for a silent replica', () => {
  const world = moving()
  world.silent.add(idOf('B'))
  becomesWhole(world, 'D')
  world.holds.set(idOf('A'), PART)
  world.passes(20_000)
  world.silent.clear()
  world.passes(11_000)
  assert.deepEqual(world.told, ['add D'])
})

test('a complete replica that stops answering verification requests is replaced', () => {
  const world = moving()
  world.silent.add(idOf('B'))
  becomesWhole(world, 'D')
  world.passes(61_000, 500)
  assert.deepEqual(world.told, ['add D', 'add E'])
})

test("a replica's earlier verification does not count while it recomputes its digest", () => {
  const world = moving()
  world.waiting = []
  world.holds.set(idOf('D'), WHOLE)
  while (world.waiting.length === 0) world.passes(100)
  // The drop is lost on its way, and by the next one all are asked again.
  for (const name of 'ABD') world.holds.set(idOf(name), { kind: 'reading', digested: 0 })
  world.passes(30_000, 500)
  world.waiting = undefined
  world.passes(20_000, 500)
  assert.deepEqual(world.told, ['add D'])
  for (const name of 'ABD') world.holds.set(idOf(name), WHOLE)
  world.passes(11_000)
  assert.deepEqual(world.told, ['add D', 'drop C'])
})

test('with a short repair delay, a replica is polled often enough not to appear stalled', () => {
  const repairDelayMs = 4000
  const inspections = new Inspections({ ...SEGMENT_TIMING, repairDelayMs })
  for (let nowMs = 0; nowMs < 30_000; nowMs += 100) {
    assert.equal(inspections.isStalled(idOf('A'), nowMs, repairDelayMs), false)
    for (const node of inspections.due([idOf('A')], [], nowMs)) {
      inspections.onAnswer(node, { kind: 'reading', digested: nowMs }, nowMs)
    }
  }
})
