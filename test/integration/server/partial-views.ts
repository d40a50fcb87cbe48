// A secured cluster whose brokers each keep only some of its topics.

import type { AuthOptions } from '../../../src/broker/auth/options.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { REQUIRED } from '../../support/access.ts'

export const BROKERS: readonly number[] = [0, 1, 2, 3, 4]
export const TOPICS: readonly string[] = Array.from({ length: 16 }, (_, i) => `pay-${i}`)
export const RETENTION_MS = 200_000
export const SETTINGS: Settings = {
  metadataShards: 8,
  watchLimits: { watchesMax: 2, expiryMs: 1000, minimumMs: 400 },
  offsetsRetentionMs: RETENTION_MS,
}
/** Longer than it takes for shards to move and for watches to end. */
export const SETTLE_MS = 8000

export async function form(
  c: Cluster,
  policy: Partial<TopicPolicy> = {},
  settingsOf: (broker: number) => Settings = () => SETTINGS,
  auth: AuthOptions = REQUIRED,
): Promise<void> {
  await Promise.all(BROKERS.map((index) => c.start(index, { auth, settings: settingsOf(index) })))
  await c.sleep(SETTLE_MS)
  for (const name of TOPICS) {
    await c.admin.createTopic(name, { policy: { partitions: 1, replicationFactor: 1, ...policy } })
  }
  await c.sleep(SETTLE_MS)
}

export function topicsKept(c: Cluster, broker: number): readonly string[] {
  return c
    .broker(broker)
    .shards.copies.all.flatMap(({ current }) => [...current.topics.values()])
    .map(({ name }) => name)
    .filter((name) => TOPICS.includes(name))
}
