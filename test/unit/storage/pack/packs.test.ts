import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, fromHex, putU32, toHex } from '../../../../src/base/bytes.ts'
import { crc32c } from '../../../../src/base/checksum.ts'
import { type SimDisk, simDisk } from '../../../../src/sim/ports/disk.ts'
import { JOURNAL_DIR, readJournal } from '../../../../src/storage/journal/journal.ts'
import { decodeDirectory, encodePack } from '../../../../src/storage/pack/format.ts'
import { logPathOf, Pack } from '../../../../src/storage/pack/pack.ts'
import { PackedDisk } from '../../../../src/storage/pack/packed-disk.ts'
import type { LogStore, SegmentLog } from '../../../../src/storage/types.ts'
import { SOAK } from '../../../support/seed-count.ts'
import {
  entryOf,
  filesOf,
  keyOf,
  open,
  readBack,
  TOPICS,
  upTo,
  write,
  writePacked,
} from '../../../support/storage/packs.ts'
import { shuffled } from '../../../support/storage/shuffled.ts'
import { CUT, KILL, untilCrash } from '../../../support/storage/until-crash.ts'
import { eventually } from '../../../support/virtual-time.ts'

const POWER_CUT = { keepUnsynced: false }

function logOf(store: LogStore, n: number): SegmentLog {
  return store.find(keyOf(n)) ?? assert.fail(`segment ${n} is missing`)
}

function onlyPack(sim: SimDisk): string {
  assert.equal(filesOf(sim, '.pack').length, 1)
  return filesOf(sim, '.pack')[0] ?? ''
}

function isOnDisk(sim: SimDisk, n: number): boolean {
  const wanted = Buffer.from(entryOf(n, 0).batch)
  return [...sim.durable(['topics/'])].some(([, bytes]) => Buffer.from(bytes).includes(wanted))
}

async function assertAllServed(sim: SimDisk, count: number): Promise<void> {
  sim.crash(POWER_CUT)
  const { store } = await open(sim, count)
  for (const n of upTo(count)) assert.equal(await readBack(store, n), 2)
}

/** A store that has started on `count` packed segments. */
async function packed(count: number) {
  const sim = simDisk()
  await writePacked(sim, count)
  return { sim, store: (await open(sim, count)).store }
}

test('a shutdown puts hundreds of tiny segments into two packs, and reading them creates no file', async () => {
  const sim = simDisk()
  await writePacked(sim, 300)
  await assertAllServed(sim, 300)
  assert.deepEqual(
    sim.paths().filter((path) => path.startsWith('topics/')),
    ['topics/packs/000000000001.pack', 'topics/packs/000000000002.pack'],
  )
})

test('recovery packs the tiny segments of the WAL', async () => {
  const sim = simDisk()
  await write((await open(sim, 20)).store, 20)
  await assertAllServed(sim, 20)
  await assertAllServed(sim, 20)
  assert.deepEqual([filesOf(sim, '.pack').length, filesOf(sim, '.log').length], [1, 0])
})

test('tiny segments that are sealed together share a pack, apart from the first few', async () => {
  const sim = simDisk()
  const { store, clock } = await open(sim, 100)
  await write(store, 100)
  await Promise.all(upTo(100).map((n) => logOf(store, n).seal(2)))
  clock.advance(500)
  await eventually(() => upTo(100).every((n) => logOf(store, n).verifier.fileBytes > 0))
  assert.ok(filesOf(sim, '.log').length <= 16)
  await store.close()
  await assertAllServed(sim, 100)
})

test('a few tiny segments get a file each', async () => {
  const sim = simDisk()
  const { store } = await open(sim, 7)
  await write(store, 7)
  await store.close()
  assert.deepEqual([filesOf(sim, '.pack').length, filesOf(sim, '.log').length], [0, 7])
})

