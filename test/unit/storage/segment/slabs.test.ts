import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { alignedMemory } from '../../../../src/io/disk/aligned-memory.ts'
import { DirectIo } from '../../../../src/io/disk/direct-io.ts'
import { fileDisk } from '../../../../src/io/disk/file-disk.ts'
import { ThreadWorker } from '../../../../src/io/worker/thread-worker.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import { type Disk, DiskError } from '../../../../src/ports/disk.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { simWorker } from '../../../../src/sim/ports/worker.ts'
import { isShared } from '../../../../src/storage/copy-into.ts'
import { contentsOf } from '../../../../src/storage/segment/digest.ts'
import {
  type DigestRequest,
  digestHandler,
} from '../../../../src/storage/segment/digest-handler.ts'
import type { StartDigestWorker } from '../../../../src/storage/segment/digest-thread.ts'
import { SlabPool } from '../../../../src/storage/segment/slab-pool.ts'
import { NO_PROC } from '../../../support/platform.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { settle } from '../../../support/storage/ports.ts'
import {
  appendAll,
  assertHolds,
  assertServes,
  BASE,
  counted,
  KEY,
  LISTENER,
  Model,
  rig,
  withSegment,
} from '../../../support/storage/segments.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

/** Borrows slabs until it gets an ordinary buffer, and overwrites each. */
function idleSlabs(pool: SlabPool): Promise<number> {
  return pool.withSlab(100, 0, async (slab) =>
    isShared(slab.fill(0)) ? 1 + (await idleSlabs(pool)) : 0,
  )
}

test('a slab is reused only after its write and its hash have ended, in any order and with any outcome', async () => {
  const pool = new SlabPool(4096, undefined)
  for (let variant = 0; variant < 8; variant++) {
    const ends: (() => void)[] = []
    const pending = (fails: number): Promise<void> =>
      new Promise(
        (resolve, reject) =>
          void ends.push(fails > 0 ? () => reject(new Error('failed')) : resolve),
      )
    let lent: Uint8Array | undefined
    void pool
      .withSlab(100, 0, (slab, hold) => {
        lent = slab.fill(7)
        hold(pending(variant & 1))
        return pending(variant & 2)
      })
      .catch(() => {})
    for (const end of variant < 4 ? ends : ends.toReversed()) {
      assert.equal(await idleSlabs(pool), 2)
      assert.equal(
        lent?.every((byte) => byte === 7),
        true,
      )
      end()
      await settle()
    }
    assert.equal(await idleSlabs(pool), 3)
  }
})

test('the slabs take under 26 MiB whatever the block size, and a larger block gets an ordinary buffer', async () => {
  const pool = new SlabPool(1 << 30, () => undefined)
  assert.ok(
    await pool.withSlab(
      8 << 20,
      4095,
      async (slab) => isShared(slab) && slab.buffer.byteLength < 26 << 20,
    ),
  )
  assert.equal(await pool.withSlab(9 << 20, 0, async (slab) => isShared(slab)), false)
})

/** Each write to a segment file first awaits `before` with its last buffer. */
function interceptedDisk(before: (bytes: Uint8Array) => Promise<void>): Disk {
  const disk = counted(simDisk().mount())
  return {
    ...disk,
    async open(path, options) {
      const file = await disk.open(path, options)
      return {
        ...file,
        async write(buffers, position) {
          if (path.endsWith('.log')) await before(buffers.at(-1) as Uint8Array)
          await file.write(buffers, position)
        },
      }
    },
  }
}

