// Makes a broker write metadata snapshots, by filling its journal with a few large commands.

import { Kafka, logLevel } from 'kafkajs'
import { pathsIn } from './fixtures.ts'

const SHARDS = 2
const FILLER = [{ name: 'message.format.version', value: 'x'.repeat(32_000) }]

export function kafkaAt(port: number): Kafka {
  return new Kafka({
    brokers: [`127.0.0.1:${port}`],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
  })
}

/** Resolves when each shard has its first snapshot. */
export async function forceSnapshots(kafka: Kafka, dataDir: string): Promise<void> {
  const admin = kafka.admin()
  await admin.connect()
  const names = Array.from({ length: 16 }, (_, i) => `filler-${i}`)
  const topics = names.map((topic) => ({ topic, numPartitions: 1, configEntries: FILLER }))
  while (pathsIn(dataDir).filter((path) => path.endsWith('.snapshot')).length < SHARDS) {
    await admin.createTopics({ topics, waitForLeaders: false })
    await admin.deleteTopics({ topics: names })
  }
  await admin.disconnect()
}
