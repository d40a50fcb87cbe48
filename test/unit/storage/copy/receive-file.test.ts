import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import type { DiskError } from '../../../../src/ports/disk.ts'
import { type SimDisk, simDisk } from '../../../../src/sim/ports/disk.ts'
import { simDigestWorker, simWorker } from '../../../../src/sim/ports/worker.ts'
import { buildBlock } from '../../../../src/storage/segment/block.ts'
import { encodeHeaderPage, HEADER_PAGE_BYTES } from '../../../../src/storage/segment/format.ts'
import type { FileTransfer, LogStore } from '../../../../src/storage/types.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { digestOf } from '../../../support/storage/digest.ts'
import { manualClock } from '../../../support/storage/ports.ts'
import {
  assertHolds,
  assertServes,
  BASE,
  KEY,
  LISTENER,
  Model,
} from '../../../support/storage/segments.ts'
import { openStore } from '../../../support/storage/store.ts'
import { CUT, KILL, untilCrash } from '../../../support/storage/until-crash.ts'

const END = 30
const model = new Model()
const ENTRIES = model.makeMany(END, 600, 3)
const FILE = await fileOf(ENTRIES, 7)
const LOG = `${BASE}.log`

async function fileOf(entries: readonly Entry[], perBlock: number): Promise<Buffer> {
  const ref = segmentRefOf(KEY)
  let file = Buffer.from(encodeHeaderPage(ref))
  for (let at = 0; at < entries.length; at += perBlock) {
    const block = await buildBlock(
      ref,
      entries.slice(at, at + perBlock),
      file.length,
      async () => {},
    )
    file = Buffer.concat([file, ...block.buffers])
  }
  return file
}

function transferOf(file: Uint8Array = FILE, chunkBytes: number = 8000): FileTransfer {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let at = HEADER_PAGE_BYTES; at < file.length; at += chunkBytes)
      yield file.subarray(at, at + chunkBytes)
  }
  return {
    endEntry: END,
    digest: digestOf(ENTRIES),
    fileBytes: file.length,
    chunks: chunks(),
    isNeeded: () => true,
    onVerified: () => {},
  }
}

function open(
  disk: SimDisk,
  setup: Partial<Parameters<typeof openStore>[2]> = {},
): Promise<LogStore> {
  const segments = [{ key: KEY, endEntry: END, hasOtherReplicas: true, verifiedBytes: END * 688 }]
  const catalog = { topicName: () => 't', segments: () => segments }
  return openStore(disk, disk.crashes + 1, { catalog, ...setup })
}

async function install(store: LogStore, count: number): Promise<void> {
  const log = store.create(KEY, LISTENER)
  await log.seal(END)
  await log.install(ENTRIES.slice(0, count))
}

/** An existing copy has other blocks than the received file. */
async function storeWith(
  disk: SimDisk,
  copy: 'no' | 'an incomplete' | 'a damaged',
): Promise<LogStore> {
  const store = await open(disk)
  if (copy === 'no') return store
  await install(store, 12)
  await store.flush()
  if (copy === 'an incomplete') return store
  await store.close()
  disk.crash(KILL)
  disk.replace(LOG, disk.bytesOf(LOG).slice(0, -100))
  const reopened = await open(disk)
  assert.notEqual(reopened.find(KEY)?.damage, undefined)
  return reopened
}

function filesIn(disk: SimDisk, dir: string): readonly string[] {
  return disk.paths().filter((path) => path.startsWith(dir))
}

test('a received file is written once, not read, and served, however its bytes arrive', async () => {
  for (const setup of [{}, { digestWorker: simDigestWorker(manualClock()) }]) {
    for (const [perBlock, chunkBytes] of [
      [1, 5000],
      [4, 47],
      [END, 1000],
      [7, 1 << 20],
    ] as const) {
      const disk = simDisk({ trace: true })
      const store = await open(disk, setup)
      await store.flush()
      const file = await fileOf(ENTRIES, perBlock)
      disk.forgetTrace()
      const log = await store.receiveFile(KEY, transferOf(file, chunkBytes))
      assert.equal(await log.knownDigest(), digestOf(ENTRIES))
      const moved = disk.trace
        .filter(({ kind }) => kind === 'write' || kind === 'read')
        .reduce((sum, { bytes = 0 }) => sum + bytes, 0)
      assert.equal(moved, file.length + disk.bytesOf(`${BASE}.index`).length)
      assert.ok(file.equals(disk.bytesOf(LOG)))
      assert.equal(log.readEntries(0, Infinity), undefined)
      await assertServes(log, model, 1, END)
      assert.equal(await log.digest(), digestOf(ENTRIES))
    }
  }
})

