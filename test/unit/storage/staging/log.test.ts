import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, fromHex, putU32, toHex } from '../../../../src/base/bytes.ts'
import { crc32c } from '../../../../src/base/checksum.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { SMALL_SNAPSHOT_BYTES_MAX } from '../../../../src/model/limits.ts'
import { type Disk, DiskError } from '../../../../src/ports/disk.ts'
import { type SimDisk, simDisk } from '../../../../src/sim/ports/disk.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { StagedLog } from '../../../../src/storage/staging/log.ts'
import {
  decodeStagedLog,
  encodeStaged,
  readStagedLog,
  type StagedId,
} from '../../../../src/storage/staging/log-format.ts'
import { manualClock, seededRandom, settle } from '../../../support/storage/ports.ts'
import { shuffled } from '../../../support/storage/shuffled.ts'
import { CUT, KILL, untilCrash } from '../../../support/storage/until-crash.ts'

const TOPIC = topicId('77'.repeat(16))
const POWER_CUT = { keepUnsynced: false }
const REWRITE_DELAY_MS = 10_000

function idOf(range: number): StagedId {
  return { kind: 'state', key: { topicId: TOPIC, range, segment: 2 }, token: 'a'.repeat(32) }
}

function contentOf(range: number): Uint8Array {
  return new Uint8Array(40 + ((range * 997) % 3000)).fill(range + 1)
}

async function open(sim: SimDisk = simDisk()) {
  const clock = manualClock()
  const failures: Error[] = []
  const log = new StagedLog({
    disk: sim.mount(),
    clock,
    random: seededRandom(sim.crashes + 1),
    log: simLog(),
    failed: (error) => failures.push(error),
  })
  await log.open()
  return { sim, log, clock, failures }
}

async function put(log: StagedLog, ...ranges: readonly number[]): Promise<void> {
  await Promise.all(ranges.map((range) => log.put(idOf(range), contentOf(range))))
}

async function rangesAfterPowerCut(sim: SimDisk): Promise<readonly number[]> {
  sim.crash(POWER_CUT)
  const records = [...(await open(sim)).log.all()]
  for (const { key, content } of records) assert.deepEqual(content, contentOf(key.range))
  return records.map(({ key }) => key.range).sort((a, b) => a - b)
}

function fileOf(sim: SimDisk): string {
  return sim.paths().find((path) => path.endsWith('.stage')) ?? assert.fail('no staging log')
}

test('concurrent records share one write and one sync', async () => {
  const sim = simDisk({ trace: true })
  const { log } = await open(sim)
  await put(log, 0)
  sim.forgetTrace()
  const ranges = Array.from({ length: 200 }, (_, i) => i + 1)
  await put(log, ...ranges)
  assert.deepEqual(
    sim.trace.map(({ kind }) => kind),
    ['write', 'sync'],
  )
  assert.deepEqual(await rangesAfterPowerCut(sim), [0, ...ranges])
})

test('an acknowledged record survives a crash at every operation of appends and rewrites', async () => {
  for (let at = 1, isOver = false; !isOver; at++) {
    for (const first of [KILL, CUT]) {
      const sim = simDisk({ seed: at, later: shuffled(at) })
      const promised = new Set<number>()
      const work = async (from: number): Promise<true> => {
        const { log, clock } = await open(sim)
        for (let range = from; range < from + 9; range += 3) {
          await put(log, range, range + 1, range + 2)
          promised.add(range).add(range + 1)
          log.drop(idOf(range + 2))
          clock.advance(REWRITE_DELAY_MS)
        }
        await log.close()
        return true
      }
      isOver = (await untilCrash(sim, at, first, () => work(0))) === true
      // The next process builds on what the first left unsynced, and ends before its own rewrite.
      await put((await open(sim)).log, 100)
      const found = await rangesAfterPowerCut(sim)
      for (const range of [...promised, 100]) assert.ok(found.includes(range), `${range} at ${at}`)
    }
  }
})

test('a flipped bit costs only the record that it is in', async () => {
  const { sim, log } = await open()
  const content = new Uint8Array(8)
  await Promise.all([0, 1, 2].map((range) => log.put(idOf(range), content)))
  const path = fileOf(sim)
  const { length } = sim.bytesOf(path)
  for (let byte = 0; byte < length; byte++) {
    sim.flipBit(path, byte, byte % 8)
    const found = [...(await open(sim)).log.all()].map(({ key }) => key.range)
    const hit = Math.floor((3 * byte) / length)
    assert.deepEqual(
      found,
      [0, 1, 2].filter((range) => range !== hit),
    )
    sim.flipBit(path, byte, byte % 8)
  }
})

test("a record inside a damaged record's content is not accepted", async () => {
  const { sim, log } = await open()
  await log.put(idOf(0), encodeStaged(idOf(1), contentOf(1), 0).bytes)
  sim.flipBit(fileOf(sim), 0, 0)
  assert.deepEqual(await rangesAfterPowerCut(sim), [])
})

