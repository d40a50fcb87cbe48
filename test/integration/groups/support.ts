// A broker and group consumers in virtual time.

import assert from 'node:assert/strict'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import type { GroupConsumer, GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { BrokerSetup, Cluster } from '../../../src/sim/cluster.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { BROKER_HOST, NO_SEEDS } from '../../../src/sim/settings.ts'
import { hashes } from '../../support/access.ts'
import { readText } from '../../support/groups/records.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'

export interface App {
  readonly process: SimProcess
  readonly consumer: GroupConsumer
  /** `topic:partition:offset` of each delivered record. */
  readonly seen: string[]
  readonly revoked: string[]
  readonly warnings: string[]
  /** Resolves when the loop ends, with its error if it failed. */
  readonly ended: Promise<unknown>
}

export const ONE_BROKER: TestSetup = {
  brokers: 1,
  host: BROKER_HOST,
  diskLatencyMs: 2,
  settings: { membership: NO_SEEDS },
  // Member ids, and so some assignments, depend on the order in which processes start.
  prepare: (c) => void c.ports,
}

/** Runs on one broker that has the topic `t`, with `records` records in each partition. */
export function withTopic(
  { partitions = 1, records = 0 }: { partitions?: number; records?: number },
  body: (c: Cluster) => Promise<void>,
): Promise<void> {
  return simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', partitions, records)
    await body(c)
  })
}

/** Kills the broker if it is running, and starts it again. */
export function crashBroker(c: Cluster, changes?: BrokerSetup): Promise<void> {
  if (c.machine().lastProcess.alive) c.kill(0)
  return c.start(0, changes)
}

export async function createFilled(
  c: Cluster,
  topic: string,
  partitions: number,
  records: number = 0,
): Promise<void> {
  await c.admin.createTopic(topic, { policy: { partitions } })
  await writeEach(c, topic, partitions, records)
}

/** Writes `records` records to each partition. */
export async function writeEach(
  c: Cluster,
  topic: string,
  partitions: number,
  records: number,
): Promise<void> {
  await using producer = c.client.producer()
  await producer.sendBatch(
    Array.from({ length: partitions * records }, (_, i) => ({
      topic,
      partition: i % partitions,
      value: `v${i}`,
    })),
  )
}

/** Writes a batch of two records that no consumer can decompress to partition 0. */
export async function writeUndecodable(c: Cluster, topic: string): Promise<void> {
  const ports = c.clientPorts()
  const compute = { ...ports.compute, compress: async () => new Uint8Array(40) }
  const record = { topic, partition: 0, value: 'v'.repeat(2000) }
  await c
    .connect({}, { ...ports, compute })
    .producer({ codec: 'gzip' })
    .sendBatch([record, record])
}

/** Runs a consumer loop in a process of its own, by default in group 'g' on topic 't'. */
export function startApp(
  c: Cluster,
  options: Partial<GroupConsumerOptions> = {},
  handle?: (record: ConsumerRecord, consumer: GroupConsumer) => unknown,
): App {
  const [seen, revoked, warnings]: [string[], string[], string[]] = [[], [], []]
  const process = c.clientProcess(undefined, ({ level, message }) => {
    if (level === 'warn') warnings.push(message)
  })
  const consumer = c.connect({}, { ...process.ports, hashes }).consumer({
    group: 'g',
    ...((options.pattern ?? options.topics) === undefined && { topic: 't' }),
    onRevoked: (partitions, reason) => void revoked.push(`${reason} ${partitions.length}`),
    ...options,
  })
  const loop = async (): Promise<void> => {
    for await (const record of consumer) {
      seen.push(`${record.topic}:${record.partition}:${record.offset}`)
      await handle?.(record, consumer)
    }
  }
  return {
    process,
    consumer,
    seen,
    revoked,
    warnings,
    ended: loop().catch((error: unknown) => error),
  }
}

export async function values(c: Cluster, topic: string): Promise<string[]> {
  return (await readText(c.client, topic)).map(({ value }) => String(value))
}

/** The records after the group's committed offsets. */
export async function uncommittedOf(c: Cluster): Promise<string[]> {
  const app = startApp(c, { stopAtEnd: true, autoCommit: false })
  assert.equal(await app.ended, undefined)
  return app.seen.sort()
}