for (const copy of ['no', 'an incomplete', 'a damaged'] as const) {
  test(`with ${copy} copy, a crash at any step leaves that or the whole new file${copy === 'a damaged' ? '' : ' [long]'}`, async () => {
    const crashes = [KILL, ...Array.from({ length: seedCount(20, 2) }, () => CUT)]
    for (const [seed, crash] of crashes.entries()) {
      for (let step = 1, isDone = false; !isDone; step++) {
        const disk = simDisk({ seed: 100 * seed + step })
        const store = await storeWith(disk, copy)
        const bytes = () =>
          disk.paths().includes(LOG) ? Buffer.from(disk.bytesOf(LOG)) : undefined
        const old = bytes()
        const receive = () => store.receiveFile(KEY, transferOf())
        isDone = (await untilCrash(disk, disk.operations + step, crash, receive)) !== undefined
        const again = await open(disk)
        const found = again.find(KEY)
        const isNew = isDone || found?.end === END
        assert.deepEqual(bytes(), isNew ? FILE : old, `step ${step}`)
        assert.deepEqual(filesIn(disk, 'trash/'), [])
        if (isDone) assert.equal(found?.damage, undefined)
        if (!isNew && copy === 'a damaged') assert.notEqual(found?.damage, undefined)
        if (!isNew || found?.damage !== undefined) await again.receiveFile(KEY, transferOf())
        // What a start has found must survive a power cut.
        disk.crash({ keepUnsynced: false })
        await assertHolds((await open(disk)).find(KEY) ?? assert.fail(`step ${step}`), ENTRIES)
      }
    }
  })
}

test('an invalid file is refused, and the existing copy is kept [I8]', async () => {
  const disk = simDisk()
  const store = await storeWith(disk, 'an incomplete')
  const old = store.find(KEY) ?? assert.fail()
  const invalid = [
    FILE.subarray(0, -1),
    Buffer.concat([FILE, Buffer.alloc(10)]),
    Buffer.concat([FILE.subarray(0, 12_000), (await fileOf(ENTRIES, 5)).subarray(12_000)]),
    await fileOf(ENTRIES.slice(0, 28), 7),
    await fileOf(new Model().makeMany(END + 1, 600, 3), 7),
    await fileOf(new Model().makeMany(END, 601, 3), 7),
  ]
  // Every byte of the first block header and envelope, and a sample of the rest.
  for (let at = HEADER_PAGE_BYTES; at < FILE.length; at += at < HEADER_PAGE_BYTES + 310 ? 1 : 499)
    invalid.push(Buffer.from(FILE).fill(FILE.readUInt8(at) ^ (1 << (at % 8)), at, at + 1))
  for (const file of invalid)
    await assert.rejects(store.receiveFile(KEY, transferOf(file)), { code: 'DAMAGED' })
  assert.deepEqual(filesIn(disk, 'trash/'), [])
  assert.equal(store.find(KEY), old)
  await assertHolds(old, ENTRIES.slice(0, 12))
})

test('a removal at any step of a copy leaves no file [I15]', async () => {
  const removals = [
    (store: LogStore) => store.dropSegments(store.keys()),
    (store: LogStore) => store.dropRange(KEY.topicId, KEY.range),
    (store: LogStore) => store.dropTopic(KEY.topicId, 't'),
  ]
  for (const remove of removals) {
    for (let step = 1; ; step++) {
      const disk = simDisk()
      const store = await storeWith(disk, step % 2 === 0 ? 'no' : 'an incomplete')
      const at = disk.operations + step
      const removed: Promise<void>[] = []
      disk.before = ({ number }) => {
        if (number === at) queueMicrotask(() => removed.push(remove(store)))
      }
      await store
        .receiveFile(KEY, { ...transferOf(), isNeeded: () => removed.length === 0 })
        .catch((error: Error) => assert.match(error.message, /has changed|was dropped/))
      if (removed.length === 0) break
      await Promise.all(removed)
      assert.deepEqual(
        [...store.keys(), ...filesIn(disk, 'topics/'), ...filesIn(disk, 'trash/')],
        [],
      )
    }
  }
})

