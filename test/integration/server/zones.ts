// Secured brokers in zones, and what an operator does to them.

import { SEGMENT_TIMING } from '../../../src/core/segment/types.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { brokerHost, membershipOf, SMALL_FILES } from '../../../src/sim/settings.ts'
import { REQUIRED } from '../../support/access.ts'
import { readAll } from '../../support/client/read.ts'
import { SLOW_HEARTBEATS } from '../../support/setups.ts'
import type { TestSetup } from '../../support/simulate.ts'
import { simulate } from '../../support/simulate.ts'

/** Changes a broker's settings at each start. */
export type Adjust = (settings: Settings, broker: number) => Settings

interface Zones {
  /** A letter per broker; a space for no zone. Default: three brokers. */
  readonly zones?: string
  /** By default no repair delay ends within a test. */
  readonly repairDelayMs?: number
  /** Before a dead broker's votes move. Default: `repairDelayMs`. */
  readonly replaceMs?: number
  readonly adjust?: Adjust
  readonly expectsFatal?: boolean
}

export function simulateZones(
  {
    zones = '   ',
    repairDelayMs = 3_600_000,
    replaceMs = repairDelayMs,
    adjust = (same) => same,
    expectsFatal = false,
  }: Zones,
  body: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const all = Array.from(zones, (_, broker) => broker)
  const settingsOf = (broker: number): Settings => ({
    ...SMALL_FILES,
    displayName: brokerHost(broker),
    defaultReplicationFactor: 3,
    metadataShards: 8,
    metadataTiming: SLOW_HEARTBEATS,
    segmentTiming: { ...SEGMENT_TIMING, repairDelayMs },
    leaseSyncMs: 250,
    membership: {
      ...membershipOf(all, replaceMs),
      rackLabel: zones.charAt(broker).trim(),
      metadataReplicationFactor: 0,
    },
  })
  const setup: TestSetup = {
    seed: 2,
    brokers: all.length,
    deadlineMs: 900_000,
    auth: REQUIRED,
    expectsFatal,
    client: { connectTimeoutMs: 300, requestTimeoutMs: 8000, backoffMaxMs: 500 },
    settings: (broker) => adjust(settingsOf(broker), broker),
  }
  return simulate(setup, (cluster) => untilCaughtUp(cluster).then(() => body(cluster)))
}

/** What the first broker whose probe fails says. Brokers that are off do not count. */
export function notCaughtUp({ machines }: Cluster): string | undefined {
  return machines.find((each) => each.lastProcess.alive && each.notCaughtUp)?.notCaughtUp
}

export async function untilCaughtUp(cluster: Cluster): Promise<void> {
  await cluster.until(() => notCaughtUp(cluster) === undefined, 90_000)
}

export function bringBack(
  cluster: Cluster,
  broker: number,
  how: 'intact' | 'empty' | 'renamed',
): void {
  const machine = cluster.machine(broker)
  if (how !== 'intact') machine.wipe()
  const settings = machine.options.settings()
  const renamed = { ...settings, displayName: `${settings.displayName}+` }
  if (how === 'renamed') machine.options = { ...machine.options, settings: () => renamed }
  machine.start()
}

/** Fills a segment with every two records. */
export async function writePairs(
  { admin, client }: Cluster,
  topic: string,
  records: number,
): Promise<void> {
  const policy = { partitions: 1, segmentEntries: 2 }
  await admin.createTopic(topic, { policy, ifNotExists: true })
  const producer = client.producer()
  for (let i = 0; i < records; i++) await producer.send({ topic, value: String(i) })
}

/** Counts the records on both sides of the gap that a recovery leaves. */
export async function countRecords({ client }: Cluster, topic: string): Promise<number> {
  return (await readAll(client, topic, { onUnreadable: 'skip' })).length
}

export async function lose(cluster: Cluster, ...brokers: number[]): Promise<readonly string[]> {
  for (const broker of brokers) cluster.machine(broker).powerOff()
  await cluster.until('they are declared dead', async () => {
    // The client may try one silent broker after another until the call times out.
    const described = await cluster.admin.describeCluster().catch(() => undefined)
    return described?.brokers.filter(({ state }) => state === 'dead').length === brokers.length
  })
  await cluster.sleep(2000)
  return brokers.map((broker) => cluster.broker(broker).nodeId)
}

/** Loses the broker that has the only replica of the topic's open segment. */
export async function loseLeader(cluster: Cluster, topic: string): Promise<readonly string[]> {
  const [leader] =
    (await cluster.admin.describeTopic(topic)).ranges[0]?.segments.at(-1)?.replicas ?? []
  return await lose(cluster, cluster.indexOf(leader))
}

/** The brokers that hold the open segment of the only partition of the topic that has records. */
export async function holdersOf(cluster: Cluster, topic: string): Promise<number[]> {
  const partition = (await cluster.admin.listOffsets(topic, 'latest')).findIndex(
    ({ offset }) => offset > 0,
  )
  const { ranges } = await cluster.admin.describeTopic(topic)
  const range = ranges.find(({ endPartition }) => partition < endPartition)
  return (range?.segments.at(-1)?.replicas ?? []).map((node) => cluster.indexOf(node))
}
