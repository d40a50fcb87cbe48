// One script per sealed segment reconciler rule. Each output is compared with
// transcripts/coordinator/<name>.txt.

import type { InspectAnswer } from '../../../../src/core/segment/types.ts'
import { idOf } from './reconciler-script.ts'
import { PART, WHOLE, World } from './sealed-harness.ts'

function holds(world: World, name: string, answer: InspectAnswer, forMs: number): void {
  world.holds.set(idOf(name), answer)
  world.passes(forMs)
}

export const SEALED_SCRIPTS: Readonly<Record<string, () => World>> = {
  'a segment is settled when all digests match': () => {
    const world = new World('ABC', 'ABC')
    world.note(
      'The digest goes into the log when all are whole. Who is damaged or short is waited for.',
    )
    holds(world, 'C', { kind: 'damaged', why: 'a bad checksum' }, 500)
    holds(world, 'C', PART, 1000)
    holds(world, 'C', WHOLE, 3000)
    return world
  },

  'differing digests raise an alarm': () => {
    const world = new World('ABCD', 'ABC')
    world.note(
      'Two against one is no vote: the alarm is raised, and nothing is settled or dropped.',
    )
    holds(world, 'C', { kind: 'whole', digest: 'x' }, 11_000)
    return world
  },

  'a lost replica is replaced after the repair delay': () => {
    const world = new World('ABCD', 'ABC', 'd')
    world.note(
      'After repair_delay_ms another is added. The lost one goes when three proofs are fresh.',
    )
    world.line('SWIM: C is dead')
    world.dead.add(idOf('C'))
    world.passes(61_000)
    holds(world, 'D', WHOLE, 3000)
    return world
  },

  'a queued repair is replaced only when it stalls': () => {
    const world = new World('ABCDE', 'ABC', 'd')
    world.note(
      'A copy may wait for as long as those ahead of it move. One that stands still is replaced.',
    )
    world.line('C is being drained')
    world.leaving.add(idOf('C'))
    for (const ahead of [100, 200, 300]) holds(world, 'D', { kind: 'part', end: 0, ahead }, 40_000)
    holds(world, 'D', PART, 70_000)
    holds(world, 'E', WHOLE, 11_000)
    return world
  },
}