test('blocks stay intact in their slabs through slow writes, a full disk, reads, a truncation and a slow or dead thread', async () => {
  for (let seed = 1; seed <= seedCount(400, 12); seed++) {
    const random = prng(seed)
    const faults: string[] = []
    let isFilling = true
    let hasCrashed = false
    const useSlowly = async (bytes: Uint8Array, turnsMax: number): Promise<void> => {
      const before = Buffer.from(bytes)
      for (let turns = random.below(turnsMax); turns > 0; turns--) await settle()
      if (!before.equals(bytes)) faults.push('a block changed while it was in use')
    }
    const disk = interceptedDisk(async (bytes) => {
      if (isFilling && !isShared(bytes)) faults.push('a flush found no idle slab')
      await useSlowly(bytes, seed % 2 === 0 ? 2 : 12)
      if (isFilling && random.below(6) === 0) throw new DiskError('full', BASE, 'the disk is full')
    })
    const start: StartDigestWorker = () => {
      const handler = digestHandler()
      return simWorker({ nextTurn: setImmediate }, async (request: DigestRequest) => {
        if (request.kind === 'add') await useSlowly(request.bytes, 8)
        if (seed % 3 > 0 || random.below(8) > 0) return await handler(request)
        hasCrashed = true
        throw new Error('out of memory')
      })
    }
    const r = rig(disk, { blockBytes: 4096, cacheBytes: 8192 }, undefined, undefined, start)
    const logs = [1, 2, 3].map((n) => ({
      segment: r.engine.create({ ...KEY, segment: n }, LISTENER),
      model: new Model(),
    }))
    for (let round = 1; round <= 3; round++) {
      for (const { segment, model } of logs)
        appendAll(r, segment, model.makeMany(8, 600 + random.below(200), 3))
      const flushed = r.engine.flush().catch((error) => assert.equal(error.code, 'STORAGE_FULL'))
      for (const { segment, model } of logs) {
        await settle()
        await assertServes(segment, model, random.below(3), 8 * round)
      }
      await flushed
    }
    isFilling = false
    for (const { segment, model } of logs) {
      for (const entry of model.makeMany(4, 700, 3)) segment.append(entry)
      r.wal.sync()
      await segment.fence()
    }
    await r.engine.flush()
    for (const [i, { segment, model }] of logs.entries()) {
      const isTruncated = i === 0
      const entries = model.entries.slice(0, isTruncated ? 26 : 28)
      await segment.seal(entries.length)
      const { digest } = contentsOf(segmentRefOf(segment.key), entries)
      const known = await segment.knownDigest()
      if (known !== undefined || !(isTruncated || hasCrashed))
        assert.equal(known, digest, `seed ${seed}`)
      assert.equal(await segment.digest(), digest, `seed ${seed}`)
      await assertHolds(segment, entries, `seed ${seed}`)
    }
    assert.deepEqual([faults, r.failures], [[], []], `seed ${seed}`)
    await r.engine.close()
  }
})

test('a real thread and direct writes use the same memory, and leave the same file as cached writes', {
  skip: NO_PROC,
}, async (t) => {
  const write = t.mock.method(fs, 'write')
  const call = t.mock.method(ThreadWorker.prototype, 'call')
  const start: StartDigestWorker = () => new ThreadWorker('./build/bin/digest-worker.js')
  const entries = new Model().makeMany(40, 50_001, 3)
  const files: Buffer[] = []
  const store = (direct?: DirectIo): Promise<void> =>
    inTempDir(async (dir) => {
      const disk = fileDisk(dir, undefined, direct)
      const { r, segment } = withSegment(
        disk,
        { blockBytes: 1 << 19 },
        undefined,
        undefined,
        direct && start,
        direct && alignedMemory,
      )
      appendAll(r, segment, entries)
      await r.engine.flush()
      await segment.seal(40)
      const digest = await segment.knownDigest()
      await r.engine.close()
      assert.equal(digest, contentsOf(segmentRefOf(KEY), entries).digest)
      files.push(fs.readFileSync(join(dir, `${BASE}.log`)))
    })
  const reasons: string[] = []
  await store()
  await store(new DirectIo((reason) => reasons.push(reason)))
  assert.equal(files[0]?.equals(files[1] as Buffer), true)
  if (write.mock.callCount() === 0 && reasons.length > 0) return t.skip(reasons[0])
  const hashed = call.mock.calls[0]?.arguments[0] as { bytes: Uint8Array }
  const isInPlace = write.mock.calls.map(
    (each) => (each.arguments.at(1) as unknown as Uint8Array).buffer === hashed.bytes.buffer,
  )
  // The first block follows the file's header page, and is copied with it.
  assert.deepEqual([isInPlace, reasons], [[false, true, true, true], []])
})
