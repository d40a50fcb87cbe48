import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId } from '../../../../src/model/ids.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { CacheBudget, type Evictable } from '../../../../src/storage/cache/budget.ts'
import { buildBlock } from '../../../../src/storage/segment/block.ts'
import type { Segment } from '../../../../src/storage/segment-log.ts'
import type { StoreBudget } from '../../../../src/storage/types.ts'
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
  plain,
  type Rig,
  rig,
  withSegment,
} from '../../../support/storage/segments.ts'
import { eventually } from '../../../support/virtual-time.ts'

const OTHER = { ...KEY, range: 1 }

test('an empty segment has no file; the first flush makes it and syncs its directories', async () => {
  const disk = simDisk({ trace: true })
  const { r, segment } = withSegment(disk.mount())
  await r.engine.flush()
  assert.deepEqual(disk.paths(), [])
  appendAll(r, segment, [new Model().make(0, 100)])
  await r.engine.flush()
  assert.deepEqual(disk.paths(), [`${BASE}.index`, `${BASE}.log`])
  for (const dir of ['.', 'topics', `topics/t-${KEY.topicId}`, `topics/t-${KEY.topicId}/range-0`]) {
    const synced = disk.trace.some(({ kind, path }) => kind === 'syncDir' && path === dir)
    assert.ok(synced, `${dir} is synced`)
  }
  await r.engine.close()
})

test('entries above the high watermark are not flushed, and pin the WAL', async () => {
  const { r, segment, model } = withSegment(simDisk().mount())
  for (let i = 0; i < 10; i++) segment.append(model.make(0, 2000))
  r.wal.sync()
  segment.advance(4)
  await r.engine.flush()
  assert.equal(r.wal.released, 5)
  segment.advance(10)
  await r.engine.flush()
  assert.equal(r.wal.released, r.wal.nextLsn)
  await r.engine.close()
})

test('entries that stay uncommitted are flushed to release the WAL, but are not served', async () => {
  const { r, segment, model } = withSegment(simDisk().mount())
  for (let i = 0; i < 10; i++) segment.append(model.make(0, 2000))
  r.wal.sync()
  segment.advance(4)
  await r.engine.flush()
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 250) {
      r.clock.advance(250)
      await settle()
    }
  }
  await pass(4000)
  assert.equal(r.wal.released, 5)
  await pass(2000)
  await eventually(() => r.wal.released === r.wal.nextLsn)
  await assertServes(segment, model, 0, 4)
  // Once the segment resumes, only committed entries are flushed again.
  segment.advance(10)
  segment.append(model.make(0, 2000))
  r.wal.sync()
  await r.engine.flush()
  assert.equal(r.wal.released, 11)
  await r.engine.close()
})

test('at most 1024 segment files stay open, however many segments are written', async () => {
  const disk = counted(simDisk().mount())
  const r = rig(disk)
  for (let segment = 0; segment < 1200; segment++) {
    appendAll(r, r.engine.create({ ...KEY, segment }, LISTENER), [new Model().make(0, 100)])
    await r.engine.flush()
  }
  await settle()
  assert.ok(disk.openFiles <= 1024, `${disk.openFiles} files are open`)
  await r.engine.close()
  assert.equal(disk.openFiles, 0)
})

test('a segment is flushed automatically when an entry is old or a block is full', async () => {
  const disk = simDisk()
  const { r, segment, model } = withSegment(disk.mount())
  appendAll(r, segment, [model.make(0, 300)])
  await settle()
  assert.deepEqual(disk.paths(), [])
  for (let i = 0; i < 8; i++) {
    r.clock.advance(250)
    await settle()
  }
  await eventually(() => r.wal.released === 2)
  appendAll(r, segment, model.makeMany(15, 300))
  await eventually(() => r.engine.unflushedBytes < 15 * 300)
  await r.engine.close()
})

test('flushes of segments that are due together are spread out, and all finish in time', async () => {
  const disk = simDisk()
  const r = rig(disk.mount(), {
    flushAgeMs: 10_000,
    cacheBytes: 1 << 21,
    unflushedBytesMax: 1 << 20,
  })
  for (let range = 0; range < 100; range++) {
    appendAll(r, r.engine.create({ ...KEY, range }, LISTENER), [new Model().make(0, 100)])
  }
  const written = (): number => disk.paths().filter((path) => path.endsWith('.log')).length
  let before = 0
  for (let ms = 500; ms <= 10_500; ms += 500) {
    r.clock.advance(500)
    for (let turn = 0; turn < 400; turn++) await settle()
    const now = written()
    assert.ok(now - before <= 10, `${now - before} within half a second`)
    if (ms < 5000) assert.equal(now, 0)
    before = now
  }
  assert.equal(before, 100)
  await r.engine.close()
})