test('a file that does not fit above the reserve is refused, and writes go on', async () => {
  const disk = simDisk({ capacityBytes: 10e6 })
  const store = await open(disk, { options: { reserveBytes: 5e6 } })
  const transfer = { ...transferOf(), fileBytes: 5e6 }
  await assert.rejects(store.receiveFile(KEY, transfer), { code: 'STORAGE_FULL' })
  assert.equal(store.isFull, false)
  assert.equal(store.capacity(1000), 'ok')
})

test('a disk that fills during a copy gets its space back', async () => {
  const disk = simDisk()
  const store = await storeWith(disk, 'an incomplete')
  disk.capacityBytes = disk.usedBytes() + FILE.length / 2
  await assert.rejects(store.receiveFile(KEY, transferOf()), { fault: 'full' })
  assert.deepEqual(filesIn(disk, 'trash/'), [])
  disk.capacityBytes = Infinity
  await assertHolds(await store.receiveFile(KEY, transferOf()), ENTRIES)
})

test('a failed sync of a copy fails the store', async () => {
  const disk = simDisk()
  const failures: Error[] = []
  const store = await open(disk, { listener: { failed: (error) => failures.push(error) } })
  disk.fail({ operation: 'sync', path: 'trash/', fault: 'io' })
  await assert.rejects(store.receiveFile(KEY, transferOf()), { fault: 'io' })
  assert.equal(failures.length, 1)
  assert.equal(store.find(KEY), undefined)
})

test('a crash of the digest thread neither accepts a file nor blames its source', async () => {
  const crash = () => Promise.reject(new Error('out of memory'))
  const store = await open(simDisk(), { digestWorker: () => simWorker(manualClock(), crash) })
  await assert.rejects(store.receiveFile(KEY, transferOf()), { code: 'NOT_READY' })
  assert.equal(store.find(KEY), undefined)
})

test('a copy with entries in the WAL or in a pack is neither sent nor replaced as a file', async () => {
  const disk = simDisk()
  const options = { blockBytes: 1 << 16, packSegmentsMin: 1 }
  const store = await open(disk, { options })
  await install(store, END)
  for (const packs of [0, 1]) {
    assert.equal(disk.paths().filter((path) => path.endsWith('.pack')).length, packs)
    assert.equal(store.canReceiveFile(KEY, END), false)
    assert.equal(store.find(KEY)?.wholeFileBytes(END), undefined)
    await store.flush()
  }
})

test('if a full disk interrupts the replacement of a copy, its file never counts as absent', async () => {
  for (const copy of ['an incomplete', 'a damaged'] as const) {
    for (const operation of ['rename', 'write'] as const) {
      for (let spared = 0; ; spared++) {
        const disk = simDisk()
        const store = await storeWith(disk, copy)
        disk.fail({ operation, fault: 'full', spared })
        const received = await store
          .receiveFile(KEY, transferOf())
          .catch((error: DiskError) => assert.equal(error.fault, 'full'))
        if (received !== undefined) break
        const { end, damage } = store.find(KEY) ?? assert.fail()
        assert.ok(end > 0 || damage !== undefined, `${copy} copy, ${operation} ${spared}`)
        assert.ok(disk.paths().includes(LOG))
        await assertHolds(await store.receiveFile(KEY, transferOf()), ENTRIES)
        disk.crash({ keepUnsynced: false })
        await assertHolds((await open(disk)).find(KEY) ?? assert.fail(), ENTRIES)
      }
    }
  }
})

test("a replay of the old copy's WAL records leaves a received file whole", async () => {
  for (const crash of [KILL, CUT, { keepUnsynced: false }]) {
    const disk = simDisk()
    const other = { ...KEY, range: KEY.range + 1 }
    const segments = [
      { key: KEY, endEntry: END, hasOtherReplicas: true, verifiedBytes: END * 688 },
      { key: other },
    ]
    const setup = { catalog: { topicName: () => 't', segments: () => segments } }
    const store = await open(disk, setup)
    // An uncommitted entry is not flushed, so the replay starts at it.
    store.create(other, LISTENER).append(new Model().makeMany(1, 10, 1)[0] ?? assert.fail())
    await install(store, 12)
    await store.flush()
    await store.receiveFile(KEY, transferOf())
    assert.equal(filesIn(disk, 'topics/').filter((path) => path.endsWith('.log')).length, 1)
    for (let start = 0; start < 2; start++) {
      disk.crash(crash)
      const again = await open(disk, setup)
      assert.equal(again.find(other)?.end, 1)
      await assertHolds(again.find(KEY) ?? assert.fail(), ENTRIES)
      assert.ok(FILE.equals(disk.bytesOf(LOG)))
    }
  }
})
