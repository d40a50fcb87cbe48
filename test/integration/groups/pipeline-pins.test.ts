// A pipeline's count of output partitions, through resets and the expiry of its group.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { resetOffsets } from '../../../src/wire/native/groups.ts'
import {
  addUser,
  connectionOf,
  groupGrant,
  login,
  REQUIRED,
  topicGrant,
} from '../../support/access.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { simulate } from '../../support/simulate.ts'
import { withListeners } from '../object-storage/read-support.ts'
import { assertOnce, pipeline } from './pipelines.ts'
import { createFilled, ONE_BROKER, values, writeEach } from './support.ts'

const RETENTION_MS = 16_000
const REFUSED = { code: 'INVALID_ARGUMENT', message: /would drop this replay/ }
const SHORT_RETENTION = { settings: { offsetsRetentionMs: RETENTION_MS } }

/** Runs the pipeline to its end, and then adds output partitions. */
async function runAndGrow(c: Cluster): Promise<void> {
  await createFilled(c, 't', 2, 30)
  await createFilled(c, 'out', 2)
  await pipeline(c.client, true).run()
  await c.admin.addPartitions('out', 5)
}

/** Leaves the group as a crash before its first periodic commit does. */
async function rewind(c: Cluster): Promise<void> {
  const { topicId } = await c.admin.describeTopic('t')
  const { partitions } = await c.admin.describeGroup('g')
  const offsets = partitions.map(({ partition, metadata }) => ({
    topicId,
    partition,
    offset: 0,
    metadata,
  }))
  await c.admin.deleteGroup('g')
  await connectionOf(c).request(resetOffsets, { group: 'g', kind: 'native', offsets }, 5000)
}

test('a pipeline that reads its input again repeats nothing after output partitions were added', () =>
  simulate(ONE_BROKER, async (c) => {
    await runAndGrow(c)
    let transformed = 0
    for (const round of [1, 2]) {
      await rewind(c)
      await pipeline(c.client, true, () => transformed++).run()
      assert.equal(transformed, 60 * round)
      await assertOnce(c, 2, 30)
    }
  }))

test('resets over records without outputs keep the count', () =>
  simulate(ONE_BROKER, async (c) => {
    await runAndGrow(c)
    await writeEach(c, 't', 2, 30)
    for (const offset of [45, 30]) await c.admin.resetOffsets('g', { offset })
    await pipeline(c.client, true).run()
    await assertOnce(c, 2, 60)
    assert.equal(await usedPartitions(c), 2)
  }))

test("a pipeline's group expires only after its output topic is deleted", () =>
  simulate(ONE_BROKER, SHORT_RETENTION, async (c) => {
    await runAndGrow(c)
    await c.sleep(2 * RETENTION_MS)
    await pipeline(c.client, true).run()
    await assertOnce(c, 2, 30)
    await writeEach(c, 't', 2, 1)
    await c.admin.deleteRecords('t', 'latest')
    await c.sleep(2 * RETENTION_MS)
    await c.admin.describeGroup('g')
    await c.admin.deleteTopic('out')
    await c.sleep(2 * RETENTION_MS)
    await assert.rejects(c.admin.describeGroup('g'), { code: 'UNKNOWN_GROUP' })
  }))

test("a pipeline's group does not expire after a reset has erased its count", () =>
  simulate(ONE_BROKER, SHORT_RETENTION, async (c) => {
    await runAndGrow(c)
    await c.admin.resetOffsets('g', 'latest')
    await c.sleep(2 * RETENTION_MS)
    await pipeline(c.client, true).run()
    await assertOnce(c, 2, 30)
  }))

