// Migrates from Apache Kafka to EastGuard and back, by the procedure in the manual. What each side
// must hold is computed from what the test wrote.

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { Harness, Program } from './harness.ts'
import { startKafkaServer } from './kafka-server.ts'
import { Manual } from './mirror-manual.ts'
import { entriesOf, type Message, Site } from './mirror-site.ts'

const DAY = 86_400_000
const RECORDS_PER_PARTITION = 200
/** Removed from the start of Kafka's partitions, so that the offsets of the two sides differ. */
const DELETED = 50
const LAG = 30
const BOUND = { 'message.timestamp.before.max.ms': '3600000' }

interface Topic {
  readonly name: string
  readonly partitions: number
  configs: Readonly<Record<string, string>>
  written: Message[]
}

export async function mirror(harness: Harness): Promise<void> {
  const [{ address }, { cluster, native }] = await Promise.all([
    startKafkaServer(harness, { 'transaction.state.log.num.partitions': 1 }),
    harness.startCluster({ config: { kafka_auto_create_topics: false } }),
  ])
  const kafka = new Site(harness, address)
  const eastguard = new Site(harness, harness.brokers)
  const orders: Topic = {
    name: 'orders',
    partitions: 4,
    // The first equals the default.
    configs: { 'retention.ms': String(7 * DAY), 'retention.bytes': '9000000000', 'flush.ms': '1' },
    written: [],
  }
  const accounts: Topic = {
    name: 'accounts',
    partitions: 3,
    // The lag keeps both sides from compacting during the test.
    configs: {
      'cleanup.policy': 'compact',
      'compression.type': 'lz4',
      'min.compaction.lag.ms': String(9 * DAY),
    },
    written: [],
  }
  const migration = new Migration(harness, [orders, accounts])
  const manual = new Manual(harness, {
    KAFKA: address,
    EASTGUARD: harness.brokers,
    TOPICS: 'orders|accounts',
  })

  await migration.createHistory(kafka, orders)
  const forward = manual.start('copy')
  await migration.untilCopied(eastguard)
  const { policy } = await native.admin().describeTopic(accounts.name)
  assert.deepEqual(
    [policy.partitions, policy.replicationFactor, policy.cleanupPolicy],
    [3, 3, 'compact'],
  )

  console.log('changing configs, and writing while the brokers restart')
  orders.configs = { 'retention.ms': String(30 * DAY), 'segment.ms': String(DAY) }
  await kafka.replaceConfigs(orders.name, { ...orders.configs, ...BOUND })
  for (const broker of cluster.brokers)
    await Promise.all([migration.write(kafka), broker.restart()])
  await migration.cutOver(kafka, eastguard, forward, () => manual.run('check copy'))
  await migration.compare(eastguard)
  await eastguard.replaceConfigs(orders.name, { ...orders.configs, ...BOUND })
  await manual.run('mark cut-over')

  // These records are written before the second mirror runs.
  await migration.write(eastguard)
  const backward = manual.start('copy back')
  accounts.configs = { ...accounts.configs, 'delete.retention.ms': String(DAY) }
  await eastguard.replaceConfigs(accounts.name, accounts.configs)
  orders.configs = { ...orders.configs, ...BOUND }
  await migration.untilCopied(kafka)
  await migration.write(eastguard)
  await migration.cutOver(eastguard, kafka, backward, () => manual.run('check copy back'))
  await migration.compare(kafka)
  await migration.compare(eastguard)
  manual.compareOutput()
  // The manual names the topics that the mirrors leave behind.
  const expected = /^(orders|accounts|__.*|mm2-.*|.*\.checkpoints\.internal|heartbeats)$/
  for (const site of [kafka, eastguard])
    for (const name of await site.admin.listTopics()) assert.match(name, expected)
}

class Migration {
  private readonly harness: Harness
  private readonly topics: readonly Topic[]
  private nextId = 0

  constructor(harness: Harness, topics: readonly Topic[]) {
    this.harness = harness
    this.topics = topics
  }

