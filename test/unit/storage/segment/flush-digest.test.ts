import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { ENVELOPE_BYTES, type Entry, putEnvelope } from '../../../../src/model/segment/entry.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { settle } from '../../../support/storage/ports.ts'
import {
  appendAll,
  BASE,
  counted,
  KEY,
  LISTENER,
  Model,
  reopen,
  rig,
  withSegment,
} from '../../../support/storage/segments.ts'

/** The definition that all released versions use. */
function digestOf(entries: readonly Entry[]): string {
  const hash = createHash('sha256')
  for (const entry of entries) {
    const envelope = new Uint8Array(ENVELOPE_BYTES)
    putEnvelope(envelope, 0, segmentRefOf(KEY), { ...entry, highWatermark: 0 })
    hash.update(envelope).update(entry.batch)
  }
  return hash.digest('hex')
}

test('a sealed segment has its digest without a read, through any flushes and a full disk', async () => {
  for (let seed = 1; seed <= seedCount(600, 40); seed++) {
    const random = prng(seed)
    const sim = simDisk({ seed })
    const disk = counted(sim.mount())
    const bytesMax = [900, 900, 900, 200_000][random.below(4)] as number
    const { r, segment, model } = withSegment(disk, {
      blockBytes: 300 + random.below(5 * bytesMax),
    })
    for (let round = random.below(12); round >= 0; round--) {
      const { highWatermark } = segment
      const bytes = (): number =>
        random.below(300) === 0 ? 2_200_000 : 61 + random.below(bytesMax)
      const some = Array.from({ length: 1 + random.below(6) }, () =>
        model.make(random.below(4), bytes()),
      )
      appendAll(
        r,
        segment,
        some.map((entry) => ({ ...entry, highWatermark })),
      )
      if (random.below(5) === 0)
        sim.fail({ operation: 'write', path: `${BASE}.log`, fault: 'full' })
      if (random.below(2) === 0) await r.engine.flush().catch(() => {})
    }
    const { end } = segment
    segment.append(model.make(0, 100))
    await segment.seal(end)
    // The last flush may be at any point.
    for (let turns = random.below(4); turns > 0; turns--) await settle()
    const expected = digestOf(model.entries.slice(0, end))
    assert.deepEqual(
      await Promise.all([segment.knownDigest(), segment.knownDigest()]),
      [expected, expected],
      `seed ${seed}`,
    )
    assert.equal(disk.readBytes, 0)
    assert.equal(await segment.digest(), expected)
    assert.deepEqual(r.failures, [])
    await r.engine.close()
  }
})

test('a seal below the hashed entries makes the digest unknown until the file is read', async () => {
  for (const isWritten of [true, false]) {
    const sim = simDisk()
    const { r, segment } = withSegment(sim.mount(), { blockBytes: 1 << 15 })
    const entries = new Model().makeMany(20, 700, 3)
    for (const entry of entries) segment.append(entry)
    r.wal.sync()
    await segment.fence()
    if (!isWritten) sim.fail({ operation: 'write', path: `${BASE}.log`, fault: 'full' })
    await r.engine.flush().catch(() => {})
    assert.equal(segment.flushedEnd, isWritten ? 20 : 0)
    await segment.seal(12)
    assert.equal(await segment.knownDigest(), undefined)
    assert.equal(await segment.digest(), digestOf(entries.slice(0, 12)))
    assert.equal(await segment.knownDigest(), digestOf(entries.slice(0, 12)))
    await r.engine.close()
  }
})

test('entries that a seal has dropped do not count when others take their place', async () => {
  const sim = simDisk()
  const { r, segment } = withSegment(sim.mount(), { blockBytes: 1 << 15 })
  const entries = new Model().makeMany(20, 700, 3)
  for (const entry of entries) segment.append(entry)
  r.wal.sync()
  await segment.fence()
  await r.engine.flush()
  await segment.seal(12)
  await segment.seal(20)
  await segment.install(entries.slice(12).map((entry) => ({ ...entry, logTimeMs: 5 })))
  assert.notEqual(await segment.knownDigest(), digestOf(entries))
  await r.engine.close()
})

test('a replica that copies its last entries after a fail-over needs no read', async () => {
  const disk = counted(simDisk().mount())
  const { r, segment } = withSegment(disk)
  const entries = new Model().makeMany(200, 700, 3)
  appendAll(r, segment, entries.slice(0, 190))
  await segment.fence()
  await segment.seal(200)
  await r.engine.flush()
  await assert.rejects(segment.knownDigest(), { code: 'NOT_READY' })
  await segment.install(entries.slice(190))
  assert.equal(await segment.knownDigest(), digestOf(entries))
  assert.equal(disk.readBytes, 0)
  await r.engine.close()
})

test('a copy that was recovered, copied whole or found faulty has no digest without a read', async () => {
  const sim = simDisk()
  const entries = new Model().makeMany(20, 700, 3)
  const before = rig(sim.mount())
  const written = before.engine.create(KEY, LISTENER)
  appendAll(before, written, entries)
  await written.seal(20)
  await before.engine.flush()
  const restarted = rig(sim.mount())
  const recovered = await reopen(restarted)
  await recovered.seal(20)
  assert.equal(await recovered.knownDigest(), undefined)
  assert.equal(await recovered.digest(), digestOf(entries))

  sim.flipBit(`${BASE}.log`, 6000, 1)
  await written.verifier.verify(async () => {})
  assert.equal(await written.knownDigest(), undefined)

  const other = rig(simDisk().mount())
  const copied = other.engine.create(KEY, LISTENER)
  await copied.seal(20)
  await copied.install(entries)
  assert.equal(await copied.knownDigest(), undefined)
  for (const { engine } of [before, restarted, other]) await engine.close()
})
