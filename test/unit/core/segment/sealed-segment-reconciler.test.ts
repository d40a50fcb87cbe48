import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Inspections } from '../../../../src/core/segment/inspections.ts'
import { type InspectAnswer, SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { fc } from '../../../support/fast-check.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { idOf, nameOf } from './reconciler-script.ts'
import { PART, WHOLE, World } from './sealed-harness.ts'

const { repairDelayMs } = SEGMENT_TIMING

function becomesWhole(world: World, name: string): void {
  world.holds.set(idOf(name), WHOLE)
  world.passes(11_000)
}

test('a segment is settled only when all its replicas are complete and their digests match', () => {
  const world = new World('ABC', 'ABC')
  world.holds.set(idOf('C'), PART)
  world.passes(30_000)
  assert.deepEqual(world.told, [])
  becomesWhole(world, 'C')
  assert.deepEqual(world.told, ['settle d'])
  world.passes(1000)
  assert.equal(world.reconciler.idle, true)
})

test('settling a segment waits for a replica that is briefly down', () => {
  const world = new World('ABCD', 'ABC')
  world.dead.add(idOf('C'))
  world.passes(repairDelayMs - 1000)
  assert.deepEqual(world.told, [])
  world.dead.delete(idOf('C'))
  world.passes(11_000)
  assert.deepEqual(world.told, ['settle d'])
})

test('a lost replica is dropped only after its replacement is complete with the right digest', () => {
  const world = new World('ABCD', 'ABC', 'd')
  world.dead.add(idOf('C'))
  world.passes(repairDelayMs + 5000)
  assert.deepEqual(world.told, ['add D'])
  world.passes(30_000)
  assert.deepEqual(world.told, ['add D'])
  world.holds.set(idOf('D'), { kind: 'whole', digest: 'another' })
  world.passes(11_000)
  assert.deepEqual(world.told, ['add D'])
  assert.equal(world.alarms.length, 1)
  becomesWhole(world, 'D')
  assert.deepEqual(world.told, ['add D', 'drop C'])
  world.passes(1000)
  assert.equal(world.reconciler.idle, true)
})

test('an unsettled segment is settled by the surviving replicas before a lost one is replaced', () => {
  const world = new World('ABCD', 'ABC')
  world.dead.add(idOf('C'))
  world.passes(repairDelayMs + 5000)
  world.holds.set(idOf('D'), WHOLE)
  world.passes(20_000)
  assert.deepEqual(world.told, ['settle d', 'add D', 'drop C'])
})

test('differing replica digests raise an alarm and are not resolved by majority', () => {
  const world = new World('ABC', 'ABC')
  world.holds.set(idOf('C'), { kind: 'whole', digest: 'other' })
  world.passes(60_000)
  assert.deepEqual(world.told, [])
  assert.equal(world.alarms.length, 1)
  assert.match(world.reconciler.fault ?? '', /differ/)
})

test('a sealed segment is reported as unavailable or divergent only while that lasts', () => {
  // A is the newest replica, so it is inspected.
  const world = new World('ABCD', 'BCDA', 'd')
  for (const name of 'ABCD') world.dead.add(idOf(name))
  world.passes(1000)
  assert.match(world.reconciler.fault ?? '', /^unavailable/)
  assert.equal(world.reconciler.idle, false)
  world.holds.set(idOf('A'), { kind: 'whole', digest: 'other' })
  world.dead.delete(idOf('A'))
  world.passes(1000)
  assert.match(world.reconciler.fault ?? '', /differ/)
  assert.equal(world.reconciler.idle, false)
  becomesWhole(world, 'A')
  assert.equal(world.reconciler.fault, undefined)
  assert.equal(world.reconciler.idle, true)
})

test('a segment is not settled until its damaged replica is complete again', () => {
  const world = new World('ABC', 'ABC')
  world.holds.set(idOf('C'), { kind: 'damaged', why: 'a bad checksum' })
  world.passes(20_000)
  assert.deepEqual(world.told, [])
  becomesWhole(world, 'C')
  assert.deepEqual(world.told, ['settle d'])
})

test("a draining broker's replica is replaced, or with no spare dropped once the others are complete", () => {
  const world = new World('ABCD', 'ABC', 'd')
  world.leaving.add(idOf('C'))
  world.passes(1000)
  assert.deepEqual(world.told, ['add D'])
  becomesWhole(world, 'D')
  assert.deepEqual(world.told, ['add D', 'drop C'])

  const small = new World('ABC', 'ABC', 'd')
  small.leaving.add(idOf('C'))
  small.holds.set(idOf('B'), PART)
  small.passes(11_000)
  assert.deepEqual(small.told, [])
  becomesWhole(small, 'B')
  assert.deepEqual(small.told, ['drop C'])
})

test('a draining broker keeps its replica for as long as the only spare broker is down', () => {
  const world = new World('ABCD', 'ABC', 'd')
  world.dead.add(idOf('D'))
  world.leaving.add(idOf('C'))
  world.passes(SEGMENT_TIMING.repairDelayMs + 60_000, 1000)
  assert.deepEqual(world.told, [])
  world.dead.delete(idOf('D'))
  world.passes(1000)
  assert.deepEqual(world.told, ['add D'])
})

test('a draining broker keeps its replica for as long as its replacement has no space', () => {
  const world = new World('ABCDE', 'ABC', 'd')
  world.leaving.add(idOf('C'))
  world.full.add(idOf('E'))
  world.passes(1000)
  world.full.add(idOf('D'))
  // D has nothing of it yet, and cannot get more.
  world.passes(repairDelayMs + 60_000, 1000)
  assert.deepEqual(world.told, ['add D'])
  world.full.delete(idOf('D'))
  becomesWhole(world, 'D')
  assert.deepEqual(world.told, ['add D', 'drop C'])
})

test('an under-replicated segment gains replicas when brokers join', () => {
  const world = new World('AB', 'AB', 'd')
  world.passes(5000)
  assert.equal(world.reconciler.idle, true)
  world.names = 'ABC'
  world.passes(5000)
  assert.deepEqual(world.told, ['add C'])
})

test('when a lost broker returns, its incomplete replacement is dropped and three complete replicas remain', () => {
  const world = new World('ABCD', 'ABC', 'd')
  world.dead.add(idOf('C'))
  world.passes(repairDelayMs + 1000)
  world.dead.delete(idOf('C'))
  world.passes(11_000)
  // D has nothing yet, and is the one too many now.
  assert.deepEqual(world.told, ['add D', 'drop D'])
  const kinds = world.view.segment.replicas.map((node) => world.holds.get(node)?.kind)
  assert.deepEqual(kinds, ['whole', 'whole', 'whole'])
})

test('a replacement replica that never completes is itself replaced', () => {
  const world = new World('ABCDE', 'ABC', 'd')
  world.dead.add(idOf('C'))
  world.holds.set(idOf('E'), WHOLE)
  world.passes(repairDelayMs + 1000)
  assert.deepEqual(world.told, ['add D'])
  world.passes(repairDelayMs + 20_000)
  assert.deepEqual(world.told.slice(0, 2), ['add D', 'add E'])
  world.passes(20_000)
  assert.deepEqual(world.view.segment.replicas.map(nameOf), ['A', 'B', 'E'])
})

test('of two concurrent replica drops for a segment, the second is refused', () => {
  const world = new World('ABCD', 'ABCD', 'd')
  world.waiting = []
  world.passes(3000)
  world.holds.set(idOf('C'), { kind: 'damaged', why: 'a bad block' })
  world.passes(12_000)
  world.logGoesOn()
  assert.deepEqual(world.told.slice(0, 2), ['drop D', 'refused: drop C'])
  assert.equal(world.view.segment.replicas.length, 3)
})

test("a replica's verification from before its restart is not trusted", () => {
  const world = new World('ABCD', 'ABC', 'd')
  world.leaving.add(idOf('C'))
  world.holds.set(idOf('D'), WHOLE)
  world.passes(200)
  assert.deepEqual(world.told, ['add D'])
  world.boots.set(idOf('A'), 2)
  world.holds.set(idOf('A'), { kind: 'damaged', why: 'a bad checksum' })
  world.passes(repairDelayMs / 2)
  assert.deepEqual(world.told, ['add D'])
})

test('under broker churn, no drop leaves too few complete replicas, and the segment recovers', () => {
  const event = fc.record({
    kind: fc.constantFrom(
      'die',
      'live',
      'restart',
      'part',
      'whole',
      'fill',
      'empty',
      'drain',
      'stay',
    ),
    name: fc.constantFrom('A', 'B', 'C', 'D', 'E'),
    afterMs: fc.constantFrom(100, 1000, 12_000, 70_000),
  })
  fc.assert(
    fc.property(fc.array(event, { maxLength: 25 }), fc.constantFrom('', 'd'), (events, digest) => {
      const world = new World('ABCDE', 'ABC', digest)
      const whole = (node: NodeId): boolean => (world.holds.get(node) ?? PART).kind === 'whole'
      world.onChange = (change) => {
        if (change.kind === 'settle') {
          assert.ok(world.view.segment.replicas.filter(whole).length >= 2, 'settled on too few')
        } else if (change.change === 'drop') {
          assert.notEqual(world.view.segment.digest, '', 'drops before it is settled')
          const left = world.view.segment.replicas.filter((node) => node !== change.replica)
          assert.ok(
            left.filter(whole).length >= Math.max(2, Math.min(3, world.members)),
            `drops with too few whole: ${world.told.join()}`,
          )
        }
      }
      for (const { kind, name, afterMs } of events) {
        const id = idOf(name)
        if (kind === 'die') world.dead.add(id)
        else if (kind === 'live') world.dead.delete(id)
        else if (kind === 'restart') world.boots.set(id, (world.boots.get(id) ?? 0) + 1)
        else if (kind === 'whole') world.holds.set(id, WHOLE)
        else if (kind === 'fill') world.full.add(id)
        else if (kind === 'empty') world.full.delete(id)
        else if (kind === 'drain') world.leaving.add(id)
        else if (kind === 'stay') world.leaving.delete(id)
        else {
          // A disk fails by a restart: the process does not lose what it holds while it runs.
          world.holds.set(id, PART)
          world.boots.set(id, (world.boots.get(id) ?? 0) + 1)
        }
        world.passes(afterMs, 500)
      }
      for (const name of world.names) {
        world.holds.set(idOf(name), WHOLE)
        world.leaving.delete(idOf(name))
        world.dead.delete(idOf(name))
        world.full.delete(idOf(name))
      }
      world.passes(100_000, 500)
      assert.equal(world.reconciler.idle, true)
      assert.equal(world.view.segment.replicas.length, 3)
      assert.equal(world.view.segment.digest, 'd')
    }),
    { numRuns: seedCount(150, 40) },
  )
})

test('a drop does not rely on the answers that settled the segment', () => {
  const world = new World('ABC', 'ABC', '', 2)
  // The files of A and B are damaged, which the digests in their memory did not show.
  world.onChange = () => {
    for (const name of 'AB') world.holds.set(idOf(name), { kind: 'damaged', why: 'a flipped bit' })
  }
  world.passes(30_000)
  assert.deepEqual(world.told, ['settle d'])
  for (const name of 'AB') world.holds.set(idOf(name), WHOLE)
  world.onChange = () => {}
  world.passes(30_000)
  assert.equal(world.view.segment.replicas.length, 2)
})

// Sealed segments that take long to copy and to digest.

/** For five minutes, with a number that grows. */
function says(world: World, name: string, answer: (n: number) => InspectAnswer): void {
  for (let n = 0; n < 30; n++) {
    world.holds.set(idOf(name), answer(n))
    world.passes(10_000, 500)
  }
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

test('complete replicas are read only once during a long repair, just before the drop', () => {
  const world = moving()
  assert.equal(timesAsked(world, 'A'), 0)
  becomesWhole(world, 'D')
  assert.deepEqual(world.told, ['add D', 'drop C'])
  assert.deepEqual([timesAsked(world, 'A'), timesAsked(world, 'C')], [1, 0])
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
  assert.equal(timesAsked(world, 'A'), 1)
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
  const timing = { ...SEGMENT_TIMING, repairDelayMs: 4000 }
  const inspections = new Inspections(timing)
  for (let nowMs = 0; nowMs < 30_000; nowMs += 100) {
    assert.equal(inspections.isStalled(idOf('A'), nowMs, timing.repairDelayMs), false)
    for (const node of inspections.due([idOf('A')], [], nowMs)) {
      inspections.onAnswer(node, { kind: 'reading', digested: nowMs }, nowMs)
    }
  }
})

function withSiblings(names: string, replicas: string): World {
  const world = new World(names, replicas, 'd')
  world.siblings = 'AD'
  return world
}

test('a draining core is dropped once another core of its server has the copy', () => {
  const world = withSiblings('ABCD', 'ABC')
  world.leaving.add(idOf('A'))
  world.passes(30_000)
  assert.deepEqual(world.told, ['add D'])
  becomesWhole(world, 'D')
  assert.deepEqual(world.told, ['add D', 'drop A'])
})

test('of two copies on one server, the incomplete one is dropped, even if replicas are too few', () => {
  for (const [replicas, incomplete] of [
    ['ABCD', 'A'],
    ['ABCD', 'D'],
    ['ADB', 'A'],
  ] as const) {
    const world = withSiblings(replicas, replicas)
    world.holds.set(idOf(incomplete), PART)
    world.passes(11_000)
    assert.deepEqual(world.told, [`drop ${incomplete}`])
  }
})

test('a missing replica does not go to the server of one that is briefly down', () => {
  const world = withSiblings('ABD', 'AB')
  world.dead.add(idOf('A'))
  world.passes(repairDelayMs - 1000)
  assert.deepEqual(world.told, [])
})

function withRemoved(isDown: boolean): World {
  const world = new World('ABCD', 'ABC', 'd')
  for (const set of [world.leaving, world.removed, ...(isDown ? [world.dead] : [])])
    set.add(idOf('C'))
  world.passes(30_000)
  assert.deepEqual(world.told, ['add D'])
  return world
}

test('only the replacement of a removed broker is read, unless that broker still runs', () => {
  for (const isDown of [true, false]) {
    const world = withRemoved(isDown)
    becomesWhole(world, 'D')
    assert.deepEqual(world.told, ['add D', 'drop C'])
    assert.deepEqual(
      world.asked.filter((name) => name !== 'D'),
      isDown ? [] : ['A', 'B'],
    )
  }
})

test('a removed broker stays a replica while another is down, or its replacement differs', () => {
  const down = withRemoved(true)
  down.dead.add(idOf('A'))
  becomesWhole(down, 'D')
  const differing = withRemoved(true)
  differing.holds.set(idOf('D'), { kind: 'whole', digest: 'other' })
  differing.passes(11_000)
  assert.deepEqual([down.told, differing.told], [['add D'], ['add D']])
})

test('a segment with two live copies waits for a stopped broker, until a drain or a failure', () => {
  for (const [set, name] of [
    ['leaving', 'C'],
    ['leaving', 'A'],
    ['dead', 'A'],
  ] as const) {
    const world = new World('ABCDE', 'ABC', 'd')
    world.dead.add(idOf('C'))
    world.expectedBack.add(idOf('C'))
    world.passes(5 * repairDelayMs, 5000)
    assert.deepEqual([world.told, world.asked], [[], []])
    world[set].add(idOf(name))
    world.passes(100)
    assert.deepEqual(world.told, ['add D'])
  }
})

test('a last copy waits neither for a stopped broker nor for room', () => {
  const world = new World('ABC', 'AB', 'd', 2)
  world.withoutRoom = 'C'
  world.dead.add(idOf('B'))
  world.expectedBack.add(idOf('B'))
  world.passes(repairDelayMs + 2000, 1000)
  assert.deepEqual(world.told, ['add C'])
})

test('a drain keeps its replica and reads nothing until a broker has room', () => {
  const world = new World('ABCDE', 'ABC', 'd')
  world.withoutRoom = 'DE'
  world.leaving.add(idOf('C'))
  world.passes(5000)
  assert.deepEqual([world.told, world.asked, world.reconciler.lacksRoom], [[], [], true])
  world.withoutRoom = 'D'
  world.passes(100)
  assert.deepEqual([world.told, world.reconciler.lacksRoom], [['add E'], false])
})
