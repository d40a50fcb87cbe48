// Replica repair across crashes: missing entries of a sealed segment are copied and a damaged copy
// is replaced. An open segment that may lack entries stays marked as damaged.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { placeBatch } from '../../../src/model/batch/header.ts'
import { topicId } from '../../../src/model/ids.ts'
import type { Entry } from '../../../src/model/segment/entry.ts'
import type { SegmentKey } from '../../../src/model/segment/key.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { type DiskImage, type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import { HEADER_PAGE_BYTES } from '../../../src/storage/segment/format.ts'
import type { StoredSegment } from '../../../src/storage/segment/types.ts'
import { countIntact } from '../../../src/storage/segment/verifier.ts'
import type { LogStore, SegmentLog } from '../../../src/storage/types.ts'
import { manualClock, settle } from '../../support/storage/ports.ts'
import { assertHolds, batchOf, LISTENER, plain, scanAll } from '../../support/storage/segments.ts'
import { openStore } from '../../support/storage/store.ts'
import { CUT, KILL, untilCrash } from '../../support/storage/until-crash.ts'

const KEY: SegmentKey = { topicId: topicId('55'.repeat(16)), range: 0, segment: 1 }
const NEXT: SegmentKey = { ...KEY, segment: 2 }
const LOG = `topics/t-${KEY.topicId}/range-0/00000000000000000001.log`
const TOKEN = 'c'.repeat(32)
const ENTRIES = 60

interface Known {
  readonly endEntry?: number
  readonly hasOtherReplicas: boolean
}

let boots = 0

function open(disk: SimDisk, known: Known, clock: Clock = manualClock()): Promise<LogStore> {
  boots++
  return openStore(disk, boots, {
    clock,
    catalog: { topicName: () => 't', segments: () => [{ key: KEY, ...known }] },
  })
}

const OPEN: Known = { hasOtherReplicas: true }
const SEALED: Known = { endEntry: ENTRIES, hasOtherReplicas: true }

function entries(): readonly Entry[] {
  const chance = prng(7)
  return Array.from({ length: ENTRIES }, (_, entryNumber) => {
    const batch = batchOf(300 + chance.below(300), 1, 0, entryNumber)
    placeBatch(batch, entryNumber, 1)
    const place = { entryNumber, partition: 0, baseOffset: entryNumber, recordCount: 1 }
    const highWatermark = Math.floor(entryNumber * 0.8)
    return { ...place, logTimeMs: 0, highWatermark, leastKeyHash: 0, greatestKeyHash: 1, batch }
  })
}

/** A directory with `count` of the entries, in the WAL and, once it is fenced, in the file; killed when the log says so. */
async function written(count: number, fenced: boolean): Promise<SimDisk> {
  const disk = simDisk()
  const clock = manualClock()
  const store = await open(disk, OPEN, clock)
  const log = store.create(KEY, LISTENER)
  for (const entry of entries().slice(0, count)) log.append(entry)
  store.commit()
  if (fenced) await log.fence()
  await store.stageSnapshot(NEXT, TOKEN, {
    state: new Uint8Array(10),
    tail: { of: KEY, entries: entries().slice(-3) },
  })
  if (fenced) await store.flush()
  await settle()
  clock.advance(20)
  await settle()
  disk.crash(KILL)
  return disk
}

/** Repairs as a broker does: discards damaged data, copies missing entries and verifies. */
async function repaired(store: LogStore): Promise<SegmentLog> {
  if (store.find(KEY)?.damage !== undefined) {
    await store.replaceSegment(KEY)
    assert.equal(store.find(KEY), undefined)
  }
  const log = store.find(KEY) ?? store.create(KEY, LISTENER)
  if (!log.sealed) await log.seal(ENTRIES)
  while (log.end < ENTRIES) await log.install(entries().slice(log.end, log.end + 17))
  await log.digest()
  return log
}

async function isWhole(disk: SimDisk, note: string): Promise<void> {
  const store = await open(disk, SEALED)
  const log = store.find(KEY)
  assert.equal(log?.damage, undefined, note)
  assert.ok(log !== undefined, note)
  await assertHolds(log, entries(), note)
  const tail = await store.loadTail(KEY, TOKEN)
  assert.deepEqual(plain(tail), plain(entries().slice(-3)), note)
  assert.ok((await store.loadState(NEXT, TOKEN)) !== undefined, note)
  await store.close()
}

