// The damaged segment list when an operator accepts data loss. Replicated segments stay listed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId } from '../../../src/model/ids.ts'
import { keyText, type SegmentKey } from '../../../src/model/segment/key.ts'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import { writeChecked } from '../../../src/storage/checked-file.ts'
import {
  forgetDamage,
  forgetSegmentDamage,
  readDamage,
  renewDamage,
  unreadableDamage,
} from '../../../src/storage/recovery/damage-file.ts'
import type { Catalog } from '../../../src/storage/types.ts'

function key(segment: number): SegmentKey {
  return { topicId: topicId('66'.repeat(16)), range: 0, segment }
}

const ALONE = { key: key(1), hasOtherReplicas: false }
const SHARED = { key: key(2), hasOtherReplicas: true }
const SEALED = { key: key(3), endEntry: 9, hasOtherReplicas: true }
const CATALOG: Catalog = { topicName: () => 't', segments: () => [ALONE, SHARED, SEALED] }

async function listed(segments: readonly SegmentKey[]): Promise<ReturnType<typeof simDisk>> {
  const sim = simDisk()
  const marks = Object.fromEntries(segments.map((each) => [keyText(each), 'lost']))
  await writeChecked(sim.mount(), 'damaged', new TextEncoder().encode(JSON.stringify(marks)))
  return sim
}

async function marked(sim: ReturnType<typeof simDisk>): Promise<readonly string[]> {
  return [...(await readDamage(sim.mount())).keys()]
}

test('accepting data loss clears damage marks only for unreplicated segments', async () => {
  const sim = await listed([key(1), key(2), key(3)])
  await forgetDamage(sim.mount(), CATALOG)
  assert.deepEqual(await marked(sim), [keyText(key(2)), keyText(key(3))])
  const alone = await listed([key(1)])
  await forgetDamage(alone.mount(), CATALOG)
  assert.deepEqual(alone.paths(), [])
})

test('discarding a segment replica clears only its own damage mark', async () => {
  const sim = await listed([key(2), key(3)])
  await forgetSegmentDamage(sim.mount(), key(3))
  await forgetSegmentDamage(sim.mount(), key(1))
  assert.deepEqual(await marked(sim), [keyText(key(2))])
})

test('an unreadable damage file is replaced by one that lists every replicated open segment', async () => {
  const sim = await listed([key(2)])
  sim.flipBit('damaged', 20, 2)
  assert.ok(await unreadableDamage(sim.mount()))
  await renewDamage(sim.mount(), CATALOG)
  assert.deepEqual(await marked(sim), [keyText(key(2))])
})
