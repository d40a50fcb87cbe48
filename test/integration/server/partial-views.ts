// A secured cluster whose brokers each keep only some of its topics.

import type { AuthOptions } from '../../../src/broker/auth/options.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { REQUIRED } from '../../support/access.ts'
import { type SecuredCluster } from '../auth/support.ts'

export const BROKERS: readonly number[] = [0, 1, 2, 3, 4]
export const TOPICS: readonly string[] = Array.from({ length: 16 }, (_, i) => `pay-${i}`)
export const RETENTION_MS = 200_000
export const SETTINGS: Partial<ServerSettings> = {
  metadataShards: 8,
  watchLimits: { watchesMax: 2, expiryMs: 1000, minimumMs: 400 },
  offsetsRetentionMs: RETENTION_MS,
}
/** Longer than it takes for shards to move and for watches to end. */
export const SETTLE_MS = 8000

export async function form(
  c: SecuredCluster,
  policy: Partial<TopicPolicy> = {},
  settingsOf: (broker: number) => Partial<ServerSettings> = () => SETTINGS,
  auth: AuthOptions = REQUIRED,
): Promise<void> {
  await Promise.all(BROKERS.map((index) => c.start(index, auth, settingsOf(index))))
  await c.pause(SETTLE_MS)
  for (const name of TOPICS) {
    await c.admin
      .admin()
      .createTopic(name, { policy: { partitions: 1, replicationFactor: 1, ...policy } })
  }
  await c.pause(SETTLE_MS)
}

export function topicsKept(c: SecuredCluster, broker: number): readonly string[] {
  return c
    .broker(broker)
    .shards.copies.all.flatMap(({ current }) => [...current.topics.values()])
    .map(({ name }) => name)
    .filter((name) => TOPICS.includes(name))
}
