import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import {
  ACKS_ALL,
  type AppendResult,
  append,
  requestContext,
  startFetch,
} from '../../../../src/broker/api.ts'
import { TopicRuntimes } from '../../../../src/broker/range/topic-runtimes.ts'
import { batchOf, forwarding, valuesOf, withOutsider } from './support.ts'

const numbers = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)
const outcomes = (results: AppendResult[]): unknown[] =>
  results.map((one) => (one instanceof EastGuardError ? one.code : one.baseOffset))

test('the routing mode of a request selects a redirect, a remote read or forwarding [long]', () =>
  withOutsider({ replicationFactor: 1 }, async ({ outsider, leader, topicId, write, read }) => {
    const kafka = { ...requestContext(), routing: 'remote-reads' } as const
    assert.deepEqual(outcomes(await write(outsider, [7], requestContext())), ['NOT_LEADER'])
    assert.deepEqual(outcomes(await write(outsider, [7], kafka)), ['NOT_LEADER'])
    assert.deepEqual(outcomes(await write(outsider, [7])), [0])
    assert.equal((await read(outsider, 0, {}, requestContext())).error?.code, 'NOT_REPLICA')
    assert.deepEqual(valuesOf(await read(outsider, 0, {}, kafka)), [7])
    assert.equal((await read(outsider, 2)).error?.code, 'OFFSET_OUT_OF_RANGE')
    // Assigning a producer id rewrites the checksum, which must not hide damage.
    const batches = [{ topicId, partition: 0, batch: batchOf(8).fill(0x39, -2, -1) }]
    const damaged = await append(outsider.api.records, forwarding(), {
      acks: ACKS_ALL,
      timeoutMs: 1000,
      batches,
    })
    assert.deepEqual(outcomes(damaged), ['CORRUPT_BATCH'])
    leader.machine.kill()
    const [written, fetched] = await Promise.all([write(outsider, [9]), read(outsider, 0)])
    assert.deepEqual([...outcomes(written), fetched.error?.code], ['TIMEOUT', 'TIMEOUT'])
  }))

test('every broker reads the whole history by offset and by time, across segments [long]', () =>
  withOutsider({ replicationFactor: 2, segmentEntries: 4 }, async (rig) => {
    const { world, nodes, topicId, write, read } = rig
    for (const [i, node] of nodes.entries()) {
      const values = numbers(i * 7, i * 7 + 7)
      assert.deepEqual(outcomes(await write(node, values)), values)
      assert.deepEqual(valuesOf(await read(node, i * 7)), values)
    }
    for (const node of nodes) {
      const began = world.clock.monotonic()
      const minBytes = 28 * batchOf(0).length
      assert.deepEqual(
        valuesOf(await read(node, 0, { minBytes, maxWaitMs: 30_000 })),
        numbers(0, 28),
      )
      const maxBytes = 6 * batchOf(0).length + 1
      assert.deepEqual(
        valuesOf(await read(node, 0, { maxBytes, maxWaitMs: 30_000 })),
        numbers(0, 6),
      )
      assert.ok(world.clock.monotonic() - began < 5000, 'the fetches do not wait')
      const reread = await read(node, 0, { maxWaitMs: 500 })
      assert.deepEqual(valuesOf(reread), numbers(0, 28), 'a fetch that waited starts at its offset')
      const queries = (['earliest', 'latest', 2, 21, 99] as const).map((at) => ({
        topicId,
        partition: 0,
        at,
      }))
      const found = await node.api.records.findOffsets(forwarding(), queries)
      assert.deepEqual(
        found.map((one) => ('offset' in one ? one.offset : one)),
        [0, 28, 2, 21, 28],
      )
    }
  }))

test('a read without a local replica does not wait once its partition is full', () =>
  withOutsider({ replicationFactor: 1 }, async ({ world, topicId, leader, outsider, write }) => {
    await write(leader, numbers(0, 9))
    const maxBytes = 3 * batchOf(0).length + 1
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes }]
    const query = { partitions, minBytes: maxBytes, maxBytes: 1e6, maxWaitMs: 30_000 }
    const began = world.clock.monotonic()
    const fetched = await startFetch(outsider.api.records, forwarding(), world.clock, query).result
    assert.deepEqual(fetched.map(valuesOf), [[0, 1, 2]])
    assert.ok(world.clock.monotonic() - began < 100)
  }))

test('a tail read without a local replica wakes on a commit and on deletion [long]', () =>
  withOutsider({ replicationFactor: 2 }, async (rig) => {
    const { world, client, leader, outsider, sleep, write, read } = rig
    const limits = { minBytes: 1, maxWaitMs: 60_000 }
    const waiting = [read(outsider, 0, limits), read(outsider, 0, limits)]
    await sleep(2500)
    await write(leader, [5])
    const committed = world.clock.monotonic()
    assert.deepEqual((await Promise.all(waiting)).map(valuesOf), [[5], [5]])
    assert.ok(world.clock.monotonic() - committed < 100)
    const last = read(outsider, 1, limits)
    await sleep(100)
    await client.admin().deleteTopic('t')
    assert.equal((await last).error?.code, 'UNKNOWN_TOPIC')
  }))

