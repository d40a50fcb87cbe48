// The objects of an uploaded segment: random segments, every damaged byte, and version 1's bytes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { collectGarbage } from '../../../../src/io/garbage.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { maxTimestamp, placeBatch } from '../../../../src/model/batch/header.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { ObjectStoreError } from '../../../../src/ports/object-store.ts'
import {
  isComplete,
  isDamage,
  RemoteSegment,
} from '../../../../src/storage/remote/remote-segment.ts'
import { RemoteWriter } from '../../../../src/storage/remote/remote-writer.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { VERSION_1 } from './version-1.ts'

const KEY = { topicId: topicId('0123456789abcdef0123456789abcdef'), range: 2, segment: 5 }
const ID = '00112233aabbccdd'

type Objects = ReadonlyMap<string, Uint8Array>

function entryOf(partition: number, baseOffset: number, times: number[], bytes: number): Entry {
  const builder = new BatchBuilder()
  for (const time of times) builder.append(null, utf8('v'.repeat(bytes)), [], time)
  const batch = new Uint8Array(builder.finish())
  placeBatch(batch, baseOffset, KEY.segment)
  return {
    entryNumber: baseOffset + partition,
    partition,
    baseOffset,
    recordCount: times.length,
    logTimeMs: 1000,
    highWatermark: 1,
    leastKeyHash: 3,
    greatestKeyHash: 4,
    batch,
  }
}

const SAMPLE = [
  entryOf(0, 7, [30, 10], 1),
  entryOf(0, 9, [20], 2),
  entryOf(3, 2 ** 40, [1_767_225_600_000], 3),
]
/** Puts the sample's last entry into a second part. */
const SAMPLE_PART_BYTES = 330

function randomEntries(rng: Prng): Entry[] {
  const entries: Entry[] = []
  const bytesMax = [50, 50_000, 200_000][rng.below(3)] ?? 0
  for (let partition = rng.below(3); partition < 6; partition += 1 + rng.below(3)) {
    for (let left = rng.below(12), offset = rng.below(1000); left > 0; left--) {
      const times = Array.from({ length: 1 + rng.below(3) }, () => rng.below(100))
      entries.push(entryOf(partition, offset, times, rng.below(bytesMax)))
      offset += times.length
    }
  }
  return entries
}

async function write(entries: readonly Entry[], expectedBytes: number): Promise<Objects> {
  const objects = new Map<string, Uint8Array>()
  const put = async (key: string, bytes: Uint8Array): Promise<void> =>
    void objects.set(key, bytes.slice())
  const writer = new RemoteWriter({ key: KEY, id: ID, expectedBytes, put })
  await writer.add(entries)
  const upload = await writer.finish()
  const listed = Array.from(objects, ([key, { length }]) => ({ key, bytes: length, modifiedMs: 0 }))
  assert.ok(isComplete(upload, listed))
  return objects
}

function open(objects: Objects, key: SegmentKey = KEY): RemoteSegment {
  const store: ConstructorParameters<typeof RemoteSegment>[0] = {
    url: 'memory',
    list: () => assert.fail('a read lists nothing'),
    async get(name, range) {
      const bytes = objects.get(name)
      if (bytes === undefined) throw new ObjectStoreError('not-found', name)
      return range === undefined ? bytes : bytes.subarray(range.from, range.from + range.bytes)
    },
  }
  return new RemoteSegment(store, key, ID)
}

/** Reads at the offset of each entry, and returns what is there. */
async function readBack(
  segment: RemoteSegment,
  entries: readonly Entry[],
  maxBytes: number = Infinity,
): Promise<(Entry | undefined)[]> {
  const index = await segment.loadIndex()
  const found: (Entry | undefined)[] = []
  for (const { partition, baseOffset, recordCount } of entries) {
    const pieces = segment.piecesAt(index, partition, baseOffset + recordCount - 1, maxBytes)
    const span = await segment.loadSpan(pieces)
    assert.ok(pieces.length === 1 || span.bytes.length <= maxBytes)
    const all = pieces.flatMap((piece) => segment.entriesOf(span, piece))
    found.push(all.find((entry) => entry.baseOffset === baseOffset))
  }
  return found
}

test('every entry of a random segment is found by offset and by time', async () => {
  for (let seed = 1; seed <= seedCount(500, 25); seed++) {
    const rng = prng(seed)
    const entries = randomEntries(rng)
    const segment = open(await write(entries, rng.below(2_000_000)))
    assert.deepEqual(
      await readBack(segment, entries, rng.below(1_000_000)),
      entries,
      `seed ${seed}`,
    )
    const index = await segment.loadIndex()
    for (let partition = 0; partition <= 6; partition++) {
      const own = entries.filter((entry) => entry.partition === partition)
      const last = own.at(-1)
      const outside = [(own[0]?.baseOffset ?? 1) - 1, last ? last.baseOffset + last.recordCount : 0]
      for (const offset of outside) assert.deepEqual(index.find(partition, offset, 1), [])
      for (let time = 0; time <= 100; time++) {
        const match = own.find(({ batch }) => maxTimestamp(batch) >= time)
        const piece = match && index.find(partition, match.baseOffset, 1)[0]
        assert.equal(index.findTime(partition, time), piece?.firstOffset, `seed ${seed}`)
      }
    }
  }
})

test('a flipped bit, a truncation or the loss of any object is reported as damage', async () => {
  const objects = await write(SAMPLE, SAMPLE_PART_BYTES)
  assert.equal(objects.size, 3)
  for (const [key, bytes] of objects) {
    const isDamage = (damaged: Objects): Promise<void> =>
      assert.rejects(readBack(open(damaged), SAMPLE), { code: 'DAMAGED', detail: { key } })
    await isDamage(new Map([...objects].filter(([other]) => other !== key)))
    for (const [at, byte] of bytes.entries()) {
      await isDamage(new Map(objects).set(key, bytes.subarray(0, at)))
      for (let bit = 0; bit < 8; bit++)
        await isDamage(new Map(objects).set(key, bytes.with(at, byte ^ (1 << bit))))
    }
  }
})

test("another segment's index is reported as damage", async () => {
  const objects = await write(SAMPLE, SAMPLE_PART_BYTES)
  const moved = new Map(
    Array.from(objects, ([key, bytes]) => [key.replace('/2-5-', '/2-6-'), bytes]),
  )
  await assert.rejects(open(moved, { ...KEY, segment: 6 }).loadIndex(), /another segment/)
})

test('the objects of version 1 are read, and are what is written', async () => {
  const objects = new Map(
    Object.entries(VERSION_1).map(([key, hex]) => [key, new Uint8Array(Buffer.from(hex, 'hex'))]),
  )
  assert.deepEqual(await readBack(open(objects), SAMPLE), SAMPLE)
  assert.deepEqual(await write(SAMPLE, SAMPLE_PART_BYTES), objects)
})

test('an error about damage does not keep the damaged bytes in memory', async () => {
  const segment = open(await write(SAMPLE, 0))
  const pieces = segment.piecesAt(await segment.loadIndex(), 0, 7, Infinity)
  const failToRead = (): [WeakRef<Uint8Array>, unknown] => {
    const span = { pieces, bytes: new Uint8Array(1000) }
    try {
      pieces.flatMap((piece) => segment.entriesOf(span, piece))
    } catch (error) {
      return [new WeakRef(span.bytes), error]
    }
    assert.fail('the zeros were read as entries')
  }
  const [bytes, error] = failToRead()
  await new Promise(setImmediate)
  collectGarbage('all')
  assert.equal(bytes.deref(), undefined)
  assert.ok(isDamage(error))
})
