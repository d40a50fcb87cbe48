// Recovery, persistence and deletion on a single broker.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestContext } from '../../../src/broker/api.ts'
import { RangeState } from '../../../src/core/producers/range-state.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { DiskFile } from '../../../src/ports/disk.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import { RECORDS_AT } from '../../../src/storage/wal/header.ts'
import { makeTopic, plainBatch, produce, readAll } from '../../support/broker/batches.ts'
import { stageLargeState, startOn, TINY_FILES } from '../../support/broker/lone-broker.ts'
import { simulate } from '../../support/simulate.ts'
import { LISTENER } from '../../support/storage/segments.ts'
import { deferred } from '../../support/time.ts'

const BATCH: Uint8Array = plainBatch(600, 1, 0, 1)

test('damage found in the write-ahead log is still reported after each later restart', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const first = await startOn(cluster, sim)
    const topic = await makeTopic(first, 't', { partitions: 1 })
    for (let i = 0; i < 3; i++) await produce(first, topic, 0, BATCH.slice())
    await cluster.sleep(25)
    const value = Buffer.from(BATCH.subarray(61, 100))
    const path = sim
      .paths()
      .find((each) => each.startsWith('wal/') && Buffer.from(sim.bytesOf(each)).includes(value))
    assert.ok(path !== undefined)
    sim.flipBit(path, Buffer.from(sim.bytesOf(path)).indexOf(value), 0)
    cluster.machine().kill({ keepUnsynced: true })
    for (let start = 0; start < 4; start++) {
      const again = await startOn(cluster, sim)
      const read = await readAll(again, topic, 0)
      assert.equal(read.error?.code, 'DAMAGED', `start ${start}`)
      assert.deepEqual(read.batches, [])
      await assert.rejects(produce(again, topic, 0, BATCH.slice()), { code: 'DAMAGED' })
      // By turns ended in good order and killed.
      if (start % 2 === 0) await again.stop()
      cluster.machine().kill({ keepUnsynced: start !== 3 })
    }
    const names = await sim.mount().list(`topics/t-${topic}/range-0`)
    assert.ok(
      names.some(({ name }) => name.endsWith('.salvage')),
      'what stood behind the gap is kept',
    )
  }))

test('an unreadable list of damaged segments fails startup with a hint to run repair', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const first = await startOn(cluster, sim)
    const topic = await makeTopic(first, 't', { partitions: 1 })
    await produce(first, topic, 0, BATCH.slice())
    await first.stop()
    const disk = sim.mount()
    const list = await disk.open('damaged', { mode: 'create' })
    await list.write([new Uint8Array(20)], 0)
    const refused = {
      code: 'DAMAGED',
      message: /list of damaged segments/,
      hint: /eastguard repair/,
    }
    await assert.rejects(startOn(cluster, sim), refused)
  }))

test('a truncated or zeroed metadata journal fails startup, and no topic data is removed', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const first = await startOn(cluster, sim)
    const topic = await makeTopic(first, 't', { partitions: 1 })
    await produce(first, topic, 0, BATCH.slice())
    await makeTopic(first, 'later', { partitions: 1 })
    await first.stop()
    const before = sim.paths().filter((path) => path.startsWith('topics/'))
    assert.ok(before.some((path) => path.endsWith('.log')))
    const whole = sim.snapshot()
    const cut = (length: number) => (file: DiskFile) => file.truncate(length)
    const zeros = async (file: DiskFile): Promise<void> => {
      await file.write([new Uint8Array((await file.size()) - RECORDS_AT)], RECORDS_AT)
    }
    for (const [harm, message] of [
      [cut(5000), /cut off: 5000 of 16384 bytes/],
      [cut(9000), /cut off: 9000 of 16384 bytes/],
      [zeros, /journal\/ is empty, but topics\/ has data for 1/],
    ] as const) {
      sim.restore(whole)
      const disk = sim.mount()
      for (const { name } of await disk.list('journal')) {
        const file = await disk.open(`journal/${name}`, { mode: 'write' })
        await harm(file)
        await file.sync()
        await file.close()
      }
      for (let start = 0; start < 2; start++) {
        const refused = { code: 'DAMAGED', message }
        await assert.rejects(startOn(cluster, sim), refused, `start ${start}`)
      }
      const after = sim.paths().filter((path) => path.startsWith('topics/'))
      assert.deepEqual(after, before)
    }
  }))

