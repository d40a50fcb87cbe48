import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { concatBytes, EMPTY, toHex } from '../../../../src/base/bytes.ts'
import { type SequencedBatch, SequenceGaps } from '../../../../src/listeners/kafka/sequence-gaps.ts'
import { batchesIn } from '../../../../src/model/batch/decode.ts'
import { batchCrcMatches } from '../../../../src/model/batch/header.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { gzipBatch } from '../../../support/batches.ts'
import {
  batchAt,
  first,
  locate,
  poll,
  produceRequest,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { transactionalBatch } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertError, endOfEpoch, listOffset } from './support.ts'

test('pipelined batches keep their order across acks levels and compression', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    leader.socket.write([requestFrame(PRODUCE, 7, produceRequest(batchAt([1]), 0))])
    const results = await Promise.all([
      send(leader, gzipBatch()),
      send(leader, batchAt([2]), 1),
      send(leader, batchAt([3])),
    ])
    assert.deepEqual(
      results.map((result) => result.baseOffset),
      [1, 3, 4],
    )
    const stored = first(batchesIn((await poll(leader, 2)).records ?? EMPTY))
    assert.equal(toHex(stored.subarray(16)), toHex(gzipBatch().subarray(16)))
  }))

test('invalid writes get their Kafka error and store nothing', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, node, other, epoch } = await withTopic(cluster, { maxMessageBytes: 1024 })
    for (const [batch, code] of [
      [batchAt([1]).fill(9, 68, 69), KAFKA_ERROR.CORRUPT_MESSAGE],
      [EMPTY, KAFKA_ERROR.INVALID_RECORD],
      [concatBytes([batchAt([1]), batchAt([2])]), KAFKA_ERROR.INVALID_RECORD],
      [gzipBatch((records) => records), KAFKA_ERROR.INVALID_RECORD],
      [gzipBatch((records) => gzipSync(records.subarray(1))), KAFKA_ERROR.INVALID_RECORD],
      [batchAt(Array<number>(200).fill(1)), KAFKA_ERROR.MESSAGE_TOO_LARGE],
    ] as const)
      assert.equal((await send(leader, batch)).errorCode, code)
    assertError(await send(leader, batchAt([1]), 2), 'INVALID_REQUIRED_ACKS')
    const transactional = transactionalBatch(
      { transactionalId: '', producerId: 7, producerEpoch: 0 },
      0,
    )
    assertError(await send(leader, transactional), 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')

    const follower = await (await connectKafka(cluster, other)).identifyAs('apache-kafka-java')
    const moved = await send(follower, batchAt([1], 0))
    assertError(moved, 'NOT_LEADER_OR_FOLLOWER')
    assert.deepEqual(moved.currentLeader, { leaderId: node.nodeId, leaderEpoch: epoch })
    assert.equal(
      await follower.exchange(requestFrame(PRODUCE, 7, produceRequest(batchAt([1]), 0))),
      undefined,
    )
    assert.equal((await poll(leader, 0)).highWatermark, 0)
  }))

test('an unknown producer may start at any sequence, also across segment rolls', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { segmentEntries: 1 })
    const outcomes = []
    for (const sequence of [40, 41, 40, 39, 43, 42]) {
      const result = await send((await locate(cluster)).leader, batchAt([1], sequence))
      outcomes.push(result.errorCode === 0 ? result.baseOffset : `error ${result.errorCode}`)
      await cluster.sleep(1000)
    }
    assert.deepEqual(outcomes, [0, 1, 0, 'error 45', 'error 45', 2])
  }))

test('a batch cannot overtake a first batch that failed with a retriable error', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const clients = await Promise.all(
      cluster.brokers.map(({ kafka }) => connectKafka(cluster, kafka)),
    )
    for (const client of clients) {
      assertError(await send(client, batchAt([5], 5)), 'UNKNOWN_TOPIC_OR_PARTITION')
    }
    const { node } = await withTopic(cluster)
    const leader = first(clients.filter(({ socket }) => socket.remote.host === node.host))
    assertError(await send(leader, batchAt([6], 6)), 'NOT_LEADER_OR_FOLLOWER')
    await Promise.all([send(leader, batchAt([5], 5)), send(leader, batchAt([6], 6))])
    assert.deepEqual(timestampsIn(await poll(leader, 0)), [5, 6])
  }))

test('a producer sequence gap is tracked across the wrap-around, and expires without a retry', () => {
  const gaps = new SequenceGaps()
  const at = (sequence: number): SequencedBatch => ({
    topic: 't',
    partition: 0,
    batch: batchAt([1], sequence),
  })
  gaps.onRetriableError(at(2 ** 31 - 1), 0)
  gaps.onRetriableError(at(0), 20_000)
  assert.equal(gaps.isAfterGap(at(0), 20_000), true)
  assert.equal(gaps.isAfterGap(at(2 ** 31 - 1), 20_000), false)
  assert.equal(gaps.isAfterGap(at(1), 30_000), false)
})