test('a forwarded batch is stored once if the leader fails before its reply arrives', () =>
  withOutsider({ replicationFactor: 3 }, async (rig) => {
    const { world, leader, outsider, sleep, write, read } = rig
    await write(outsider, [0])
    const tail = read(outsider, 1, { minBytes: 1, maxWaitMs: 60_000 })
    await sleep(100)
    world.network.cut(leader.machine.host, outsider.machine.host)
    const written = write(outsider, numbers(1, 20))
    await sleep(300)
    assert.deepEqual(valuesOf(await read(leader, 0)), [0, 1], 'committed but unacknowledged')
    leader.machine.kill()
    assert.deepEqual(outcomes(await written), numbers(1, 20))
    assert.deepEqual(valuesOf(await read(outsider, 0)), numbers(0, 20))
    assert.equal(valuesOf(await tail)[0], 1)
  }))

test('forwarding continues after its producer id expires', () =>
  withOutsider({ replicationFactor: 1, producerIdExpiryMs: 1000 }, async (rig) => {
    await rig.write(rig.outsider, [0])
    await rig.sleep(3000)
    await rig.write(rig.leader, [1])
    assert.deepEqual(outcomes(await rig.write(rig.outsider, [2, 3])), [2, 3])
  }))

const SMALL_SEGMENTS = { segmentEntries: 4, partitions: 2, retentionMs: -1 }

test('deleteRecords trims by offset, time and latest, and frees whole segments [long]', () =>
  withOutsider({ ...SMALL_SEGMENTS, replicationFactor: 2 }, async (rig) => {
    const { client, nodes, outsider, until, write, read } = rig
    const admin = client.admin()
    const trim = async (...args: Parameters<typeof admin.deleteRecords>): Promise<number[]> =>
      (await admin.deleteRecords(...args)).map(({ offset }) => offset)
    await write(outsider, numbers(0, 14))
    await assert.rejects(trim('t', 3), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(trim('t', 0, { partitions: [2] }), { code: 'UNKNOWN_PARTITION' })
    await assert.rejects(trim('t', 5, { partitions: [0, 1] }), { code: 'OFFSET_OUT_OF_RANGE' })
    assert.deepEqual(await trim('t', 3, { partitions: [0] }), [3])
    assert.deepEqual(await trim('t', 1, { partitions: [0] }), [3])
    assert.deepEqual(await trim('t', { timestampMs: 11 }), [11, 0])
    const firstStored = async (): Promise<unknown> =>
      (await admin.describeTopic('t')).ranges[0]?.segments[0]?.firstOffsets[0]
    await until(async () => (await firstStored()) !== 0)
    assert.equal(await firstStored(), 8)
    for (const node of nodes) {
      assert.equal((await read(node, 10)).error?.code, 'OFFSET_OUT_OF_RANGE')
      assert.deepEqual(valuesOf(await read(node, 11)), [11, 12, 13])
    }
    assert.deepEqual(await trim('t', 'latest'), [14, 0])
    assert.deepEqual(outcomes(await write(outsider, [14])), [14])
  }))

test('reads, searches and deletion follow a partition across brokers and a split', () =>
  withOutsider(
    { ...SMALL_SEGMENTS, replicationFactor: 1, leaderRotation: 'round-robin' },
    async (rig) => {
      const { client, nodes, outsider, topicId, sleep, until, write, read } = rig
      const admin = client.admin()
      await write(outsider, numbers(0, 10))
      await admin.splitRange('t', 0)
      assert.deepEqual(outcomes(await write(outsider, numbers(10, 20))), numbers(10, 20))
      const { ranges } = await admin.describeTopic('t')
      const holders = ranges[0]?.segments.map(({ replicas }) => replicas[0])
      assert.ok(new Set(holders).size > 1, 'the history is on several brokers')
      await sleep(500)
      for (const node of nodes) {
        assert.deepEqual(valuesOf(await read(node, 0)), numbers(0, 20))
        const found = await node.api.records.findOffsets(forwarding(), [
          { topicId, partition: 0, at: 19 },
        ])
        assert.deepEqual(found, [{ offset: 19, timestamp: 19 }])
      }
      await admin.deleteRecords('t', 10, { partitions: [0] })
      await until(async () => (await admin.describeTopic('t')).ranges[0]?.range !== 0)
      assert.deepEqual(valuesOf(await read(outsider, 10)), numbers(10, 20))
    },
  ))

test('a broker without a replica creates a runtime only on the first request for the topic', (t) => {
  const { mock } = t.mock.method(TopicRuntimes.prototype, 'add')
  const runtimes = (): number =>
    mock.calls.filter((call) => call.arguments[0].topic.name === 't').length
  return withOutsider({ replicationFactor: 1 }, async ({ outsider, write, read }) => {
    assert.equal(runtimes(), 1)
    await write(outsider, [7])
    assert.deepEqual(valuesOf(await read(outsider, 0)), [7])
    assert.equal(runtimes(), 2)
  })
})