async function repairedDespite(image: DiskImage, note: string): Promise<void> {
  for (let at = 1; ; at++) {
    const disk = simDisk({ seed: at, image })
    const crash = at % 3 === 0 ? KILL : CUT
    const done = await untilCrash(disk, disk.operations + at, crash, async () => {
      const store = await open(disk, SEALED)
      await repaired(store)
      await store.close()
      return true
    })
    const store = await open(disk, SEALED)
    await repaired(store)
    await store.close()
    await isWhole(disk, `${note}, crash at ${at}`)
    if (done === true) return
  }
}

test('a sealed segment missing its end is completed, not marked damaged, despite crashes [long]', async () => {
  for (const fenced of [false, true]) {
    const disk = await written(40, fenced)
    const image = disk.snapshot()
    const store = await open(disk, SEALED)
    assert.equal(store.find(KEY)?.damage, undefined)
    assert.equal(store.find(KEY)?.end, 40)
    disk.crash(KILL)
    await repairedDespite(image, `fenced ${fenced}`)
  }
})

test('missing entries of a sealed segment count as damage if there is no other replica', async () => {
  const disk = await written(40, true)
  const store = await open(disk, { endEntry: ENTRIES, hasOtherReplicas: false })
  assert.match(store.find(KEY)?.damage ?? '', /sealed at 60 entries, 40 are left/)
  await store.close()
})

test('replacing a damaged segment file survives crashes and keeps the files staged for a roll [long]', async () => {
  const disk = await written(ENTRIES, true)
  // All of it is in the file, and the WAL has been begun anew.
  await (await open(disk, SEALED)).close()
  disk.flipBit(LOG, 9000, 3)
  const store = await open(disk, SEALED)
  const log = store.find(KEY)
  await log?.seal(ENTRIES)
  await assert.rejects(log?.digest() ?? Promise.resolve(), { code: 'DAMAGED' })
  disk.crash(KILL)
  // Cut off in the middle of a block, it is damaged at every start.
  const file = await disk.mount().open(LOG, { mode: 'write' })
  await file.truncate(9000)
  await file.sync()
  await file.close()
  const marked = await open(disk, SEALED)
  assert.ok(marked.find(KEY)?.damage !== undefined)
  await marked.close()
  await repairedDespite(disk.snapshot(), 'damaged')
})

test('WAL entries of a discarded replica do not affect recovery of its replacement', async () => {
  const disk = await written(ENTRIES, false)
  const store = await open(disk, SEALED)
  const log = store.create({ ...KEY, segment: 9 }, LISTENER)
  log.append(entries()[0] as Entry)
  await store.replaceSegment(KEY)
  const fresh = store.create(KEY, LISTENER)
  await fresh.seal(ENTRIES)
  await fresh.install(entries().slice(0, 20))
  // Given up again, with its entries in the WAL and nothing of it in a file.
  await store.replaceSegment(KEY)
  const again = store.create(KEY, LISTENER)
  await again.seal(ENTRIES)
  await again.install(entries().slice(0, 7))
  await again.install(entries().slice(7, 30))
  disk.crash(CUT)
  const reopened = await open(disk, SEALED)
  assert.equal(reopened.find(KEY)?.damage, undefined)
  assert.equal(reopened.find(KEY)?.end, 30)
  await repaired(reopened)
  await reopened.close()
  await isWhole(disk, 'given up twice')
})

test('a new replica keeps its file when it races with removal of the old one', async () => {
  const others = [3, 4].map((segment) => ({ ...KEY, segment }))
  for (let turns = 0; turns < 40; turns++) {
    const note = `after ${turns} turns`
    const disk = await written(ENTRIES, true)
    const store = await open(disk, SEALED)
    for (const key of others) {
      store.create(key, LISTENER).append({ ...(entries()[0] as Entry) })
    }
    store.commit()
    const dropped = store.dropSegments([...others, KEY])
    for (let i = 0; i < turns; i++) await Promise.resolve()
    const fresh = store.create(KEY, LISTENER)
    await fresh.seal(ENTRIES)
    await fresh.install(entries())
    await store.flush()
    await dropped
    assert.equal(store.find(KEY), fresh, note)
    assert.ok(disk.paths().includes(LOG), note)
    await store.close()
    const reopened = await open(disk, SEALED)
    const log = reopened.find(KEY)
    assert.ok(log !== undefined && log.damage === undefined, note)
    await assertHolds(log, entries(), note)
    await reopened.close()
  }
})

