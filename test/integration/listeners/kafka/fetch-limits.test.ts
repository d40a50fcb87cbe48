// When a Fetch with a minimum size returns. test/system/clients/differential compares it with Kafka.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { batchesIn } from '../../../../src/model/batch/decode.ts'
import { MIB, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { limitsWith } from '../../../support/broker/memory.ts'
import { batchOfSize, first, poll } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { kafkaListener, unsecured } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { OBJECT_STORE, TIERED, untilOffloaded } from '../../object-storage/support.ts'
import { assertErrorIn } from './support.ts'

const BATCH = 50_000
const ARRIVAL_MS = 1000
const WAIT_MS = 2000
const SETTINGS = { kafka: kafkaListener(0), metadataShards: 1 }
const ONE_BROKER = unsecured(1, SETTINGS)

/** The sizes are in batches. */
interface Limits {
  readonly min: number
  readonly partitionMax: number
  readonly max?: number
  readonly offsets?: readonly number[]
  readonly isolationLevel?: number
}

async function withTopic(c: Cluster, policy: Partial<TopicPolicy> = {}): Promise<RawClient> {
  await c.admin.createTopic('t', { policy: { partitions: 2, ...policy } })
  await c.sleep(500)
  return await connectKafka(c)
}

async function write(c: Cluster, client: RawClient, index: number, count: number): Promise<void> {
  const partitionData = [{ index, records: [batchOfSize(BATCH, c.world.clock.wall())] }]
  const request = { acks: -1, timeoutMs: 10_000, topicData: [{ name: 't', partitionData }] }
  for (let i = 0; i < count; i++) assertErrorIn(await client.call(PRODUCE, request, 11), 'NONE')
}

/** When the fetch returns, and the number of batches of each partition. */
async function outcome(c: Cluster, limits: Limits, arrive?: () => Promise<unknown>) {
  const { min, partitionMax, max = 1000, offsets = [0], isolationLevel = 0 } = limits
  const partitions = offsets.map((fetchOffset, partition) => {
    return { partition, fetchOffset, partitionMaxBytes: partitionMax * BATCH }
  })
  const sizes = { minBytes: min * BATCH, maxBytes: max * BATCH, maxWaitMs: WAIT_MS }
  const consumer = await connectKafka(c)
  const startMs = c.now
  const arrival = arrive && c.sleep(ARRIVAL_MS).then(arrive)
  const request = { ...sizes, isolationLevel, topics: [{ topic: 't', partitions }] }
  const { responses } = await consumer.call(FETCH, request, 12)
  const ms = c.now - startMs
  await arrival
  const counts = first(responses).partitions.map((each) => batchesIn(each.records ?? EMPTY).length)
  return `${ms < ARRIVAL_MS ? 'at once' : ms < WAIT_MS ? 'on arrival' : 'at the deadline'}: ${counts.join()}`
}

test('a full partition counts towards the minimum with its whole limit', () =>
  simulate(ONE_BROKER, async (c) => {
    const leader = await withTopic(c)
    await write(c, leader, 0, 8)
    await write(c, leader, 1, 8)
    for (const [limits, expected] of [
      [{ min: 2.5, partitionMax: 2.5 }, 'at once: 2'],
      [{ min: 2.25, partitionMax: 2.5 }, 'at once: 2'],
      [{ min: 2.75, partitionMax: 2.5 }, 'at the deadline: 2'],
      [{ min: 2.5, partitionMax: 2.5, offsets: [6] }, 'at the deadline: 2'],
      [{ min: 5, partitionMax: 2.5, offsets: [0, 0] }, 'at once: 2,2'],
      [{ min: 3.5, partitionMax: 2.5, offsets: [0, 7] }, 'at once: 2,1'],
      [{ min: 3.75, partitionMax: 2.5, offsets: [0, 7] }, 'at the deadline: 2,1'],
      [{ min: 9, partitionMax: 9, max: 2.5 }, 'at once: 2'],
      [{ min: 9, partitionMax: 2.5, max: 4.5, offsets: [0, 0] }, 'at once: 2,2'],
      [{ min: 9, partitionMax: 9, max: 0, offsets: [8] }, 'at once: 0'],
      [{ min: 1, partitionMax: 0.5 }, 'at once: 1'],
      [{ min: 9, partitionMax: 9, offsets: [7, 99] }, 'at once: 1,0'],
    ] as const)
      assert.equal(await outcome(c, limits), expected, JSON.stringify(limits))
  }))

test('a waiting fetch returns when new batches fill a partition or complete the minimum', () =>
  simulate(ONE_BROKER, async (c) => {
    const leader = await withTopic(c)
    const to = (partition: number, count: number) => () => write(c, leader, partition, count)
    assert.equal(await outcome(c, { min: 2.5, partitionMax: 2.5 }, to(0, 3)), 'on arrival: 2')
    const both = { min: 3.5, partitionMax: 2.5, offsets: [0, 0] }
    assert.equal(await outcome(c, both, to(0, 5)), 'at the deadline: 2,0')
    assert.equal(await outcome(c, both, to(1, 1)), 'on arrival: 2,1')
  }))

test('with read_committed, only the batches before an open transaction fill a partition', () =>
  simulate(ONE_BROKER, async (c) => {
    const leader = await withTopic(c)
    await write(c, leader, 0, 4)
    const transaction = await RawTransaction.start(allVia(leader, 't', c.sleep), 'id')
    assert.equal(await transaction.produce(12), 'NONE')
    await write(c, leader, 0, 4)
    const limits = { min: 2.5, partitionMax: 2.5, isolationLevel: 1 }
    assert.equal(await outcome(c, limits), 'at once: 2')
    const atEnd = { ...limits, offsets: [2] }
    assert.equal(await outcome(c, atEnd), 'at the deadline: 2')
    assert.equal(await outcome(c, atEnd, () => transaction.end('commit', 5)), 'on arrival: 3')
  }))

test('a partition that is full in a sealed or offloaded segment ends the wait', () =>
  simulate(
    unsecured(1, { ...SETTINGS, objectStore: OBJECT_STORE, retentionCheckMs: 500 }),
    async (c) => {
      const leader = await withTopic(c, { segmentEntries: 4 })
      await write(c, leader, 0, 9)
      const expectNoWait = async (): Promise<void> => {
        for (const offset of [0, 3])
          assert.equal(
            await outcome(c, { min: 9, partitionMax: 2.5, offsets: [offset, 0] }),
            'at once: 2,0',
          )
      }
      await expectNoWait()
      await c.admin.alterTopic('t', { remoteStorage: TIERED.remoteStorage, localRetentionMs: 0 })
      await untilOffloaded(c, 't', 2)
      await expectNoWait()
    },
  ))

test('a consumer can go back at once in a topic that was created after another was deleted', () =>
  simulate(ONE_BROKER, async (c) => {
    await withTopic(c)
    await c.admin.deleteTopic('t')
    const client = await withTopic(c)
    await write(c, client, 0, 1)
    for (let i = 0; i < 2; i++) assert.equal((await poll(client, 0)).records?.length, BATCH)
  }))

test('a fetch does not wait for more than the memory for responses can hold', () =>
  simulate(unsecured(1, { ...SETTINGS, memory: limitsWith({ responses: 2 * MIB }) }), async (c) => {
    const leader = await withTopic(c)
    await write(c, leader, 0, 40)
    c.broker()
      .memory.sharedCharge('responses')
      .set(MIB / 2)
    assert.match(await outcome(c, { min: 50, partitionMax: 50 }), /^at once: [1-9]/)
  }))
