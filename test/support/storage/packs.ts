// A log store with many tiny segments on a simulated disk.

import assert from 'node:assert/strict'
import { placeBatch } from '../../../src/model/batch/header.ts'
import { topicId } from '../../../src/model/ids.ts'
import type { Entry } from '../../../src/model/segment/entry.ts'
import type { SegmentKey } from '../../../src/model/segment/key.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import type { LogStore } from '../../../src/storage/types.ts'
import { type ManualClock, manualClock } from './ports.ts'
import { batchOf, LISTENER, scanAll } from './segments.ts'
import { openStore } from './store.ts'

export const TOPICS = [topicId('66'.repeat(16)), topicId('77'.repeat(16))] as const

/** Segment number `n` of the test: the even ones belong to the first topic. */
export function keyOf(n: number): SegmentKey {
  return { topicId: TOPICS[n % 2] ?? TOPICS[0], range: n, segment: 1 }
}

export function upTo(count: number): readonly number[] {
  return Array.from({ length: count }, (_, n) => n)
}

export function entryOf(n: number, entryNumber: number): Entry {
  const batch = batchOf(100, 1, entryNumber, 1 + (n % 250))
  placeBatch(batch, entryNumber, 1)
  const place = { entryNumber, partition: 0, baseOffset: entryNumber, recordCount: 1 }
  return { ...place, logTimeMs: 0, highWatermark: 0, leastKeyHash: 0, greatestKeyHash: 1, batch }
}

export interface Opened {
  readonly store: LogStore
  readonly clock: ManualClock
  readonly lines: readonly string[]
}

/** The metadata lists `count` open, replicated segments. */
export async function open(
  sim: SimDisk,
  count: number,
  {
    blockBytes,
    topicName = () => 't',
  }: { blockBytes?: number; topicName?: () => string | undefined } = {},
): Promise<Opened> {
  const clock = manualClock()
  const lines: string[] = []
  const log = simLog(({ message }) => lines.push(message))
  const store = await openStore(sim, sim.crashes + 1, {
    clock,
    log,
    catalog: {
      topicName,
      segments: () => upTo(count).map((n) => ({ key: keyOf(n), hasOtherReplicas: true })),
    },
    options: {
      cacheBytes: 1024 * 1024,
      unflushedBytesMax: 512 * 1024,
      flushAgeMs: 60_000,
      ...(blockBytes && { blockBytes }),
    },
  })
  return { store, clock, lines }
}

/** Creates the segments with two committed entries each, which are only in the WAL. */
export async function write(store: LogStore, count: number): Promise<void> {
  const synced = upTo(count).map(
    (n) =>
      new Promise<void>((resolve) => {
        const log = store.create(keyOf(n), {
          ...LISTENER,
          durable({ durableEnd }) {
            log.advance(durableEnd)
            if (durableEnd === 2) resolve()
          },
        })
        for (const entryNumber of [0, 1]) log.append(entryOf(n, entryNumber))
      }),
  )
  store.commit()
  await Promise.all(synced)
}

/** Leaves `count` segments in packs and nothing in the WAL. */
export async function writePacked(sim: SimDisk, count: number): Promise<void> {
  const { store } = await open(sim, count)
  await write(store, count)
  await store.close()
  sim.crash({ keepUnsynced: false })
}

/** The number of entries that the segment serves. Fails if one differs from what was written. */
export async function readBack(store: LogStore, n: number): Promise<number> {
  const log = store.find(keyOf(n))
  const entries = log === undefined ? [] : await scanAll(log)
  for (const [i, { batch }] of entries.entries()) {
    assert.deepEqual(Uint8Array.from(batch), entryOf(n, i).batch, `entry ${i} of segment ${n}`)
  }
  return entries.length
}

export function filesOf(sim: SimDisk, extension: string): readonly string[] {
  return sim.paths().filter((path) => path.endsWith(extension))
}
