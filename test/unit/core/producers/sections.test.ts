import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../../src/base/cursor.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { Sections } from '../../../../src/core/producers/sections.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import {
  batchLevel,
  type SectionType,
  type StateSection,
} from '../../../../src/model/segment/state-section.ts'

/** Keeps the highest first byte of its batches. A byte above 1 needs version 2 and level 2. */
class Highest implements StateSection {
  readonly encodedBytes = 1
  level = 1

  apply({ batch }: Entry): undefined {
    this.level = Math.max(this.level, batch[0] ?? 0)
  }

  digest(): number {
    return this.level
  }

  *encode(w: ByteWriter, version: number) {
    if (version >= 2) w.u8(this.level)
    yield
  }
}

const RELEASED: SectionType<Highest> = {
  id: 9,
  levels: [1],
  create: () => new Highest(),
  *decode(r, version) {
    yield
    return Object.assign(new Highest(), version >= 2 && { level: r.u8() })
  },
}
const CURRENT: SectionType<Highest> = { ...RELEASED, levels: [1, 2], levelOf: ([byte = 0]) => byte }

function levelReadBy(type: SectionType<Highest>, byte: number): number {
  const written = new Sections([CURRENT])
  written.apply({ partition: 0, batch: Uint8Array.of(byte) } as Entry)
  const w = new ByteWriter()
  runStepsSync(written.encode(w))
  const read = new Sections([type])
  runStepsSync(read.decode(new ByteReader(w.finish()), 0, 1))
  return read.get(type, 0).level
}

test('a range state section keeps its old format until a record of a higher feature level applies', () => {
  assert.equal(levelReadBy(RELEASED, 1), 1)
  assert.equal(levelReadBy(CURRENT, 2), 2)
  assert.throws(() => levelReadBy(RELEASED, 2), Truncated)
})

test('a batch requires the highest feature level of the state sections that it affects', () => {
  const added: SectionType = { ...RELEASED, levels: [3], appliesTo: ([byte]) => byte === 0 }
  const levels = [0, 1, 2].map((byte) => batchLevel([CURRENT, added], Uint8Array.of(byte)))
  assert.deepEqual(levels, [3, 1, 2])
})
