import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { ThreadWorker } from '../../../../src/io/worker/thread-worker.ts'
import type { Worker } from '../../../../src/ports/worker.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { simWorker } from '../../../../src/sim/ports/worker.ts'
import {
  type DigestRequest,
  type DigestResponse,
  digestHandler,
} from '../../../../src/storage/segment/digest-handler.ts'
import type { StartDigestWorker } from '../../../../src/storage/segment/digest-thread.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { digestOf } from '../../../support/storage/digest.ts'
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

/** Digest workers in process. Each request first awaits `before`, whose rejection is a crash. */
function digestWorkers(before: () => Promise<void> = async () => {}) {
  const started: Worker<DigestRequest, DigestResponse>[] = []
  const requests: DigestRequest['kind'][] = []
  const start: StartDigestWorker = () => {
    const handler = digestHandler()
    const worker = simWorker({ nextTurn: setImmediate }, async (request: DigestRequest) => {
      await before()
      requests.push(request.kind)
      return await handler(request)
    })
    started.push(worker)
    return worker
  }
  return { start, requests, running: () => started.map(({ running }) => running) }
}

/** A segment that has flushed several full blocks. */
async function busySegment(start: StartDigestWorker, blockBytes = 4096) {
  const disk = counted(simDisk().mount())
  const { r, segment, model } = withSegment(disk, { blockBytes }, undefined, undefined, start)
  appendAll(r, segment, model.makeMany(20, 700, 3))
  await r.engine.flush()
  return { r, segment, model, disk }
}