test('dropped records and deleted topics leave the disk', async () => {
  const { sim, log, clock } = await open()
  await put(log, 0, 1)
  log.drop(idOf(0))
  assert.equal(log.get(idOf(0)), undefined)
  clock.advance(REWRITE_DELAY_MS)
  await settle()
  assert.equal(sim.usedBytes(), encodeStaged(idOf(1), contentOf(1), 0).bytes.length)
  await Promise.all([put(log, 2), log.dropTopic(TOPIC)])
  await log.close()
  assert.equal(sim.usedBytes(), 0)
})

test('the file and the memory stay bounded', async () => {
  const { sim, log } = await open()
  const content = new Uint8Array(SMALL_SNAPSHOT_BYTES_MAX)
  assert.equal(log.accepts(content.length + 1), false)
  for (let range = 0; range < 600; range++) {
    await log.put(idOf(range), content)
    log.drop(idOf(range))
    assert.ok(sim.usedBytes() < 5 * 2 ** 20)
  }
  const puts: Promise<void>[] = []
  while (log.accepts(content.length)) puts.push(log.put(idOf(puts.length), content))
  await Promise.all(puts)
  assert.ok(puts.length * content.length <= 32 * 2 ** 20)
})

test('a full disk refuses a record and postpones a rewrite, and both work again later', async () => {
  const { sim, log, clock, failures } = await open()
  await put(log, 0, 1)
  sim.capacityBytes = sim.usedBytes() + 10
  await assert.rejects(put(log, 2), { fault: 'full' })
  log.drop(idOf(0))
  clock.advance(REWRITE_DELAY_MS)
  await settle()
  sim.capacityBytes = Number.POSITIVE_INFINITY
  await put(log, 3)
  clock.advance(REWRITE_DELAY_MS)
  await settle()
  assert.deepEqual(failures, [])
  assert.deepEqual(await rangesAfterPowerCut(sim), [1, 3])
})

test('what a full disk left of a refused record is removed', async () => {
  const { sim, log, clock } = await open()
  await put(log, 0)
  const usedBytes = sim.usedBytes()
  sim.capacityBytes = usedBytes + 500
  await assert.rejects(put(log, 2), { fault: 'full' })
  assert.ok(sim.usedBytes() > usedBytes)
  sim.capacityBytes = Number.POSITIVE_INFINITY
  clock.advance(REWRITE_DELAY_MS)
  await settle()
  assert.equal(sim.usedBytes(), usedBytes)
})

test('nothing is acknowledged after a failed sync', async () => {
  const { sim, log, failures } = await open()
  await put(log, 0)
  sim.fail({ operation: 'sync', fault: 'io' })
  await assert.rejects(put(log, 1), { fault: 'io' })
  await assert.rejects(put(log, 2), { fault: 'io' })
  assert.equal(failures.length, 1)
  assert.equal(log.get(idOf(1)), undefined)
})

/** A record of format 1. Never edit it. */
const SAMPLE =
  '45475354800bc8ff00000030010177777777777777777777777777777777000000030000000000000005000261620908'

test('format 1 keeps its bytes, and a later format is refused', () => {
  const salt = 0x01020304
  const id = { kind: 'tail', key: { topicId: TOPIC, range: 3, segment: 5 }, token: 'ab' } as const
  const record = encodeStaged(id, Uint8Array.of(9, 8), salt)
  assert.equal(toHex(record.bytes), SAMPLE)
  const { records, invalid } = decodeStagedLog(
    concatBytes([Uint8Array.of(1), fromHex(SAMPLE)]),
    salt,
  )
  assert.deepEqual(
    records.map(({ kind, key, token }) => ({ kind, key, token })),
    [id],
  )
  assert.deepEqual(invalid, [{ position: 0, bytes: 1 }])
  const later = Uint8Array.from(record.bytes)
  later[12] = 2
  putU32(later, 4, crc32c(later.subarray(8), salt))
  assert.throws(() => decodeStagedLog(later, salt), { code: 'DATA_DIR_NEWER' })
})

test('a repair reads the records around an unreadable sector, on which a start fails', async (t) => {
  const sim = simDisk()
  const ranges = Array.from({ length: 20 }, (_, range) => range)
  await put((await open(sim)).log, ...ranges)
  const disk: Disk = sim.mount()
  const openFile = disk.open.bind(disk)
  t.mock.method(disk, 'open', async (...args: Parameters<Disk['open']>) => {
    const file = await openFile(...args)
    const read = file.read.bind(file)
    file.read = async (into, position) => {
      if (position < 12_288 && position + into.length > 8192)
        throw new DiskError('io', file.path, 'EIO')
      return await read(into, position)
    }
    return file
  })
  await assert.rejects(readStagedLog(disk), DiskError)
  const { records = [], invalid = [] } = (await readStagedLog(disk, true)) ?? {}
  assert.equal(invalid.length, 1)
  assert.ok(records.length >= 14 && records.length < 20, `${records.length} records`)
  assert.equal(records.at(-1)?.key.range, 19)
})