test('a fetch waits for records, and a rack-aware client is sent to the follower in its rack', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, other, epoch } = await withTopic(cluster)
    const { clock } = cluster.world
    const began = clock.monotonic()
    assert.deepEqual(timestampsIn(await poll(leader, 0, { maxWaitMs: 2000 })), [])
    assert.ok(clock.monotonic() - began >= 2000)
    const inRack = { rackId: other.rack ?? '', maxWaitMs: 60_000 }
    assert.equal((await poll(leader, 0, inRack)).preferredReadReplica, other.nodeId)
    const waiting = poll(await connectKafka(cluster, other), 0, inRack)
    await cluster.sleep(1000)
    await send(leader, batchAt([1, 2]))
    assert.deepEqual(timestampsIn(await waiting), [1, 2])
    assert.ok(clock.monotonic() - began < 10_000)
    assertError(await poll(leader, 3), 'OFFSET_OUT_OF_RANGE')
    assertError(await poll(leader, 0, { currentLeaderEpoch: epoch + 1 }), 'UNKNOWN_LEADER_EPOCH')
  }))

test('a fetch with a tiny limit returns one whole batch, from each partition in turn', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    await cluster.client
      .producer()
      .sendBatch([0, 1].map((partition) => ({ topic: 't', partition, value: 'v' })))
    const topics = [{ topic: 't', partitions: [{ partition: 0 }, { partition: 1 }] }]
    for (const expected of [
      [1, 0],
      [0, 1],
    ]) {
      const { responses } = await leader.call(FETCH, { maxBytes: 1, topics }, 4)
      assert.deepEqual(
        first(responses).partitions.map((each) => timestampsIn(each).length),
        expected,
      )
    }
  }))

test('history, timestamps and epochs survive a split, a merge and a change of broker [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const admin = cluster.admin
    const { node: origin } = await withTopic(cluster, {
      replicationFactor: 1,
      segmentEntries: 1,
      leaderRotation: 'round-robin',
    })
    const written: { epoch: number; timestamps: number[] }[] = []
    const write = async (...timestamps: number[]): Promise<void> => {
      await cluster.sleep(1000)
      const { leader, epoch } = await locate(cluster)
      assert.equal((await send(leader, batchAt(timestamps))).errorCode, 0)
      written.push({ epoch, timestamps })
      await cluster.sleep(1000)
    }
    await write(100, 200)
    const [left, right] = await admin.splitRange(
      't',
      first((await admin.describeTopic('t')).ranges).range,
    )
    await write(300, 900)
    await admin.mergeRanges('t', left.range, right.range)
    do await write(400, 500)
    while ((await locate(cluster)).node.nodeId === origin.nodeId)

    const { leader, epoch: current } = await locate(cluster)
    const endOf = async (epoch: number): Promise<number[]> => {
      const end = await endOfEpoch(leader, epoch)
      return [end.leaderEpoch, end.endOffset]
    }
    for (const [index, { epoch, timestamps }] of written.entries()) {
      assert.deepEqual(timestampsIn(await poll(leader, 2 * index)), timestamps)
      assert.deepEqual(await endOf(epoch), [epoch, 2 * index + 2])
      assert.equal((await poll(leader, 0, { currentLeaderEpoch: epoch })).errorCode, 0)
    }
    assert.deepEqual(await endOf(current), [current, 2 * written.length])
    for (const [timestamp, ...expected] of [
      [-2, 0, -1, written[0]?.epoch],
      [-1, 2 * written.length, -1, current],
      [-3, 3, 900, written[1]?.epoch],
      [150, 1, 200, written[0]?.epoch],
      [901, -1, -1, -1],
    ]) {
      const found = await listOffset(leader, timestamp ?? assert.fail())
      assert.deepEqual([found.offset, found.timestamp, found.leaderEpoch], expected)
    }
  }))

test('log-append time replaces the timestamps and keeps the checksum valid', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { timestampType: 'log_append' })
    const before = cluster.world.clock.wall()
    const { logAppendTimeMs } = await send(leader, batchAt([1, 2]))
    assert.ok(logAppendTimeMs >= before)
    const fetched = await poll(leader, 0)
    assert.deepEqual(timestampsIn(fetched), [logAppendTimeMs, logAppendTimeMs])
    assert.ok(batchCrcMatches(fetched.records ?? EMPTY))
  }))
