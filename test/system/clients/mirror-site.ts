// One side of a migration, Kafka or EastGuard, as stock clients see it.

import assert from 'node:assert/strict'
import kafkajs from 'kafkajs'
import type { Harness } from './harness.ts'
import { kcat } from './install.ts'

const { Kafka, ConfigResourceTypes, Partitioners, logLevel } = kafkajs
const TOPIC_SOURCE = 1

/** As `kcat -J` prints it. */
interface PrintedRecord {
  readonly partition: number
  readonly offset: number
  readonly ts: number
  readonly key: string
  readonly payload: string | null
  readonly headers?: readonly string[]
}

export interface Message {
  readonly partition: number
  readonly timestamp: string
  readonly key: string
  readonly value: string | null
  readonly headers: { readonly id: string }
}

export class Site {
  readonly address: string
  readonly admin: kafkajs.Admin
  private readonly harness: Harness
  private readonly client: kafkajs.Kafka

  constructor(harness: Harness, address: string) {
    this.harness = harness
    this.address = address
    this.client = new Kafka({
      brokers: address.split(','),
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
    })
    this.admin = this.client.admin()
    harness.cleanups.push(() => this.admin.disconnect())
  }

  async write(topic: string, messages: readonly Message[], abort: boolean = false): Promise<void> {
    const producer = this.client.producer({
      createPartitioner: Partitioners.DefaultPartitioner,
      idempotent: true,
      ...(abort && { transactionalId: 'aborted' }),
    })
    await producer.connect()
    try {
      const transaction = abort ? await producer.transaction() : undefined
      await (transaction ?? producer).send({ topic, messages: [...messages] })
      await transaction?.abort()
    } finally {
      await producer.disconnect()
    }
  }

  /** The committed records, by partition and then by offset. */
  async read(topic: string): Promise<{ offset: number; message: Message }[]> {
    const command = kcat('-b', this.address, '-t', topic, '-C', '-e', '-q', '-J')
    const lines = (await this.harness.output('kcat', command)).split('\n').filter(Boolean)
    return lines
      .map((line) => JSON.parse(line) as PrintedRecord)
      .sort((a, b) => a.partition - b.partition || a.offset - b.offset)
      .map(({ partition, offset, ts, key, payload: value, headers = [] }) => ({
        offset,
        message: {
          partition,
          timestamp: String(ts),
          key,
          value,
          headers: { id: headers[1] ?? '' },
        },
      }))
  }

  /** The configs that are set on the topic. */
  async configs(name: string): Promise<Record<string, string>> {
    const { resources } = await this.admin.describeConfigs({
      includeSynonyms: false,
      resources: [{ type: ConfigResourceTypes.TOPIC, name }],
    })
    const entries = resources.flatMap(({ configEntries }) => configEntries)
    return Object.fromEntries(
      entries
        .filter(({ configSource }) => Number(configSource) === TOPIC_SOURCE)
        .map(({ configName, configValue }) => [configName, configValue]),
    )
  }

  async replaceConfigs(name: string, configs: Readonly<Record<string, string>>): Promise<void> {
    await this.admin.alterConfigs({
      validateOnly: false,
      resources: [{ type: ConfigResourceTypes.TOPIC, name, configEntries: entriesOf(configs) }],
    })
  }

  /** Commits the position that leaves the given number of offsets unread in each partition. */
  async commit(groupId: string, topic: string, lag: number): Promise<void> {
    const ends = await this.admin.fetchTopicOffsets(topic)
    const partitions = ends.map(({ partition, high }) => ({
      partition,
      offset: String(Number(high) - lag),
    }))
    await this.admin.setOffsets({ groupId, topic, partitions })
  }

  /** The ids of the records that the group would read next, or undefined if it lacks a position. */
  async unread(groupId: string, topic: string): Promise<string[] | undefined> {
    const [committed] = await this.admin.fetchOffsets({ groupId, topics: [topic] })
    assert.ok(committed)
    const positions = new Map(
      committed.partitions.map(({ partition, offset }) => [partition, Number(offset)]),
    )
    if ([...positions.values()].some((offset) => offset < 0)) return undefined
    for (const { partition, high } of await this.admin.fetchTopicOffsets(topic))
      assert.ok(
        Number(positions.get(partition)) <= Number(high),
        `${groupId} is beyond the end of ${topic}`,
      )
    return (await this.read(topic))
      .filter(({ offset, message }) => offset >= (positions.get(message.partition) ?? 0))
      .map(({ message }) => message.headers.id)
  }
}

export function entriesOf(
  configs: Readonly<Record<string, string>>,
): { name: string; value: string }[] {
  return Object.entries(configs).map(([name, value]) => ({ name, value }))
}
