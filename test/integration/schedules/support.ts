// What the tests of scheduled delivery share.

import type { Client } from '../../../src/client/api.ts'
import { headerValue } from '../../../src/client/headers.ts'
import { DELIVERED_HEADER } from '../../../src/model/schedule/headers.ts'
import { scheduleLogName } from '../../../src/model/schedule/log.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { readAll } from '../../support/client/read.ts'

export const topic = 't'
export const LOG: string = scheduleLogName(topic)
export const THREE = {
  warmUpMs: 3000,
  settings: { defaultReplicationFactor: 3, retentionCheckMs: 500 },
}
export const ALONE = { brokers: 1, settings: { metadataShards: 1, retentionCheckMs: 500 } }

export const wall = (c: Cluster): number => c.world.clock.wall()

export interface Delivered {
  readonly value: string
  readonly partition: number
  readonly dueMs: number
  readonly timestamp: number
}

export async function delivered(client: Client, from: string = topic): Promise<Delivered[]> {
  return (await readAll(client, from)).map((record) => ({
    value: String(record.value),
    partition: record.partition,
    dueMs: Number(headerValue(record, DELIVERED_HEADER.dueMs)),
    timestamp: record.timestamp,
  }))
}

export async function values(c: Cluster, from: string = topic): Promise<string[]> {
  return (await delivered(c.client, from)).map(({ value }) => value)
}

/** Resolves when no record is late, and at most `waiting` wait. */
export async function untilDelivered(
  c: Cluster,
  waiting: number = 0,
  of: string = topic,
): Promise<void> {
  await c.until(
    'everything that is due is delivered',
    async () => {
      const summary = await c.admin.describeSchedules(of)
      return summary.waiting <= waiting && summary.lateMs === 0
    },
    120_000,
  )
  // A record that was fired within this millisecond is not late yet.
  await c.sleep(500)
}

/** The machines of a topic's last range, its leader first. */
export async function replicasOf(c: Cluster, name: string): Promise<number[]> {
  const { ranges } = await c.admin.describeTopic(name)
  return (
    ranges
      .at(-1)
      ?.segments.at(-1)
      ?.replicas.map((node) => c.indexOf(node)) ?? []
  )
}

export const numbered = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `v${i}`)

/** Creates a topic with one replica, on another broker than its log. Returns that broker. */
export async function apartFromItsLog(c: Cluster): Promise<{ name: string; broker: number }> {
  for (let i = 0; ; i++) {
    const name = `${topic}${i}`
    await c.admin.createTopic(name, { policy: { partitions: 1, replicationFactor: 1 } })
    await c.client.producer().cancel(name, 'creates the log')
    const [[broker = 0], [log]] = [
      await replicasOf(c, name),
      await replicasOf(c, scheduleLogName(name)),
    ]
    if (broker !== log) return { name, broker }
  }
}
