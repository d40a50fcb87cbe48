// Seals that cannot be written at once.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { SegmentSealer } from '../../../../src/broker/range/segment-sealer.ts'
import { type SimDisk, simDisk } from '../../../../src/sim/ports/disk.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import type { StoredSegment } from '../../../../src/storage/segment/types.ts'
import { settle } from '../../../support/storage/ports.ts'
import { KEY, type Rig, withSegment } from '../../../support/storage/segments.ts'
import { eventually } from '../../../support/virtual-time.ts'

interface Stage {
  readonly scope: Scope
  readonly disk: SimDisk
  readonly r: Rig
  readonly segment: StoredSegment
  readonly seals: SegmentSealer
  /** The number of completion notifications. */
  sealed: number
}

/** A fenced segment of 25 entries, which are in its file only. */
async function stage(): Promise<Stage> {
  const disk = simDisk()
  const { r, segment, model } = withSegment(disk.mount(), {
    blockBytes: 1500,
    cacheBytes: 0,
    unflushedBytesMax: 0,
  })
  for (let i = 0; i < 25; i++) segment.append(model.make(0, 300))
  r.wal.sync()
  await segment.fence()
  await r.engine.flush()
  const scope = new Scope(r.clock)
  const seals = new SegmentSealer(scope, simLog())
  const made: Stage = { disk, r, segment, scope, seals, sealed: 0 }
  seals.onSealed = () => void made.sealed++
  return made
}

test('a seal that fails on a full disk is retried until there is space', async () => {
  const s = await stage()
  const roomAgain = s.disk.fail({ operation: 'write', fault: 'full', times: 1e9 })
  s.seals.seal(KEY, s.segment, 5)
  for (let i = 0; i < 10; i++) {
    await settle()
    s.r.clock.advance(10_000)
  }
  await settle()
  assert.deepEqual([s.segment.sealed, s.sealed, s.seals.has(KEY)], [false, 0, true])
  assert.ok(s.disk.failures > 3 && s.disk.failures <= 10, `${s.disk.failures} tries`)
  roomAgain()
  s.r.clock.advance(30_000)
  await eventually(() => s.sealed === 1)
  assert.deepEqual([s.segment.end, s.segment.sealed, s.seals.has(KEY)], [5, true, false])
  assert.deepEqual(s.r.failures, [])
  await s.r.engine.close()
})

test('a failed seal is not retried after the broker stops', async () => {
  for (const before of [true, false]) {
    const s = await stage()
    s.disk.fail({ operation: 'write', fault: 'full', times: 1e9 })
    s.seals.seal(KEY, s.segment, 5)
    if (before) await eventually(() => s.disk.failures === 1)
    await settle()
    await s.scope.stop()
    const { operations } = s.disk
    s.r.clock.advance(100_000)
    await settle()
    assert.equal(s.disk.operations, operations)
    assert.deepEqual([s.seals.has(KEY), s.sealed], [false, 0])
    await s.r.engine.close()
  }
})

test('sealing a segment whose last kept block is damaged is abandoned and reported', async () => {
  const s = await stage()
  s.disk.flipBit(s.disk.paths().find((path) => path.endsWith('.log')) ?? '', 5700, 3)
  s.seals.seal(KEY, s.segment, 5)
  await eventually(() => s.sealed === 1)
  assert.ok(s.segment.damage !== undefined)
  assert.equal(s.seals.has(KEY), false)
  await s.r.engine.close()
})

test('a segment is sealed although a block past its end is damaged', async () => {
  const s = await stage()
  s.disk.flipBit(s.disk.paths().find((path) => path.endsWith('.log')) ?? '', 7000, 3)
  s.seals.seal(KEY, s.segment, 5)
  await eventually(() => s.sealed === 1)
  assert.deepEqual([s.segment.sealed, s.segment.end, s.segment.damage], [true, 5, undefined])
  assert.equal(s.seals.has(KEY), false)
  await s.r.engine.close()
})