test('a pipeline uses added output partitions once it has caught up and is reset to latest', () =>
  simulate({ brokers: 5 }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 5, ranges: 5, replicationFactor: 1 } })
    await createFilled(c, 'out', 2)
    // One input partition stays empty, and the others end with a transaction's marker.
    const write = () =>
      c.client
        .producer({ transactionalId: 'input' })
        .transaction((tx) =>
          tx.sendBatch(numbers(80).map((i) => ({ topic: 't', partition: i % 4, value: 'v' }))),
        )
    await write()
    await pipeline(c.client, true).run()
    const before = (await readText(c.client, 'out')).length
    await c.admin.addPartitions('out', 5)
    await c.admin.resetOffsets('g', 'latest')
    await write()
    await pipeline(c.client, true).run()
    const outputs = await readText(c.client, 'out')
    assert.ok(outputs.length > before)
    assert.equal(new Set(outputs.map((each) => each.value)).size, outputs.length)
    assert.equal(new Set(outputs.map((each) => each.partition)).size, 5)
  }))

async function usedPartitions(c: Cluster): Promise<number> {
  return new Set((await readText(c.client, 'out')).map(({ partition }) => partition)).size
}

test("a Kafka client's reset keeps the count, and cannot replay stored outputs", () =>
  simulate(withListeners(1), async (c) => {
    await runAndGrow(c)
    await writeEach(c, 't', 2, 30)
    const kafka = await connectKafka(c)
    const reset = async (committedOffset: number): Promise<number | undefined> => {
      const partitions = [0, 1].map((partitionIndex) => ({ partitionIndex, committedOffset }))
      const request = { groupId: 'g', topics: [{ name: 't', partitions }] }
      return (await kafka.call(OFFSET_COMMIT, request)).topics[0]?.partitions[0]?.errorCode
    }
    assert.deepEqual(
      [await reset(0), await reset(45), await reset(30)],
      [KAFKA_ERROR.INVALID_REQUEST, 0, 0],
    )
    await pipeline(c.client, true).run()
    await assertOnce(c, 2, 60)
    assert.equal(await usedPartitions(c), 2)
  }))

test('resets keep and erase the count through splits and the crash of any of five brokers [long]', async () => {
  for (const broker of numbers(5)) {
    const setup = withListeners(5, { defaultReplicationFactor: 3 }, REQUIRED)
    await simulate({ ...setup, client: {}, warmUpMs: 20_000 }, async (c) => {
      const input = [topicGrant('consume', 't'), groupGrant('consume', 'g')]
      await addUser(c, 'worker', ...input, topicGrant('produce', 'out'))
      await addUser(c, 'operator', ...input)
      const worker = c.connect({ credentials: login('worker') })
      const operator = c.connect({ credentials: login('operator') }).admin()
      await runAndGrow(c)
      for (const topic of ['t', 'out']) await c.admin.splitRange(topic, 0)
      c.kill(broker)
      await c.sleep(15_000)
      await assert.rejects(operator.resetOffsets('g', 'earliest'), REFUSED)
      await pipeline(worker, true).run()
      await assertOnce(c, 2, 30)
      assert.equal(await usedPartitions(c), 2)
      await operator.resetOffsets('g', 'latest')
      await c.start(broker)
      await writeEach(c, 't', 2, 30)
      await pipeline(worker, true).run()
      await assertOnce(c, 2, 60)
      assert.equal(await usedPartitions(c), 5)
    })
  }
})

test('a reset that may erase the count fails while an input partition is unavailable', () =>
  simulate({ warmUpMs: 20_000, settings: { defaultReplicationFactor: 3 } }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
    await writeEach(c, 't', 1, 30)
    await createFilled(c, 'out', 2)
    await pipeline(c.client, true).run()
    await c.admin.addPartitions('out', 5)
    const { topicId, ranges } = await c.admin.describeTopic('t')
    const leader = c.indexOf(ranges[0]?.segments.at(-1)?.replicas[0])
    c.kill(leader)
    await c.sleep(15_000)
    // The SDK would look up the end first, and fail there.
    const offsets = [{ topicId, partition: 0, offset: 30, metadata: '' }]
    const request = { group: 'g', kind: 'native', offsets } as const
    for (const broker of numbers(3).filter((each) => each !== leader)) {
      await assert.rejects(
        connectionOf(c, undefined, broker).request(resetOffsets, request, 20_000),
        {
          code: 'NOT_READY',
          message: /end of the group's input is unknown/,
        },
      )
    }
    await c.start(leader)
    assert.match((await c.admin.describeGroup('g')).partitions[0]?.metadata ?? '', / 2$/)
  }))