test('a WAL with too many files forces a flush of the segments in its oldest file', async () => {
  const r = rig(simDisk().mount(), { flushAgeMs: 1_000_000 })
  const idle = r.engine.create(KEY, LISTENER)
  const busy = r.engine.create(OTHER, LISTENER)
  appendAll(r, idle, [new Model().make(0, 100)])
  appendAll(r, busy, [new Model().make(0, 100)])
  r.wal.filesInUse = 5
  r.wal.oldestFileEndLsn = 2
  r.engine.onWalRotated()
  await eventually(() => r.wal.released === 2)
  await r.engine.close()
})

test('a flush that hits a full disk keeps entries readable, spares other segments and resumes', async () => {
  const disk = simDisk()
  const r = rig(disk.mount())
  const poor = r.engine.create(KEY, LISTENER)
  const rich = r.engine.create(OTHER, LISTENER)
  const model = new Model()
  const heal = disk.fail({
    operation: 'write',
    path: `${BASE}.log`,
    fault: 'full',
    times: Number.POSITIVE_INFINITY,
  })
  appendAll(r, poor, model.makeMany(20, 400))
  appendAll(r, rich, new Model().makeMany(1, 400))
  await assert.rejects(r.engine.flush(), { code: 'STORAGE_FULL', retriable: true })
  assert.ok(disk.paths().some((path) => path.includes('range-1')))
  assert.deepEqual(plain(poor.readCached(0, 0, 1 << 20)), plain(model.entries))
  heal()
  for (let i = 0; i < 10; i++) {
    r.clock.advance(1000)
    await settle()
  }
  await eventually(() => r.wal.released === r.wal.nextLsn)
  await assertHolds(poor, model.entries)
  assert.deepEqual(r.failures, [])
  await r.engine.close()
})

test('a failed segment sync is fatal: it is not retried and the WAL is not released', async () => {
  for (const operation of ['sync', 'syncDir'] as const) {
    const disk = simDisk()
    const { r, segment } = withSegment(disk.mount())
    disk.fail({ operation, fault: 'io', times: Number.POSITIVE_INFINITY })
    appendAll(r, segment, [new Model().make(0, 100)])
    await assert.rejects(r.engine.flush(), { code: 'DISK_FAILED' })
    assert.equal(r.failures.length, 1)
    const tries = disk.operations
    r.clock.advance(100_000)
    await settle()
    assert.equal(disk.operations, tries)
    assert.equal(r.wal.released, 0)
    await r.engine.close()
  }
})

test('a hanging write to one segment file does not block flushes of other segments', async () => {
  const disk = simDisk({ trace: true })
  const r = rig(disk.mount())
  const stuck = r.engine.create(KEY, LISTENER)
  const others = Array.from({ length: 5 }, (_, i) =>
    r.engine.create({ ...KEY, topicId: topicId(`${i}`.padStart(32, '0')) }, LISTENER),
  )
  let free = (): void => {}
  disk.before = ({ kind, path }) =>
    kind === 'write' && path === `${BASE}.log`
      ? new Promise<void>((resolve) => (free = resolve))
      : undefined
  for (const segment of [stuck, ...others]) appendAll(r, segment, [new Model().make(0, 100)])
  const flushed = r.engine.flush()
  await eventually(() => disk.trace.filter(({ kind }) => kind === 'sync').length === 5)
  disk.before = undefined
  free()
  await flushed
  await r.engine.close()
})

test('dropping a segment releases its memory and WAL, even during a write', async () => {
  const disk = simDisk()
  const { r, segment, model } = withSegment(disk.mount())
  appendAll(r, segment, model.makeMany(20, 400))
  await segment.retire()
  assert.equal(r.engine.unflushedBytes, 0)
  assert.equal(r.wal.released, r.wal.nextLsn)
  await assert.rejects(segment.read(0, 0, 1))
  await r.engine.close()
})

test('a seal drops later entries, flushes the rest and releases the WAL', async () => {
  const disk = simDisk()
  const { r, segment, model } = withSegment(disk.mount())
  for (let i = 0; i < 10; i++) segment.append(model.make(i % 2, 100))
  r.wal.sync()
  segment.advance(3)
  await segment.seal(7)
  assert.deepEqual([segment.end, segment.highWatermark, segment.sealed], [7, 7, true])
  await eventually(() => r.wal.released === r.wal.nextLsn)
  await assertHolds(segment, model.entries.slice(0, 7))
  await r.engine.close()
})

test('the cache stays within budget by evicting only flushed entries, oldest first', () => {
  const budget = new CacheBudget(1000)
  const order: string[] = []
  const tail = (name: string, entries: number): Evictable => {
    let next = 0
    return {
      get start() {
        return next
      },
      evictOne: (end) => {
        if (next >= Math.min(end, entries)) return 0
        order.push(`${name}${next++}`)
        return 100
      },
    }
  }
  const a = tail('a', 5)
  const b = tail('b', 5)
  budget.onAdded(500)
  budget.onAdded(500)
  budget.onFlushed(b, 2, 200)
  budget.onFlushed(a, 1, 100)
  assert.deepEqual(order, [])
  budget.onAdded(300)
  assert.deepEqual(order, ['b0', 'b1', 'a0'])
  assert.equal(budget.bytes, 1000)
  budget.onAdded(100)
  assert.equal(budget.bytes, 1100, 'nothing more was written')
  assert.equal(budget.unflushedBytes, 1100)
  budget.onFlushed(a, 5, 400)
  assert.equal(budget.bytes, 1000)
})