  /** `orders` gets deleted records, an aborted transaction and a bound that its records break. */
  async createHistory(kafka: Site, orders: Topic): Promise<void> {
    await kafka.admin.createTopics({
      waitForLeaders: false,
      topics: this.topics.map(({ name, partitions, configs }) => ({
        topic: name,
        numPartitions: partitions,
        configEntries: entriesOf(configs),
      })),
    })
    await kafka.write(orders.name, this.messages(orders, DELETED, DAY))
    const partitions = await kafka.admin.fetchTopicOffsets(orders.name)
    await kafka.admin.deleteTopicRecords({ topic: orders.name, partitions })
    await kafka.write(orders.name, this.messages(orders, 5, DAY), true)
    await this.write(kafka, DAY)
    await kafka.replaceConfigs(orders.name, { ...orders.configs, ...BOUND })
    await this.consume(kafka)
  }

  async write(site: Site, ageMs: number = 0): Promise<void> {
    for (const topic of this.topics) {
      const messages = this.messages(topic, RECORDS_PER_PARTITION, ageMs)
      await site.write(topic.name, messages)
      topic.written = [...topic.written, ...messages].sort((a, b) => a.partition - b.partition)
    }
  }

  async untilCopied(target: Site): Promise<void> {
    for (const { name, written } of this.topics) {
      await this.harness.until(
        `${name} is copied`,
        async () =>
          (await target.admin.listTopics()).includes(name) &&
          (await target.read(name)).length >= written.length,
      )
    }
  }

  /** The manual's steps from stopping the consumers to stopping the mirror. */
  async cutOver(
    source: Site,
    target: Site,
    running: Program,
    check: () => Promise<string>,
  ): Promise<void> {
    await this.consume(source)
    const partitions = this.topics.reduce((sum, topic) => sum + topic.partitions, 0)
    const copied = new RegExp(`^all +${partitions} partitions are copied$`)
    await this.harness.until('the check finds everything copied', async () =>
      copied.test(await check()),
    )
    for (const { name, configs, written } of this.topics) {
      assert.equal((await target.read(name)).length, written.length)
      await this.harness.until(
        `billing is at the end of ${name}`,
        async () => (await target.unread('billing', name))?.length === 0,
      )
      await this.harness.until(`${name} has its configs`, async () =>
        isDeepStrictEqual(await target.configs(name), configs),
      )
    }
    await this.harness.stop(running, 'SIGTERM')
    assert.doesNotMatch(running.stderr, /Could not create|Unable to (create|sync)/)
    for (const { name } of this.topics) {
      const [before, after] = [
        await source.unread('audit', name),
        await target.unread('audit', name),
      ]
      assert.ok(before !== undefined && after !== undefined, 'audit has positions on both sides')
      assert.deepEqual(
        before.filter((id) => !after.includes(id)),
        [],
        'audit skips no record',
      )
      console.log(`audit reads ${after.length - before.length} records of ${name} again`)
    }
  }

  async compare(site: Site): Promise<void> {
    for (const { name, partitions, configs, written } of this.topics) {
      assert.deepEqual(
        (await site.read(name)).map(({ message }) => message),
        written,
      )
      assert.deepEqual(await site.configs(name), configs)
      assert.equal((await site.admin.fetchTopicOffsets(name)).length, partitions)
    }
  }

  /** The group `billing` reads everything, and `audit` stays behind. */
  private async consume(site: Site): Promise<void> {
    for (const { name } of this.topics) {
      await site.commit('billing', name, 0)
      await site.commit('audit', name, LAG)
    }
  }

  private messages({ partitions }: Topic, perPartition: number, ageMs: number): Message[] {
    return Array.from({ length: partitions * perPartition }, (_, i) => {
      const id = this.nextId++
      return {
        partition: i % partitions,
        timestamp: String(Date.now() - ageMs - i),
        key: `key-${i % (10 * partitions)}`,
        value: id % 17 === 0 ? null : `value-${id}`,
        headers: { id: String(id) },
      }
    })
  }
}