test('a sealed segment has its digest without a read, through any flushes and a full disk', async () => {
  const threadCounts = new Set<number>()
  for (let seed = 1; seed <= seedCount(600, 40); seed++) {
    const random = prng(seed)
    const sim = simDisk({ seed })
    const disk = counted(sim.mount())
    const bytesMax = [900, 900, 900, 200_000][random.below(4)] as number
    const options = { blockBytes: 300 + random.below(5 * bytesMax) }
    const workers = digestWorkers(async () => {
      if (random.below(2) === 0) await settle()
    })
    const start = seed % 3 === 0 ? undefined : workers.start
    const { r, segment, model } = withSegment(disk, options, undefined, undefined, start)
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
    assert.ok(!workers.running().includes(true))
    threadCounts.add(workers.running().length)
    await r.engine.close()
  }
  assert.deepEqual(threadCounts, new Set([0, 1]))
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

test('a segment whose first block is small, or written after the seal, starts no thread', async () => {
  const workers = digestWorkers()
  const { r, segment, model } = await busySegment(workers.start, 1 << 16)
  appendAll(r, segment, model.makeMany(200, 700, 3))
  await r.engine.flush()
  const short = r.engine.create({ ...KEY, segment: 2 }, LISTENER)
  appendAll(r, short, new Model().makeMany(25, 700))
  await short.seal(25)
  await r.engine.flush()
  assert.equal(short.flushedEnd, 25)
  assert.deepEqual(workers.running(), [])
  await r.engine.close()
})

test('busy segments share a thread, which ends with the last of their hashes', async () => {
  const workers = digestWorkers(settle)
  const { r, segment, model } = await busySegment(workers.start)
  const key = { ...KEY, segment: 2 }
  const other = r.engine.create(key, LISTENER)
  const entries = new Model().makeMany(30, 500, 2)
  appendAll(r, other, entries)
  appendAll(r, segment, model.makeMany(20, 700, 3))
  await r.engine.flush()
  await segment.seal(40)
  assert.equal(await segment.knownDigest(), digestOf(model.entries))
  assert.deepEqual(workers.running(), [true])
  await other.seal(30)
  assert.equal(await other.knownDigest(), digestOf(entries, key))
  assert.deepEqual(workers.running(), [false])
  await r.engine.close()
})

test('a flush stays one block ahead of a slow thread', async () => {
  let release = (): void => {}
  const held = new Promise<void>((resolve) => (release = resolve))
  const { start } = digestWorkers(() => held)
  const { r, segment, model } = withSegment(simDisk().mount(), {}, undefined, undefined, start)
  appendAll(r, segment, model.makeMany(20, 700, 3))
  const unflushed = r.engine.unflushedBytes
  for (let i = 0; i < 20; i++) await settle()
  assert.equal(r.engine.unflushedBytes, 0.75 * unflushed)
  release()
  await segment.seal(20)
  assert.equal(await segment.knownDigest(), digestOf(model.entries))
  await r.engine.close()
})

test('a batch that is larger than a block passes through a shared buffer of 4 MiB', async () => {
  let sharedBytes = 0
  const handler = digestHandler()
  const { r, segment, model } = await busySegment(() =>
    simWorker({ nextTurn: setImmediate }, (request: DigestRequest) => {
      if ('bytes' in request) sharedBytes = Math.max(sharedBytes, request.bytes.buffer.byteLength)
      return handler(request)
    }),
  )
  appendAll(r, segment, [model.make(1, 9_000_001), model.make(0, 700)])
  await r.engine.flush()
  await segment.seal(22)
  assert.equal(await segment.knownDigest(), digestOf(model.entries))
  assert.equal(sharedBytes, 4 * 1024 * 1024)
  await r.engine.close()
})

test('a truncation, a deletion, the last flush and a close each end the thread', async () => {
  for (const event of ['truncation', 'deletion', 'last flush', 'close']) {
    const workers = digestWorkers()
    const { r, segment, model } = await busySegment(workers.start)
    for (const entry of model.makeMany(2, 700)) segment.append(entry)
    r.wal.sync()
    await segment.fence()
    if (event !== 'last flush') await r.engine.flush()
    assert.deepEqual(workers.running(), [true], event)
    if (event === 'truncation') {
      await segment.seal(21)
      assert.equal(await segment.knownDigest(), undefined)
    } else if (event === 'deletion') await segment.retire()
    else await (event === 'close' ? r.engine.close() : r.engine.flush(true))
    await settle()
    assert.deepEqual(workers.running(), [false], event)
    assert.equal(workers.requests.includes('finish'), event !== 'close', event)
    await r.engine.close()
  }
})

test('a crash of the thread at any request leaves the digest to a read, and another starts', async () => {
  // Four blocks and the request for the digest.
  for (let crashAt = 0; crashAt < 5; crashAt++) {
    let requests = 0
    const workers = digestWorkers(async () => {
      if (requests++ === crashAt) throw new Error('out of memory')
    })
    const { r, segment, model } = await busySegment(workers.start)
    await segment.seal(20)
    assert.equal(await segment.knownDigest(), undefined)
    assert.equal(await segment.digest(), digestOf(model.entries))
    const key = { ...KEY, segment: 2 }
    const next = r.engine.create(key, LISTENER)
    appendAll(r, next, model.entries)
    await r.engine.flush()
    await next.seal(20)
    assert.equal(await next.knownDigest(), digestOf(model.entries, key))
    assert.deepEqual([workers.running(), r.failures], [[false, false], []])
    await r.engine.close()
  }
})

test('a segment is hashed on the event loop if no thread can start', async () => {
  const { r, segment, model } = await busySegment(() => {
    throw new Error('too many threads')
  })
  await segment.seal(20)
  assert.equal(await segment.knownDigest(), digestOf(model.entries))
  await r.engine.close()
})

test('a real thread gives the same digest, and one without its program gives none', async () => {
  for (const name of ['digest-worker', 'missing']) {
    const { r, segment, model, disk } = await busySegment(
      () => new ThreadWorker(`./build/bin/${name}.js`),
    )
    appendAll(r, segment, [model.make(1, 5_000_001), ...model.makeMany(9, 5001, 2)])
    await segment.seal(30)
    const expected = name === 'missing' ? undefined : digestOf(model.entries)
    assert.equal(await segment.knownDigest(), expected)
    await r.engine.flush()
    assert.deepEqual([disk.readBytes, r.failures], [0, []])
    await r.engine.close()
  }
})