test('no entry is lost and no deletion undone by a crash while segments are packed, grown, truncated and dropped [long]', async () => {
  const count = 12
  for (let at = 1, isOver = false; !isOver; at += SOAK ? 1 : 7) {
    for (const crash of [KILL, CUT]) {
      const sim = simDisk({ seed: at, later: shuffled(at) })
      await write((await open(sim, count)).store, count)
      sim.crash(POWER_CUT)
      /** The lengths that each segment may have afterwards. */
      const allowed = upTo(count).map(() => [2])
      const change = async (ns: readonly number[], end: number, work: () => Promise<unknown>) => {
        for (const n of ns) allowed[n]?.push(end)
        await work()
        for (const n of ns) allowed[n] = [end]
      }
      const run = async (): Promise<true> => {
        const { store } = await open(sim, count)
        const grow = (ns: readonly number[], end: number): Promise<void> =>
          change(ns, end, () =>
            Promise.all(ns.map((n) => logOf(store, n).install([entryOf(n, end - 1)]))),
          )
        await grow(upTo(9), 3)
        await store.flush()
        await grow([0], 4)
        await store.flush()
        await change([2], 1, () => logOf(store, 2).seal(1))
        await change([4, 10], 0, () => store.dropSegments([keyOf(4), keyOf(10)]))
        await store.flush()
        return true
      }
      isOver = (await untilCrash(sim, sim.operations + at, crash, run)) === true
      // The second start sees only what the first made durable.
      for (const next of [POWER_CUT, POWER_CUT]) {
        const { store } = await open(sim, count)
        for (const n of upTo(count)) {
          // Until the WAL releases them, a dropped segment's entries return if it is still listed.
          if (allowed[n]?.includes(0) === true && !isOver) continue
          if (allowed[n]?.[0] === 0) assert.equal(isOnDisk(sim, n), false)
          else assert.ok(allowed[n]?.includes(await readBack(store, n)), `segment ${n} at ${at}`)
        }
        sim.crash(next)
      }
    }
  }
})

test('deleted segments and topics leave their pack, and an empty pack is removed [I15]', async () => {
  const { sim, store } = await packed(10)
  assert.deepEqual(await store.topics(), new Set(TOPICS))
  await store.dropSegments([keyOf(1)])
  await store.dropTopic(TOPICS[0])
  assert.deepEqual(
    upTo(10).filter((n) => isOnDisk(sim, n)),
    [3, 5, 7, 9],
  )
  assert.equal(await readBack(store, 9), 2)
  await store.dropTopic(TOPICS[1])
  assert.deepEqual([...sim.durable(['topics/'])], [])
})

test('a segment leaves a pack that cannot be rewritten, and the others keep their entries', async () => {
  for (const [operation, fault] of [
    ['write', 'full'],
    ['read', 'io'],
  ] as const) {
    const { sim, store } = await packed(10)
    sim.fail({ operation, fault, path: 'topics/packs' })
    await store.dropSegments([keyOf(3)])
    assert.equal(sim.failures, 1)
    await store.close()
    // The second copy of the directory must agree.
    sim.flipBit(onlyPack(sim), 8, 0)
    sim.crash(POWER_CUT)
    const again = (await open(sim, 10)).store
    for (const n of upTo(10)) assert.equal(await readBack(again, n), n === 3 ? 0 : 2)
  }
})

test('a flipped bit in a pack is never served, and costs one segment at most [I8] [long]', async () => {
  const sim = simDisk()
  await writePacked(sim, 8)
  const image = sim.snapshot()
  const path = onlyPack(sim)
  let harmless = 0
  for (let byte = 0; byte < sim.bytesOf(path).length; byte += 13) {
    sim.flipBit(path, byte, byte % 8)
    const { store } = await open(sim, 8)
    const served = upTo(8).filter((n) => logOf(store, n).damage === undefined)
    const lengths = await Promise.all(
      served.map((n) =>
        readBack(store, n).catch((error: { code?: string }) => assert.equal(error.code, 'DAMAGED')),
      ),
    )
    const intact = lengths.filter((length) => length !== undefined)
    assert.ok(intact.length >= 7 && intact.every((length) => length === 2), `byte ${byte}`)
    if (intact.length === 8) harmless++
    sim.restore(image)
  }
  assert.ok(harmless > 0)
})