for (const [cause, options] of [
  ['a full block', { blockBytes: 4096, unflushedBytesMax: 1 << 20 }],
  ['memory use', { blockBytes: 1 << 20, unflushedBytesMax: 8192 }],
] as const) {
  test(`a flush caused by ${cause} syncs the segment and releases the WAL`, async () => {
    const { r, segment } = withSegment(simDisk().mount(), { ...options, cacheBytes: 1 << 21 })
    appendAll(r, segment, [new Model().make(0, 5000)])
    await eventually(() => r.wal.released === r.wal.nextLsn)
    assert.equal(segment.flushedEnd, 1)
    await r.engine.close()
  })
}

test('a flush waits for the budget, unless a caller waits for it or producers soon would', async () => {
  const causes: Record<string, (r: Rig, appendMore: (entries: number) => void) => unknown> = {
    'a caller': (r) => r.engine.flush(),
    'a backlog': (_, appendMore) => appendMore(3000),
    'short memory': (r) => {
      const other = r.engine.create(OTHER, LISTENER)
      other.append(new Model().make(0, 5_000_000))
    },
    'a long WAL': (r) => Object.assign(r.wal, { filesInUse: 4 }),
  }
  for (const [name, cause] of Object.entries(causes)) {
    const waits: (() => void)[] = []
    const budget: StoreBudget = {
      onAppend: () => {},
      onWalSync: () => {},
      afterFlushStep: (_, isUrgent) =>
        isUrgent ? undefined : new Promise((resolve) => waits.push(resolve)),
    }
    const options = { blockBytes: 1 << 19, cacheBytes: 1 << 24, unflushedBytesMax: 1 << 23 }
    const r = rig(simDisk().mount(), options, undefined, budget)
    const segment = r.engine.create(KEY, LISTENER) as Segment
    const model = new Model()
    const append = (length: number): void => appendAll(r, segment, model.makeMany(length, 100, 3))
    append(3000)
    for (let turn = 0; turn < 400; turn++) await settle()
    assert.deepEqual([segment.flushedEnd, waits.length], [0, 1], name)
    const caused = cause(r, append)
    waits[0]?.()
    await caused
    await eventually(() => segment.writer.writtenEnd > 0)
    if (name === 'a caller') assert.equal(segment.flushedEnd, 3000)
    const closed = r.engine.close()
    for (const resume of waits) resume()
    await closed
  }
})

test('a quiet segment is flushed before it makes the WAL grow, unless many segments are dirty', async () => {
  for (const [segments, isFlushed] of [
    [16, true],
    [17, false],
  ] as const) {
    const r = rig(simDisk().mount(), { walFilesMax: 16 })
    for (let range = 0; range < segments; range++)
      appendAll(r, r.engine.create({ ...KEY, range }, LISTENER), [new Model().make(0, 100)])
    r.wal.oldestFileEndLsn = r.wal.nextLsn
    for (const filesInUse of [3, 4]) {
      r.wal.filesInUse = filesInUse
      r.engine.onWalRotated()
      for (let i = 0; i < 200; i++) await settle()
      assert.equal(r.wal.released === r.wal.nextLsn, isFlushed && filesInUse === 4)
    }
    await r.engine.close()
  }
})

test('a block is intact if its entries are committed while it is being built', async () => {
  const { r, segment, model } = withSegment(simDisk().mount(), {
    blockBytes: 64 << 20,
    cacheBytes: 1,
    unflushedBytesMax: 64 << 20,
  })
  for (let i = 0; i < 600; i++)
    segment.append(model.make(i % 3, [100, 5000, 20_000, 100][i % 4] as number))
  segment.append(model.make(2, 3 << 20))
  r.wal.sync()
  // A fenced segment is flushed beyond its high watermark.
  await segment.fence()
  const flushed = r.engine.flush()
  for (let end = 1; end <= segment.end; end += 100) {
    await Promise.resolve()
    if (end % 200 === 1) await settle()
    segment.advance(end)
  }
  await flushed
  assert.equal(segment.readEntries(0, 1), undefined)
  await assertHolds(segment, model.entries)
  await r.engine.close()
})

const MIB = 1024 * 1024

/** How often the builder yields for batches of this size, each in its own partition. */
async function turnsFor(batches: number, bytes: number): Promise<number> {
  const model = new Model()
  const entries = Array.from({ length: batches }, (_, partition) => model.make(partition, bytes))
  let turns = 0
  const { header } = await buildBlock(segmentRefOf(KEY), entries, 0, async () => {
    turns++
  })
  assert.equal(header.entryCount, batches)
  return turns
}

test('building a block of a few large batches yields every 2 MiB', async () => {
  assert.equal(await turnsFor(1, MIB), 0)
  assert.equal(await turnsFor(9, MIB), 4)
})

test('building a block of small batches yields every 256 entries', async () => {
  assert.equal(await turnsFor(600, 100), 2)
})