test('below the disk reserve writes are rejected and reads continue; writes resume when space is freed', () =>
  simulate(TINY_FILES, async (cluster) => {
    const reserveBytes = 1 << 20
    const sim = simDisk()
    const running = await startOn(cluster, sim, { settings: { reserveBytes } })
    const topic = await makeTopic(running, 't', { partitions: 1 })
    assert.equal(await produce(running, topic, 0, BATCH.slice()), 0)
    for (let round = 1; round <= 3; round++) {
      running.fill(reserveBytes)
      await cluster.sleep(1000)
      await assert.rejects(produce(running, topic, 0, BATCH.slice()), { code: 'STORAGE_FULL' })
      assert.equal((await readAll(running, topic, 0)).batches.length, round)
      running.setFull(false)
      await cluster.sleep(1000)
      assert.equal(await produce(running, topic, 0, BATCH.slice()), round)
    }
    await running.stop()
  }))

test('with no space for the next WAL file, acknowledged records survive and writes resume once space is freed', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk({ capacityBytes: 400 * 1024 })
    const disk = sim.mount()
    const running = await startOn(cluster, sim, { settings: { walFilesMax: 1 } })
    const topic = await makeTopic(running, 't', { partitions: 1 })
    await produce(running, topic, 0, BATCH.slice())
    await cluster.sleep(1)
    const ballast = await disk.open('ballast', { mode: 'create-new' })
    await ballast.allocate((await disk.space()).freeBytes)
    let acknowledged = 1
    let refused: unknown
    while (refused === undefined) {
      await produce(running, topic, 0, BATCH.slice()).then(
        () => acknowledged++,
        (error: unknown) => {
          refused = error
        },
      )
    }
    assert.equal((refused as { code?: string }).code, 'STORAGE_FULL')
    assert.equal((await readAll(running, topic, 0)).batches.length, acknowledged)
    await ballast.truncate(0)
    for (let i = 0; i < 5; i++) {
      await cluster.sleep(1000)
    }
    assert.equal(await produce(running, topic, 0, BATCH.slice()), acknowledged)
    await running.stop()
    const again = await startOn(cluster, sim)
    assert.equal((await readAll(again, topic, 0)).batches.length, acknowledged + 1)
  }))

test('produces wait for space and continue once segments are flushed', (t) =>
  simulate(TINY_FILES, async (cluster) => {
    const limits = { unflushedBytesMax: 8000, blockBytes: 1000, walFileBytes: 64 * 1024 }
    const running = await startOn(cluster, simDisk(), { settings: limits })
    const topic = await makeTopic(running, 't', { partitions: 1 })
    await cluster.sleep(500)
    const [flushing, flush] = deferred()
    running.disk.before = ({ path }) => (path.endsWith('.log') ? flushing : undefined)
    const capacity = t.mock.method(running.internals.parts.store, 'capacity')
    const all: Promise<number>[] = []
    await cluster.until(
      'the store asks a batch to wait',
      () => {
        all.push(produce(running, topic, 0, BATCH.slice()))
        return capacity.mock.calls.some(({ result }) => result === 'wait')
      },
      400,
    )
    for (let i = 0; i < 2; i++) all.push(produce(running, topic, 0, BATCH.slice()))
    await cluster.sleep(100)
    assert.equal((await readAll(running, topic, 0)).end, all.length - 3)
    flush()
    assert.deepEqual(
      await Promise.all(all),
      all.map((_, i) => i),
    )
    await running.stop()
  }))