test('a scrub finds a pack that was corrupted or deleted while the broker ran', async () => {
  const { sim, store } = await packed(8)
  const faults = async (): Promise<readonly string[]> => {
    for (const n of upTo(8)) await logOf(store, n).verifier.verify(async () => {})
    return upTo(8).flatMap((n) => logOf(store, n).verifier.fault?.message ?? [])
  }
  assert.deepEqual(await faults(), [])
  const path = onlyPack(sim)
  sim.flipBit(path, Buffer.from(sim.bytesOf(path)).indexOf(entryOf(5, 1).batch) + 70, 0)
  assert.match((await faults()).join(), /^[^,]*range-5\/\d+\.log is damaged[^,]*$/)
  sim.replace(path, undefined)
  assert.equal((await faults()).filter((fault) => fault.endsWith('is missing')).length, 8)
})

test('a scrub restores the directory of a pack, and so does a start-up that finds one copy', async () => {
  const sim = simDisk()
  await writePacked(sim, 8)
  const path = onlyPack(sim)
  const intact = sim.bytesOf(path).slice()
  sim.flipBit(path, intact.length - 10, 0)
  const { store } = await open(sim, 8)
  assert.deepEqual(sim.bytesOf(path), intact)
  for (const byte of [10, intact.length - 10]) sim.flipBit(path, byte, 0)
  for (const n of upTo(8)) await logOf(store, n).verifier.verify(async () => {})
  assert.deepEqual(sim.bytesOf(path), intact)
})

test('a pack stays usable after a scrub has failed to restore its directory', async () => {
  const { sim, store } = await packed(8)
  sim.flipBit(onlyPack(sim), 10, 0)
  sim.fail({ operation: 'write', fault: 'io', path: 'topics/packs' })
  const scrubs = upTo(8).map((n) => logOf(store, n).verifier.verify(async () => {}))
  await assert.rejects(Promise.all(scrubs), { fault: 'io' })
  for (const n of upTo(8)) assert.equal(await readBack(store, n), 2)
  await store.dropSegments([keyOf(3)])
  assert.equal(isOnDisk(sim, 3), false)
})

test('a snapshot of a pack keeps its segments while the broker replaces the file', async () => {
  const { sim, store } = await packed(8)
  const snapshot = (await Pack.open(sim.mount(), onlyPack(sim), 'snapshot')) ?? assert.fail()
  await store.dropSegments([keyOf(0), keyOf(1)])
  for (const n of upTo(8)) {
    const blocks = await snapshot.read(logPathOf({ topicName: 't', key: keyOf(n) }))
    assert.ok(Buffer.from(blocks ?? []).includes(Buffer.from(entryOf(n, 0).batch)), `segment ${n}`)
  }
})

test('a failed sync during a rewrite does not make the next removal corrupt the pack', async () => {
  const sim = simDisk()
  await writePacked(sim, 10)
  const disk = await new PackedDisk(sim.mount()).load(false)
  sim.fail({ operation: 'syncDir', fault: 'io', path: 'topics/packs' })
  const removals = [0, 1].map((n) =>
    disk.removePacked(logPathOf({ topicName: 't', key: keyOf(n) })),
  )
  for (const { status } of await Promise.allSettled(removals)) assert.equal(status, 'rejected')
  sim.crash(KILL)
  const { store } = await open(sim, 10)
  for (const n of upTo(10).slice(2)) assert.equal(await readBack(store, n), 2)
})

test('a segment that left its pack before a kill does not return to it after a power cut [long]', async () => {
  for (const isFull of [false, true]) {
    for (let at = 1, isOver = false; !isOver; at++) {
      const { sim, store } = await packed(8)
      // With one segment left, the pack is removed. With more, it cannot be rewritten.
      if (!isFull) await store.dropSegments(upTo(8).slice(1).map(keyOf))
      const cancel = sim.fail({ operation: 'write', fault: 'full', path: `${onlyPack(sim)}.tmp` })
      await logOf(store, 0).install([entryOf(0, 2)])
      const flush = (): Promise<true> => store.flush().then(() => true)
      isOver = (await untilCrash(sim, sim.operations + at, KILL, flush)) === true
      cancel()
      await (await open(sim, 1)).store.close()
      sim.crash(POWER_CUT)
      assert.equal(await readBack((await open(sim, 1)).store, 0), 3, `operation ${at}`)
    }
  }
})