test('the log store refuses to discard its replica of an open segment', async () => {
  const disk = await written(40, true)
  const store = await open(disk, OPEN)
  await assert.rejects(store.replaceSegment(KEY), /only a sealed segment/)
  await store.close()
})

/** Entry 30 and all later entries are lost from the WAL. */
async function withoutEnd(): Promise<SimDisk> {
  const disk = await written(ENTRIES, false)
  const wal = disk.paths().filter((path) => path.startsWith('wal/'))
  const bytes = Buffer.from(disk.bytesOf(wal[0] as string))
  // In the middle of the batch of entry 30.
  const at = bytes.indexOf(Buffer.from(entries()[30]?.batch.subarray(61) as Uint8Array))
  assert.ok(at > 0)
  disk.flipBit(wal[0] as string, at + 5, 1)
  return disk
}

test('an open replicated segment that lost entries stays marked as damaged across restarts [long]', async () => {
  const disk = await withoutEnd()
  for (let start = 0; start < 3; start++) {
    const store = await open(disk, OPEN)
    const damage = store.find(KEY)?.damage ?? ''
    assert.match(damage, /lost/)
    if (start === 0) assert.equal(damage, `entry 30 of segment ${KEY.segment} is lost`)
    // The replica still reports the high watermark of lost entries, so no seal can be lower.
    if (start === 0) assert.equal(store.find(KEY)?.knownHighWatermark, 47)
    await store.close()
  }
  // Sealed by the others, it is given up.
  await repairedDespite(disk.snapshot(), 'marked')
})

async function salvaged(log: SegmentLog | undefined): Promise<readonly Entry[]> {
  const all: Entry[] = []
  if (log !== undefined) for await (const some of log.salvage(0)) all.push(...some)
  return all
}

test("a damaged segment's remaining entries can be salvaged, and sealing at their end clears the mark", async () => {
  const disk = await withoutEnd()
  const store = await open(disk, OPEN)
  const log = store.find(KEY)
  assert.ok(log?.damage !== undefined)
  await assert.rejects(scanAll(log), { code: 'DAMAGED' })
  assert.deepEqual(plain(await salvaged(log)), plain(entries().slice(0, 30)))
  assert.equal(await store.clearDamageIfIntact(KEY, 31), false)
  assert.ok(log.damage !== undefined)
  assert.equal(await store.clearDamageIfIntact(KEY, 30), true)
  await log.seal(30)
  await assertHolds(log, entries().slice(0, 30))
  disk.crash(CUT)
  const again = await open(disk, { endEntry: 30, hasOtherReplicas: true })
  assert.equal(again.find(KEY)?.damage, undefined)
  await assertHolds(again.find(KEY) as SegmentLog, entries().slice(0, 30))
  await again.close()
})

test('a damaged segment can end below its high watermark, although later entries are not flushed', async () => {
  // Inside a block, and where the damaged one begins.
  for (const end of [10, 26]) {
    const disk = simDisk()
    const store = await open(disk, OPEN)
    const log = store.create(KEY, LISTENER)
    for (const upTo of [20, 40, ENTRIES]) {
      await store.flush()
      for (const entry of entries().slice(log.end, upTo)) log.append(entry)
      store.commit()
      await settle()
      log.advance(Math.min(upTo, 50))
    }
    disk.flipBit(LOG, disk.bytesOf(LOG).length - 5000, 3)
    await log.verifier.verify(() => Promise.resolve())
    log.verifier.markDamaged()
    assert.deepEqual(
      [log.verifier.fault?.validEntries, (log as StoredSegment).flushedEnd],
      [26, 40],
    )
    assert.equal(await store.clearDamageIfIntact(KEY, end), true)
    assert.equal((await log.read(0, 0, 2 ** 20)).at(-1)?.entryNumber, end - 1)
    await log.seal(end)
    await assertHolds(log, entries().slice(0, end))
    assert.equal(disk.paths().filter((path) => path.startsWith('quarantine/')).length, 1)
    disk.crash(CUT)
    const again = await open(disk, { endEntry: end, hasOtherReplicas: true })
    await assertHolds(again.find(KEY) as SegmentLog, entries().slice(0, end))
    await again.close()
  }
})

