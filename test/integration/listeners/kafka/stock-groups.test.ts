// Stock clients consume in groups on real broker processes while their coordinator is killed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, Consumer, stringDeserializers } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../../src/index.ts'
import { groupPartition } from '../../../../src/model/topic/system-topics.ts'
import { startCluster } from '../../../../src/testing.ts'
import { within } from '../../../support/time.ts'

const topic = 'orders'
const PARTITIONS = 4
const TIMING = { sessionTimeout: 6000, rebalanceTimeout: 30_000, heartbeatInterval: 200 }

type Stop = () => Promise<void>
type Start = (brokers: string[], groupId: string, seen: string[]) => Promise<Stop>

function kafka(brokers: string[]): kafkajs.Kafka {
  return new kafkajs.Kafka({
    brokers,
    logLevel: kafkajs.logLevel.NOTHING,
    // Shorter than the default, to save time.
    retry: { retries: 5, initialRetryTime: 100, maxRetryTime: 300 },
  })
}

const startKafkajs: Start = async (brokers, groupId, seen) => {
  const consumer = kafka(brokers).consumer({
    groupId,
    ...TIMING,
    maxWaitTimeInMs: 200,
    retry: { retries: 1, initialRetryTime: 100 },
  })
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    async eachMessage({ message }) {
      seen.push(String(message.value))
    },
  })
  return () => consumer.disconnect()
}

const startPlatformatic: Start = async (bootstrapBrokers, groupId, seen) => {
  const consumer = new Consumer({
    clientId: 'platformatic',
    bootstrapBrokers,
    groupId,
    ...TIMING,
    maxWaitTime: 200,
    deserializers: stringDeserializers,
  })
  const stream = await consumer.consume({
    topics: [topic],
    mode: 'committed',
    fallbackMode: 'earliest',
    autocommit: true,
  })
  stream.on('data', ({ value }) => seen.push(value))
  return () => stream.close().then(() => consumer.close())
}

/** A group name that has the same coordinator as the others. */
function colocated(prefix: string): string {
  for (let n = 0; ; n++) if (groupPartition(`${prefix}-${n}`) === 0) return `${prefix}-${n}`
}

function valuesAt(offset: number): string[] {
  return Array.from({ length: PARTITIONS }, (_, partition) => `${offset}/${partition}`)
}

class Group {
  readonly name: string
  readonly seen: string[] = []
  private readonly stops: Stop[] = []
  private readonly start: Start

  constructor(prefix: string, start: Start) {
    this.name = colocated(prefix)
    this.start = start
  }

  async addMember(brokers: string[]): Promise<void> {
    this.stops.push(await this.start(brokers, this.name, this.seen))
  }

  async stop(): Promise<void> {
    await Promise.all(this.stops.splice(0).map((stop) => stop()))
  }
}

test('kafkajs and @platformatic/kafka groups share partitions and resume on a new coordinator', {
  timeout: 120_000,
}, async (t) => {
  const cluster = await startCluster({
    kafka: true,
    config: { kafka_initial_rebalance_delay_ms: 0, auto_balance: 'off' },
  })
  const native = new EastGuard({ seeds: cluster.seeds })
  const modernAdmin = new Admin({ clientId: 'admin', bootstrapBrokers: cluster.kafkaBrokers })
  const classicAdmin = kafka(cluster.kafkaBrokers).admin()
  const classic = new Group('kafkajs', startKafkajs)
  const modern = new Group('platformatic', startPlatformatic)
  const names = [classic.name, modern.name]
  const stopConsumers = (): Promise<unknown> => Promise.all([classic.stop(), modern.stop()])
  t.after(() =>
    Promise.allSettled([
      stopConsumers(),
      native.close(),
      modernAdmin.close(),
      classicAdmin.disconnect(),
      cluster.stop(),
    ]),
  )
  const admin = native.admin()
  await admin.createTopic(topic, { policy: { partitions: PARTITIONS } })
  for (const name of names) await admin.resetOffsets(name, 'earliest', { topic })
  const produce = (offset: number): Promise<unknown> =>
    native
      .producer()
      .sendBatch(valuesAt(offset).map((value, partition) => ({ topic, partition, value })))
  /** The group must read and commit the records at this offset, and no older ones. */
  const consumed = async ({ name, seen }: Group, offset: number, owners: number): Promise<void> => {
    await within(120_000, `${name} commits`, async () => {
      const { partitions } = await admin.describeGroup(name)
      return (
        new Set(partitions.flatMap(({ memberId }) => memberId ?? [])).size === owners &&
        partitions.every(({ committed }) => committed === offset + 1)
      )
    })
    assert.deepEqual(new Set(seen.splice(0)), new Set(valuesAt(offset)), name)
  }

  for (const offset of [0, 1]) {
    await Promise.all([classic, modern].map((group) => group.addMember(cluster.kafkaBrokers)))
    await produce(offset)
    for (const group of [classic, modern]) await consumed(group, offset, offset + 1)
  }
  const described = await modernAdmin.describeGroups({ groups: names })
  assert.deepEqual(
    [...described.values()].map(({ members }) => members.size),
    [2, 2],
  )
  assert.deepEqual([...(await modernAdmin.listGroups()).keys()].sort(), names)

  const [found] = await modernAdmin.findCoordinator({ keyType: 0, keys: names })
  const coordinator = cluster.brokers.find(({ ports }) => ports['kafka_port'] === found?.port)
  assert.ok(coordinator)
  // @platformatic/kafka 1.35 looks its coordinator up only once, so it needs a new consumer.
  await modern.stop()
  await coordinator.kill()
  await produce(2)
  await consumed(classic, 2, 2)
  await modern.addMember(cluster.kafkaBrokers)
  await consumed(modern, 2, 1)

  await stopConsumers()
  await classicAdmin.connect()
  for (const groupId of names) {
    await within(
      120_000,
      `${groupId} is empty`,
      async () => (await admin.describeGroup(groupId)).state === 'empty',
    )
    const [offsets] = await classicAdmin.fetchOffsets({ groupId })
    assert.deepEqual(
      offsets?.partitions.map(({ offset }) => offset),
      ['3', '3', '3', '3'],
    )
  }
  const reset = { groupId: classic.name, topic }
  for (const [earliest, offset] of [
    [true, '0'],
    [false, '3'],
  ] as const) {
    await classicAdmin.resetOffsets({ ...reset, earliest })
    const [resolved] = await classicAdmin.fetchOffsets({
      groupId: classic.name,
      resolveOffsets: true,
    })
    assert.deepEqual(
      resolved?.partitions.map((each) => each.offset),
      Array(PARTITIONS).fill(offset),
    )
  }
  await classicAdmin.deleteGroups(names)
  assert.deepEqual(await admin.listGroups(), [])
})
