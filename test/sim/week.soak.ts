// Runs a busy and an idle topic for a simulated week. Checks hourly for growth of the WAL (which
// the idle topic must not pin), the journal, metadata, segment files and the heap.
//
// EASTGUARD_WEEK_EVERY_MS=1000 sends a batch per second. The default is one per minute.

import assert from 'node:assert/strict'
import type { Admin, Producer } from '../../src/client/api.ts'
import { driven } from '../support/virtual-time.ts'
import { testApart } from './isolated-test.ts'
import { heapBytes, LoneBroker } from './soak-broker.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const EVERY_MS = Number(process.env['EASTGUARD_WEEK_EVERY_MS'] ?? 60_000)
const DAYS = 7
const RETENTION_MS = DAY_MS
const VALUE_BYTES = 700

interface Sample {
  readonly hour: number
  readonly wal: { readonly files: number; readonly bytes: number }
  readonly journal: { readonly files: number; readonly bytes: number }
  readonly topics: { readonly files: number; readonly bytes: number }
  readonly stagedBytes: number
  readonly segments: number
  readonly heap: number
}

const PROMISE =
  'WAL, journal, files and memory stay bounded over a week with one busy and one idle topic'

await testApart(import.meta.url, PROMISE, async (report) => {
  const broker = new LoneBroker(7)
  const { clock } = broker.cluster.world
  const samples: Sample[] = []
  /** When each offset of the busy topic was acknowledged. */
  const busyAt: number[] = []
  let idle = 0

  const sample = async (hour: number, admin: Admin): Promise<void> => {
    const { segments } = await admin.describeCluster()
    samples.push({
      hour,
      wal: broker.below('wal'),
      journal: broker.below('journal'),
      topics: broker.below('topics'),
      stagedBytes: broker.below('staged').bytes,
      segments,
      heap: hour % 24 === 0 ? heapBytes() : 0,
    })
  }

  const hour = async (producer: Producer): Promise<void> => {
    const end = clock.monotonic() + HOUR_MS
    while (clock.monotonic() < end) {
      const began = clock.monotonic()
      const value = `${busyAt.length}`.padEnd(VALUE_BYTES, '.')
      const { offset } = await producer.send({ topic: 'busy', partition: 0, value })
      assert.equal(offset, busyAt.length)
      busyAt.push(clock.monotonic())
      await broker.cluster.sleep(EVERY_MS - (clock.monotonic() - began))
    }
  }

  await driven(clock, async () => {
    await broker.cluster.start(0)
    const client = broker.cluster.connect()
    const admin = client.admin()
    await admin.createTopic('busy', {
      policy: { partitions: 1, segmentMs: HOUR_MS, retentionMs: RETENTION_MS },
    })
    await admin.createTopic('idle', { policy: { partitions: 1, retentionMs: -1 } })
    const producer = client.producer({ lingerMs: 0 })
    for (let day = 0; day < DAYS; day++) {
      const value = `day ${idle}`
      const { offset } = await producer.send({ topic: 'idle', partition: 0, value })
      assert.equal(offset, idle++)
      // Crash occasionally, so that leaks caused by restarts accumulate too.
      if (day === 2 || day === 4) {
        await broker.restartAfterPowerCut()
      }
      for (let h = 0; h < 24; h++) {
        await hour(producer)
        await sample(24 * day + h + 1, admin)
      }
    }
    await client.close()
    for (const restarted of [false, true]) {
      if (restarted) {
        await broker.restartAfterPowerCut()
      }
      await readsAll(broker, busyAt, idle)
    }
    await broker.cluster.stop(0)
  })

  const { walFilesMax, walFileBytes, journalFileBytes } = broker.settings
  const most = (what: (one: Sample) => number): number => Math.max(...samples.map(what))
  const settled = samples.filter(({ hour }) => hour > 26)
  const least = (what: (one: Sample) => number): number => Math.min(...settled.map(what))
  report(`${busyAt.length} batches, ${broker.disk.operations} disk operations`)
  for (const one of samples) if (one.heap > 0) report(JSON.stringify(one))
  report(
    `most: WAL ${most((s) => s.wal.files)} files ${most((s) => s.wal.bytes)} B, journal ` +
      `${most((s) => s.journal.files)} files ${most((s) => s.journal.bytes)} B, segments ` +
      `${most((s) => s.segments)}, files of topics ${most((s) => s.topics.files)}, staged bytes ${most((s) => s.stagedBytes)}`,
  )
  assert.deepEqual(broker.complaints, [])
  // In use, what a rotation under way adds, and a spare.
  assert.ok(most((s) => s.wal.files) <= walFilesMax + 2)
  assert.ok(most((s) => s.wal.bytes) <= (walFilesMax + 2) * walFileBytes)
  assert.ok(most((s) => s.journal.bytes) <= 5 * journalFileBytes)
  // 24 hourly segments, the open one, and one awaiting the next retention check.
  assert.ok(most((s) => s.segments) <= 24 + 2 + 3 + DAYS + 1)
  assert.ok(most((s) => s.stagedBytes) <= 4096)
  assert.ok(most((s) => s.topics.files) - least((s) => s.topics.files) <= 6 + 2 * DAYS)
  const heaps = settled.filter(({ heap }) => heap > 0).map(({ heap }) => heap)
  // JIT output makes samples vary by a megabyte, so use the median of three.
  const grown = middle(heaps.slice(-3)) - middle(heaps.slice(0, 3))
  assert.ok(grown < 1.5 * 1024 * 1024, `the heap grew by ${grown} bytes in three days`)
  assert.deepEqual(
    broker.disk.paths().filter((path) => /^(damaged|trash\/)|\.(cut|salvage|tmp)$/.test(path)),
    [],
  )
})

/** Reads the whole idle topic and the retained part of the busy one. */
async function readsAll(
  broker: LoneBroker,
  busyAt: readonly number[],
  idle: number,
): Promise<void> {
  await using client = broker.cluster.connect()
  let next = 0
  for await (const record of client.consumer({ topic: 'idle', stopAtEnd: true })) {
    assert.equal(record.offset, next)
    assert.equal(String(record.value), `day ${next++}`)
  }
  assert.equal(next, idle)
  const [first] = await client.admin().listOffsets('busy', 'earliest')
  assert.ok(first !== undefined)
  const kept = busyAt.findIndex((at) => at > broker.cluster.world.clock.monotonic() - RETENTION_MS)
  assert.ok(first.offset > 0 && first.offset <= kept, `${first.offset} of ${kept}`)
  next = first.offset
  for await (const record of client.consumer({ topic: 'busy', stopAtEnd: true })) {
    assert.equal(record.offset, next)
    assert.equal(String(record.value), `${next++}`.padEnd(VALUE_BYTES, '.'))
  }
  assert.equal(next, busyAt.length)
}

function middle(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0
}
