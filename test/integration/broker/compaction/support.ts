// Four brokers with a compacted topic. Every test also checks that a generation is durable when it
// is committed, and that obsolete files are deleted in the end.

import assert from 'node:assert/strict'
import { fromUtf8 } from '../../../../src/base/bytes.ts'
import type { Client } from '../../../../src/client/api.ts'
import type { ConsumerOptions } from '../../../../src/client/consumer/api.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { keyText, storageNumber } from '../../../../src/model/segment/key.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { currentCopies, durableCopies } from '../../../../src/sim/checkers/segment-files.ts'
import type { Cluster, Settings } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { SMALL_FILES } from '../../../../src/sim/settings.ts'
import { readAll } from '../../../support/client/read.ts'
import { SHORT_TIMEOUTS, SLOW_HEARTBEATS } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

export const TOPIC = 'changelog'
const WATCH_MS = 5

/** `generations` grows by those that are committed. */
type Body = (cluster: Cluster, generations: ReadonlySet<number>) => Promise<void>

export function withChangelog(
  policy: Partial<TopicPolicy>,
  body: Body,
  changes: Settings = {},
): Promise<void> {
  const settings = {
    ...SMALL_FILES,
    packSegmentsMin: 1,
    metadataShards: 1,
    metadataTiming: SLOW_HEARTBEATS,
    segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 },
    leaseSyncMs: 250,
    // Slow, so that faults hit running jobs.
    compaction: { memoryBytes: 65_536, bytesPerSecond: 50_000 },
    ...changes,
  }
  return simulate({ brokers: 4, warmUpMs: 5000, settings, client: SHORT_TIMEOUTS }, async (c) => {
    await c.admin.createTopic(TOPIC, {
      policy: { partitions: 2, cleanupPolicy: 'compact', replicationFactor: 3, ...policy },
    })
    const generations = new Set<number>()
    const watch = (): void => {
      c.world.clock.after(WATCH_MS, watch)
      checkDurable(c, generations)
    }
    watch()
    await body(c, generations)
    await c.until('obsolete files are deleted', async () => !hasObsoleteFile(c))
  })
}

/** The newest metadata that a running broker has applied. */
export function topicOf({ machines }: Cluster): Topic | undefined {
  return machines
    .flatMap(({ shards }) => shards?.stateMachineOf(0)?.state.topicsByName.get(TOPIC) ?? [])
    .sort((a, b) => b.version - a.version)[0]
}

/** When a generation is committed, a power cut must leave it whole on all of its replicas. */
function checkDurable(c: Cluster, checked: Set<number>): void {
  const topic = topicOf(c)
  if (topic === undefined) return
  const { topicId, ranges, policy } = topic
  for (const { range, segments } of ranges) {
    for (const segment of segments) {
      const { generation, replicas, bytes = 0 } = segment
      if (generation === undefined || bytes === 0 || checked.has(generation)) continue
      checked.add(generation)
      const key = keyText({ topicId, range, segment: storageNumber(segment) })
      const { length } = c.machines.filter(
        ({ disk }) => (durableCopies(disk).get(key)?.blocks.length ?? 0) > bytes,
      )
      const needed = Math.min(policy.replicationFactor, replicas.length)
      assert.ok(length >= needed, `generation ${generation} has ${length} durable copies`)
    }
  }
}

function hasObsoleteFile(c: Cluster): boolean {
  const { topicId, ranges } = topicOf(c) ?? assert.fail('the topic does not exist')
  const live = ranges.flatMap(({ range, segments }) =>
    segments.map((segment) => keyText({ topicId, range, segment: storageNumber(segment) })),
  )
  return c.machines.some(({ disk }) =>
    [...currentCopies(disk).keys()].some((key) => key.startsWith(topicId) && !live.includes(key)),
  )
}

/** Writes `key=value` pairs to partition 0. A bare key is a tombstone. */
export async function writePairs({ client }: Cluster, pairs: string): Promise<void> {
  await using producer = client.producer()
  await producer.sendBatch(
    pairs.split(' ').map((pair) => {
      const [key = '', value = null] = pair.split('=')
      return { topic: TOPIC, partition: 0, key, value, timestamp: Number(value) }
    }),
  )
}

export async function scanText(client: Client, options: Partial<ConsumerOptions> = {}) {
  return (await readAll(client, TOPIC, options)).map((record) => ({
    ...record,
    key: record.key && fromUtf8(record.key),
    value: record.value && fromUtf8(record.value),
  }))
}

export async function listRecords(...scan: Parameters<typeof scanText>): Promise<string> {
  return (await scanText(...scan))
    .map(({ offset, key, value }) => `${offset}:${key}=${value}`)
    .join(' ')
}

export async function compactNow({ admin }: Cluster): Promise<string> {
  return (await admin.compactTopic(TOPIC, { timeoutMs: 60_000 })).phase
}

export async function isAlertFiring({ admin }: Cluster): Promise<boolean> {
  const alerts = await admin.listAlerts()
  return alerts.some(({ name, state }) => name === 'CompactionFailing' && state === 'firing')
}

/** The last replica of a segment, by default of the oldest. */
export function lastReplica(c: Cluster, segmentIndex: number = 0): Machine {
  return c.machine(c.indexOf(topicOf(c)?.ranges[0]?.segments.at(segmentIndex)?.replicas.at(-1)))
}