test('a reset to an open transaction is refused for a pipeline that has read past it', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1, 3)
    await createFilled(c, 'out', 2)
    await openTransaction(c.connect(), [{ topic: 't', value: 'open' }])
    await writeEach(c, 't', 1, 26)
    const run = () =>
      c.client
        .pipeline({
          input: { group: 'g', topic: 't', stopAtEnd: true, isolation: 'read-uncommitted' },
          output: { topic: 'out' },
          transform: ({ offset }) => ({ key: `${offset}`, value: 'v' }),
        })
        .run()
    await run()
    await c.admin.addPartitions('out', 5)
    await assert.rejects(c.admin.resetOffsets('g', 'latest'), REFUSED)
    await run()
    assert.equal((await values(c, 'out')).length, 30)
  }))

for (const [cleanup, policy] of [
  ['retention', { retentionMs: 1000 }],
  ['compaction', { cleanupPolicy: 'compact' }],
] as const) {
  test(`neither a reset nor a crash repeats the outputs that ${cleanup} has removed`, () =>
    simulate(withListeners(1), async (c) => {
      await createFilled(c, 't', 1, 40)
      await c.admin.createTopic('out', { policy: { partitions: 2, segmentMs: 1000, ...policy } })
      let transformed = 0
      const run = () =>
        c.client
          .pipeline({
            input: { group: 'g', topic: 't', stopAtEnd: true },
            output: { topic: 'out' },
            transform: ({ offset }) => {
              transformed++
              return { key: `${offset % 10}`, value: `${offset}` }
            },
          })
          .run()
      await run()
      await c.admin.addPartitions('out', 5, { moveKeys: true })
      if (cleanup === 'compaction') await c.admin.compactTopic('out')
      await c.sleep(20_000)
      assert.equal((await values(c, 'out')).length, cleanup === 'compaction' ? 10 : 0)
      await assert.rejects(c.admin.resetOffsets('g', 'earliest'), REFUSED)
      await rewind(c)
      await run()
      assert.equal(transformed, 80)
      const ends = await c.admin.listOffsets('out', 'latest')
      assert.equal(
        ends.reduce((sum, { offset }) => sum + offset, 0),
        40,
      )
    }))
}

test('a marker after the last input record does not keep a pipeline from having caught up', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1, 30)
    await createFilled(c, 'out', 2)
    await pipeline(c.client, true).run()
    const open = await openTransaction(c.connect(), [{ topic: 't', value: 'last' }])
    await assert.rejects(c.admin.resetOffsets('g', 'current'), { code: 'NOT_READY' })
    await c.admin.resetOffsets('g', 'latest')
    const pin = async () => (await c.admin.describeGroup('g')).partitions[0]?.metadata ?? ''
    assert.match(await pin(), / 2$/)
    await open.commit()
    await c.sleep(1000)
    await c.admin.resetOffsets('g', { offset: 31 })
    await c.admin.resetOffsets('g', 'current')
    assert.match(await pin(), / 0$/)
  }))

test('a reset to current leaves the metadata of other groups, and named producers, alone', () =>
  simulate(withListeners(1), async (c) => {
    await createFilled(c, 't', 1, 3)
    const partitions = [{ partitionIndex: 0, committedOffset: 2, committedMetadata: 'mine' }]
    await (await connectKafka(c)).call(OFFSET_COMMIT, {
      groupId: 'k',
      topics: [{ name: 't', partitions }],
    })
    const producer = c.client.producer({ name: 'app' })
    await producer.send({ topic: 't', value: 'v' })
    const { topicId } = await c.admin.describeTopic('t')
    assert.deepEqual(await c.admin.resetOffsets('k', 'current'), [
      {
        topic: 't',
        topicId,
        partition: 0,
        previous: 2,
        offset: 2,
        skipped: 0,
        repeated: 0,
        restarted: 0,
      },
    ])
    await c.admin.resetOffsets('producer:app', 'current')
    assert.equal((await c.admin.describeGroup('k')).partitions[0]?.metadata, 'mine')
    assert.equal((await producer.send({ topic: 't', value: 'v' })).offset, 4)
  }))
