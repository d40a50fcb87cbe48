import { mock } from 'node:test'
import { CAPABILITIES } from '../../../../src/broker/capabilities.ts'
import { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import type { CommandKind } from '../../../../src/core/metadata/commands.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import type { SegmentView } from '../../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster, Settings } from '../../../../src/sim/cluster.ts'
import { readAll } from '../../../support/client/read.ts'
import { atLevel, SHORT_TIMEOUTS } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

export const TOPIC = 't'
export const YEAR_MS: number = 365 * 86_400_000

interface Setup {
  readonly brokers?: number
  readonly featureLevel?: number
  readonly settings?: Settings
  readonly policy?: Partial<TopicPolicy>
}

export function withCluster(
  { brokers = 1, featureLevel = CAPABILITIES.featureLevel, ...setup }: Setup,
  body: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const settings = {
    packSegmentsMin: 1,
    metadataShards: 1,
    defaultReplicationFactor: Math.min(3, brokers),
    segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 },
    leaseSyncMs: 250,
    ...atLevel(featureLevel),
    ...setup.settings,
  }
  const times = { startMsMax: 60_000, warmUpMs: 4000, deadlineMs: 600_000 }
  return simulate({ brokers, settings, client: SHORT_TIMEOUTS, ...times }, async (cluster) => {
    await cluster.admin.createTopic(TOPIC, { policy: { partitions: 1, ...setup.policy } })
    await body(cluster)
  }).finally(() => mock.restoreAll())
}

/** Kills every broker for `downMs`. */
export async function restartAll(cluster: Cluster, downMs = 100): Promise<void> {
  for (const machine of cluster.machines) machine.kill({ keepUnsynced: false }, downMs)
  await cluster.sleep(downMs)
  await cluster.until(() => cluster.ready)
}

/** Writes `key=value` pairs to partition 0 in one batch. A bare key is a tombstone. */
export async function putPairs({ client }: Cluster, pairs: string): Promise<void> {
  await using producer = client.producer()
  await producer.sendBatch(
    pairs.split(' ').map((pair) => {
      const [key = '', value = null] = pair.split('=')
      return { topic: TOPIC, partition: 0, key, value }
    }),
  )
}

/** The readable records, in the form that `putPairs` takes. */
export async function contentsOf(cluster: Cluster): Promise<string> {
  return (await readAll(cluster.client, TOPIC))
    .map(({ key, value }) => [key, value].flatMap((part) => part?.toString() ?? []).join('='))
    .join(' ')
}

/** The gauge's value on each running broker. */
export function gaugesOf({ machines }: Cluster, name: string): number[] {
  return machines.flatMap(({ ready, metrics }) => (ready ? (metrics.readGauge(name) ?? []) : []))
}

export async function segmentsIn({ admin }: Cluster): Promise<readonly SegmentView[]> {
  return (await admin.describeTopic(TOPIC)).ranges.flatMap(({ segments }) => segments)
}

export interface HeldProposal {
  isHeld: boolean
  isAnswered: boolean
  release(): void
}

/** Delays the next proposal of this kind, as a slow network would. */
export function holdNext(kind: CommandKind): HeldProposal {
  const held: HeldProposal = { isHeld: false, isAnswered: false, release: () => {} }
  const propose: ShardedLog['propose'] = Reflect.get(ShardedLog.prototype, 'propose')
  mock.method(
    ShardedLog.prototype,
    'propose',
    async function (this: ShardedLog, ...args: Parameters<typeof propose>) {
      if (args[0].kind !== kind || held.isHeld) return await propose.apply(this, args)
      held.isHeld = true
      await new Promise<void>((resolve) => {
        held.release = resolve
      })
      return await propose.apply(this, args).finally(() => {
        held.isAnswered = true
      })
    },
  )
  return held
}