test('a damage mark is not cleared if an entry below the requested end is corrupt', async () => {
  const disk = await withoutEnd()
  await (await open(disk, OPEN)).close()
  disk.flipBit(LOG, 9000, 3)
  const store = await open(disk, OPEN)
  const log = store.find(KEY)
  await assert.rejects(salvaged(log), { code: 'DAMAGED' })
  assert.equal(await store.clearDamageIfIntact(KEY, 30), false)
  assert.ok(log?.damage !== undefined)
  assert.equal(await store.clearDamageIfIntact(KEY, 1), true)
  await store.close()
})

test('lost WAL records leave a sealed replicated segment incomplete, not damaged [long]', async () => {
  const disk = await withoutEnd()
  const image = disk.snapshot()
  const store = await open(disk, SEALED)
  assert.equal(store.find(KEY)?.damage, undefined)
  assert.equal(store.find(KEY)?.end, 30)
  disk.crash(KILL)
  await repairedDespite(image, 'lost records')
})

test("a segment's fence is recovered from the WAL after a power cut", async () => {
  const disk = simDisk()
  const before = await open(disk, OPEN)
  const log = before.create(KEY, LISTENER)
  log.append(entries()[0] as Entry)
  assert.equal(await log.fence(), 1)
  disk.crash(CUT)
  const store = await open(disk, OPEN)
  assert.equal(store.find(KEY)?.fencedAt, 1)
  await store.close()
})

/** Writes four blocks of one entry each. */
async function fourBlocks(disk: SimDisk) {
  const store = await open(disk, OPEN)
  const log = store.create(KEY, LISTENER)
  const blockEnds: number[] = []
  for (const entry of entries().slice(0, 4)) {
    log.append(entry)
    store.commit()
    await settle()
    log.advance(log.end)
    await store.flush()
    blockEnds.push(log.verifier.fileBytes)
  }
  return { store, log, blockEnds }
}

test('a file that is cut at any length keeps the blocks before the cut', async () => {
  const disk = simDisk()
  const { log, blockEnds } = await fourBlocks(disk)
  const whole = disk.bytesOf(LOG)
  for (let length = log.verifier.fileBytes - 1; length >= 0; length -= 7) {
    disk.replace(LOG, whole.subarray(0, length))
    const expected = blockEnds.filter((blockEnd) => blockEnd <= length).length
    assert.equal(await log.verifier.countValid(), expected, `${length} bytes`)
  }
})

test('after a restart, a copy counts the entries that it can read, also behind a corrupt header page', async () => {
  const disk = simDisk()
  const { store, blockEnds } = await fourBlocks(disk)
  await store.close()
  const whole = disk.snapshot()
  for (const hasCorruptPage of [false, true]) {
    // Without a valid header page, the first block must identify the file.
    const from = hasCorruptPage ? (blockEnds[0] ?? assert.fail()) : HEADER_PAGE_BYTES
    for (let at = from; at < (blockEnds[3] ?? assert.fail()); at += 13) {
      disk.restore(whole)
      disk.flipBit(LOG, at, 0)
      if (hasCorruptPage) disk.flipBit(LOG, 30, 0)
      const again = await open(disk, OPEN)
      const log = again.find(KEY) ?? assert.fail()
      const expected = blockEnds.filter((blockEnd) => blockEnd <= at).length
      assert.equal(await log.verifier.countValid(), expected, `byte ${at}`)
      assert.equal(log.verifier.fault, undefined)
      assert.equal(await countIntact(log, expected), expected, `byte ${at}`)
      await again.close()
    }
  }
})

test('a copy with only a corrupt header page keeps its unflushed entries, and gets a new page', async () => {
  const disk = simDisk()
  const { store, log } = await fourBlocks(disk)
  for (const entry of entries().slice(4, 6)) log.append(entry)
  store.commit()
  await settle()
  disk.flipBit(LOG, 30, 0)
  await log.verifier.verify(() => Promise.resolve())
  log.verifier.markDamaged()
  assert.match(log.damage ?? '', /header page/)
  assert.equal(await log.verifier.countValid(), 6)

  assert.equal(await store.clearDamageIfIntact(KEY, 6), true)
  disk.crash(CUT)
  const again = (await open(disk, OPEN)).find(KEY) ?? assert.fail()
  await again.verifier.verify(() => Promise.resolve())
  assert.deepEqual([again.damage, again.verifier.fault, again.end], [undefined, undefined, 6])
})