test('entries for an unreadable packed segment stay in the WAL until it can be read', async () => {
  const { sim, store } = await packed(8)
  await logOf(store, 0).install([entryOf(0, 2)])
  sim.fail({ operation: 'read', fault: 'io', path: 'topics/packs' })
  await assert.rejects(store.flush(), { code: 'DAMAGED' })
  await store.flush()
  assert.equal(await readBack(store, 0), 3)
})

test('full blocks of a deleted topic that a pack leaves out are not offered to packs for ever', async () => {
  const sim = simDisk()
  let lookups = -Infinity
  const topicName = (): string | undefined => {
    assert.ok(++lookups < 10_000, 'the flusher is in a loop')
    return lookups < 0 ? 't' : undefined
  }
  const { store } = await open(sim, 0, { blockBytes: 1, topicName })
  await write(store, 20)
  lookups = 0
  await store.close()
})

test('segments still share a pack when its first write found the disk full', async () => {
  const sim = simDisk()
  const { store, clock } = await open(sim, 20)
  await write(store, 20)
  await Promise.all(upTo(20).map((n) => logOf(store, n).fence()))
  sim.fail({ operation: 'write', fault: 'full', path: 'topics/packs' })
  await assert.rejects(store.flush(), { code: 'STORAGE_FULL' })
  clock.advance(60_000)
  await eventually(() => filesOf(sim, '.pack').length === 1)
  await store.close()
  assert.deepEqual(filesOf(sim, '.log'), [])
})

test('a pack without an intact directory is set aside, and its open segments count as damaged', async () => {
  const sim = simDisk()
  await writePacked(sim, 8)
  const path = onlyPack(sim)
  for (const byte of [10, sim.bytesOf(path).length - 10]) sim.flipBit(path, byte, 0)
  const { store, lines } = await open(sim, 8)
  for (const n of upTo(8)) assert.match(logOf(store, n).damage ?? '', /2 entries were flushed/)
  assert.deepEqual(filesOf(sim, '.damaged'), [`${path}.damaged`])
  assert.match(lines.join(), /the directory of a pack is damaged/)
})

test('an empty journal beside a pack is reported as wiped', async () => {
  const sim = simDisk()
  await writePacked(sim, 8)
  await sim.mount().makeDir(JOURNAL_DIR)
  await assert.rejects(readJournal(sim.mount()), { code: 'DAMAGED', message: /2 topic\(s\)/ })
})

test('the bytes of format 1 do not change, and a later format is refused', () => {
  const segment = { topicName: 't', key: keyOf(3), blocks: Uint8Array.of(0xab, 0xcd) }
  const { buffers, entries } = encodePack([segment])
  const body = `0000000100000001000174${'77'.repeat(16)}0000000300000000000000010000003700000002`
  const directory = fromHex(`00000000${body}`)
  putU32(directory, 0, crc32c(fromHex(body)))
  assert.equal(
    toHex(concatBytes(buffers)),
    `00000033${toHex(directory)}abcd${toHex(directory)}00000033`,
  )
  assert.deepEqual(decodeDirectory(directory, 'pack'), entries)
  putU32(directory, 4, 2)
  putU32(directory, 0, crc32c(directory.subarray(4)))
  assert.throws(() => decodeDirectory(directory, 'pack'), { code: 'DATA_DIR_NEWER' })
})

test('a shutdown whose flush runs out of time closes at any point without losing an entry', async () => {
  const count = 40
  const fileCounts = new Set<number>()
  for (let steps = 1; steps <= 4096; steps *= 2) {
    const sim = simDisk()
    const { store, clock, lines } = await open(sim, count)
    await write(store, count)
    const closed = store.close(1000)
    for (let step = 0; step < steps; step++) await Promise.resolve()
    clock.advance(1000)
    await closed
    if (lines.join().includes('did not finish')) fileCounts.add(filesOf(sim, '.log').length)
    await assertAllServed(sim, count)
  }
  assert.ok(Math.min(...fileCounts) < count, 'no flush was cut short')
})
