import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Fetch } from '../../../../src/broker/read/fetch.ts'
import type { PartitionReader } from '../../../../src/broker/read/partition-reader.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { clientMemory } from '../../../support/broker/memory.ts'
import { Model } from '../../../support/storage/segments.ts'

test('of fetches that run together, each is charged for its cached records before the next reads', async () => {
  const entry = new Model().make(0, 100_000)
  const charges = [0, 1, 2].map(() => clientMemory().charge('responses'))
  const chargedAtRead: number[] = []
  const cursor = {
    offset: 0,
    logStart: 0,
    highWatermark: () => 1,
    next() {
      chargedAtRead.push(charges.filter(({ bytes }) => bytes > 100_000).length)
      return [entry]
    },
    advance: () => {},
    unwatch: () => {},
  } as unknown as PartitionReader
  const limits = { minBytes: 1, maxBytes: 1 << 20, maxWaitMs: 0 }
  const parts = [{ cursor, maxBytes: limits.maxBytes }]
  await Promise.all(
    charges.map(
      (memory) =>
        new Promise((done) =>
          new Fetch(new SimClock(), parts, { ...limits, memory }, done).start(),
        ),
    ),
  )
  assert.deepEqual(chargedAtRead, [0, 1, 2])
})

/** A fetch that waits for `minBytes` of an empty partition, to which entries of 10 kB are added. */
function waitingFetch(minBytes: number) {
  const [clock, model] = [new SimClock(), new Model()]
  const entries: Entry[] = []
  const end = () => entries.reduce((sum, { recordCount }) => sum + recordCount, 0)
  const seen = { entriesRead: 0, results: [] as (readonly Entry[] | undefined)[] }
  const cursor = {
    offset: 0,
    logStart: 0,
    highWatermark: end,
    committedEnd: end,
    next() {
      const read = entries.filter(({ baseOffset }) => baseOffset >= cursor.offset)
      seen.entriesRead += read.length
      return read
    },
    seek(offset: number) {
      cursor.offset = offset
    },
    advance: () => {},
    watch: () => {},
    unwatch: () => {},
  }
  const maxBytes = 4 << 20
  const parts = [{ cursor: cursor as unknown as PartitionReader, maxBytes }]
  const limits = { minBytes, maxBytes, maxWaitMs: 1000, memory: clientMemory().charge('responses') }
  const fetch = new Fetch(clock, parts, limits, ([only]) => seen.results.push(only?.entries))
  fetch.start()
  async function commit(count: number) {
    for (let i = 0; i < count; i++) {
      entries.push({ ...model.make(0, 10_000), baseOffset: end() })
      fetch.wake()
      await turn()
    }
  }
  return { fetch, cursor, entries, seen, commit, memory: limits.memory }
}

test('a fetch that waits for many bytes reads each entry a few times, not once per commit', async () => {
  const { entries, seen, commit, cursor, memory } = waitingFetch(1_000_000)
  await commit(1)
  const needed = Math.ceil(1_000_000 / (entries[0] as Entry).batch.length)
  await commit(needed - 2)
  assert.deepEqual([seen.results, memory.bytes], [[], 0])
  await commit(1)
  assert.deepEqual([seen.results, cursor.offset], [[entries], 0])
  assert.ok(seen.entriesRead <= 3 * needed, `${seen.entriesRead} reads of ${needed} entries`)
})

test('a fetch that stops waiting returns the entries that it has only counted so far', async () => {
  const { fetch, entries, seen, commit } = waitingFetch(1_000_000)
  await commit(30)
  fetch.finish()
  await turn()
  assert.deepEqual(seen.results, [entries])
})

test('a fetch that has records does not wait for the budget of a lagging partition', async () => {
  const entry = new Model().make(0, 1000)
  const parts = [true, true, false].map((isPaced) => {
    const cursor = {
      offset: 0,
      logStart: 0,
      isPaced,
      highWatermark: () => 1,
      offsetError: () => undefined,
      next: () => [entry],
      advance: () => {},
      unwatch: () => {},
    }
    return { cursor: cursor as unknown as PartitionReader, maxBytes: 1 << 20 }
  })
  const limits = { minBytes: 1, maxBytes: 1 << 20, maxWaitMs: 0, isRotated: true }
  const counts = await new Promise((done) =>
    new Fetch(new SimClock(), parts, limits, (fetched) =>
      done(fetched.map(({ entries }) => entries.length)),
    ).start(),
  )
  assert.deepEqual(counts, [1, 0, 1])
})

test('a fetch does not add a batch that compaction has joined with the one that it has read', async () => {
  const model = new Model()
  const old = { ...model.make(0, 1000), baseOffset: 106, recordCount: 4 }
  const compacted = { ...model.make(0, 1000), baseOffset: 0, recordCount: 124 }
  const cursor = {
    offset: 106,
    logStart: 0,
    highWatermark: () => 124,
    committedEnd: () => 124,
    watch: () => {},
    next: () => (cursor.offset === 106 ? [old] : [compacted]),
    seek(offset: number) {
      cursor.offset = offset
    },
    advance: () => {},
    unwatch: () => {},
  }
  const limits = { minBytes: 1 << 20, maxBytes: 1 << 20, maxWaitMs: 1000 }
  const parts = [{ cursor: cursor as unknown as PartitionReader, maxBytes: limits.maxBytes }]
  const results: (readonly Entry[] | undefined)[] = []
  new Fetch(new SimClock(), parts, limits, ([only]) => results.push(only?.entries)).start()
  await turn()
  assert.deepEqual(results, [[old]])
})