test('range states and empty directories of a deleted topic left by a crash are removed at startup', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const first = await startOn(cluster, sim)
    const topic = await makeTopic(first, 'gone', { partitions: 1, segmentEntries: 2 })
    for (let i = 0; i < 3; i++) await produce(first, topic, 0, BATCH.slice())
    await cluster.sleep(1)
    await stageLargeState(first, topic)
    const states = sim
      .paths()
      .filter((path) => path.endsWith('.state'))
      .map((path) => [path, sim.bytesOf(path).slice()] as const)
    assert.equal(states.length, 1)
    await first.internals.api.topics.delete(requestContext(), { topicId: topic })
    await makeTopic(first, 'stays', { partitions: 1 })
    await first.stop()
    // The crash: the range state is back, and so is another topic's empty directory.
    const disk = sim.mount()
    for (const [path, bytes] of states) {
      await disk.makeDir(path.slice(0, path.lastIndexOf('/')))
      const file = await disk.open(path, { mode: 'create-new' })
      await file.write([bytes], 0)
      await file.close()
    }
    await disk.makeDir(`topics/empty-${'ab'.repeat(16)}`)
    const again = await startOn(cluster, sim)
    assert.deepEqual(await sim.mount().list('topics'), [])
    assert.deepEqual(
      Array.from(again.internals.parts.metadata.localTopics().values(), ({ name }) => name),
      ['stays'],
    )
    await again.stop()
  }))

test('a broker with a full disk shuts down even while it is retrying a space allocation', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const running = await startOn(cluster, sim)
    const topic = await makeTopic(running, 't', { partitions: 1 })
    await produce(running, topic, 0, BATCH.slice())
    await cluster.sleep(1)
    sim.capacityBytes = 0
    // It fits in no log file, and there is no space for a larger one.
    const waiting = produce(running, topic, 0, plainBatch(30_000, 1, 0, 2))
    waiting.catch(() => {})
    await cluster.sleep(1000)
    let closed = false
    void running.stop().then(() => {
      closed = true
    })
    for (let i = 0; i < 20 && !closed; i++) await cluster.sleep(1)
    assert.ok(closed)
    sim.capacityBytes = Number.POSITIVE_INFINITY
    const again = await startOn(cluster, sim)
    assert.equal((await readAll(again, topic, 0)).end, 1)
    await again.stop()
  }))

const TOKEN = 'ab'

/** Writes fences for unknown segments until the disk is full. */
async function fillLog(cluster: Cluster, topicId: TopicId): Promise<void> {
  const { store } = cluster.machine().internals.parts
  for (let segment = 1, fenced = true; fenced; segment++) {
    fenced = false
    const fence = store.create({ topicId, range: 9, segment }, LISTENER).fence()
    fence.then(
      () => {
        fenced = true
      },
      () => {},
    )
    await cluster.sleep(1)
  }
}

test('shutdown does not wait for a seal that does not fit in the WAL, and acknowledged records survive', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const first = await startOn(cluster, sim)
    const topicId = await makeTopic(first, 't', { partitions: 1 })
    await produce(first, topicId, 0, plainBatch(600, 1, 0, 1))
    const state = new RangeState(0, [1], 3_600_000)
    await first.internals.parts.store.stageState(
      { topicId, range: 0, segment: 2 },
      TOKEN,
      state.encode(),
    )
    sim.capacityBytes = sim.usedBytes()
    await fillLog(cluster, topicId)
    const replicas = [first.internals.options.nodeId]
    const rolled = await first.internals.parts.metadata.propose({
      kind: 'RollSegment',
      topicId,
      range: 0,
      segment: 1,
      attempt: 0,
      endEntry: 1,
      tailFrom: 1,
      nextOffsets: [1],
      placement: { replicas, token: TOKEN, stateDigest: state.digest() },
      timeMs: 0,
    })
    assert.ok(rolled.ok)

    let closed = false
    const closing = first.stop().then(() => {
      closed = true
    })
    for (let i = 0; i < 100 && !closed; i++) await cluster.sleep(1)
    assert.ok(closed)
    await closing
    assert.ok(
      cluster.logs.some(({ message: line }) =>
        /unacknowledged log records were dropped at shutdown/.test(line),
      ),
    )

    cluster.machine().kill({ keepUnsynced: false })
    sim.capacityBytes = Number.POSITIVE_INFINITY
    const again = await startOn(cluster, sim)
    const { batches, error } = await readAll(again, topicId, 0)
    assert.deepEqual([batches.length, error], [1, undefined])
    await again.stop()
  }))
