// Steps for tests of the topic `t`, whose first segment the simulated broker A leads and B and C
// follow. B is the only metadata voter, so it stays the coordinator while A or C is down.

import assert from 'node:assert/strict'
import { requestContext } from '../../../../src/broker/api.ts'
import type { Broker } from '../../../../src/broker/broker.ts'
import { ACKS_ALL, type ProduceSink } from '../../../../src/broker/common/sinks.ts'
import type { Coordinator } from '../../../../src/broker/coordinator/coordinator.ts'
import type { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import { ifPresent } from '../../../../src/broker/metadata/topic-lookup.ts'
import type { Command } from '../../../../src/core/metadata/commands.ts'
import type { Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import type { LeadersEnd, StageOutcome } from '../../../../src/model/segment/ends.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { MIB, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Redirect } from '../../../../src/model/topic/redirect.ts'
import { type Cluster, type Settings } from '../../../../src/sim/cluster.ts'
import { DATA_PORT, membershipOf } from '../../../../src/sim/settings.ts'
import type { LogStore } from '../../../../src/storage/types.ts'
import { readAll } from '../../../support/broker/batches.ts'
import { controlOf, replaceMethod } from '../../../support/broker/faults.ts'
import { produceRequest } from '../../../support/broker/produce-request.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { simulate } from '../../../support/simulate.ts'
import { deferred } from '../../../support/time.ts'

export const A = 0
export const B = 1
export const C = 2

const HOUR_MS = 3_600_000
const SETTINGS: Settings = {
  membership: { ...membershipOf([B], HOUR_MS), metadataReplicationFactor: 1, stableMs: HOUR_MS },
  metadataShards: 1,
  metadataFeed: 'full',
  defaultReplicationFactor: 3,
  unflushedBytesMax: MIB,
  // Allocating larger files and caches would take most of a test's time.
  cacheBytes: MIB / 4,
  walFileBytes: MIB / 8,
  journalFileBytes: MIB / 16,
  segmentTiming: { ...SEGMENT_TIMING, replicaAckTimeoutMs: 300 },
}

/** Later segments have the same replicas, until the test calls `placeOn`. */
export function withReplicas(
  changes: Partial<TopicPolicy>,
  body: (cluster: Cluster) => Promise<void>,
  settings: Settings = {},
): Promise<void> {
  return simulate({ settings: SETTINGS }, { settings }, async (cluster) => {
    overridePlacement(cluster)
    await brokerAt(cluster, B).api.topics.create(requestContext(), {
      name: 't',
      policy: { partitions: 2, ranges: 1, replicationFactor: 3, minInsyncReplicas: 2, ...changes },
      replicas: [idsOf(cluster, [A, B, C])],
      creationToken: '',
      ifNotExists: false,
    })
    await untilApplied(cluster)
    await cluster.until('A has its lease', () =>
      controlOf(cluster.machine(A)).leased(keyOf(cluster)),
    )
    await body(cluster)
  })
}

export function brokerAt(cluster: Cluster, at: number): Broker {
  return cluster.machine(at).internals
}

export function storeAt(cluster: Cluster, at: number): LogStore {
  return brokerAt(cluster, at).parts.store
}

export function idsOf(cluster: Cluster, brokers: readonly number[]): NodeId[] {
  return brokers.map((at) => cluster.broker(at).nodeId)
}

// Metadata.

export function topicOf(cluster: Cluster): Topic {
  return ifPresent(brokerAt(cluster, B).parts.metadata.topicNamed('t')) ?? assert.fail('no topic t')
}

export function segmentsIn(cluster: Cluster): readonly Segment[] {
  return topicOf(cluster).ranges[0]?.segments ?? []
}

/** The default is the open segment. */
export function keyOf(
  cluster: Cluster,
  segment: number = segmentsIn(cluster).at(-1)?.segment ?? 0,
): SegmentKey {
  return { topicId: topicOf(cluster).topicId, range: 0, segment }
}

async function untilApplied(cluster: Cluster): Promise<void> {
  const index = cluster.broker(B).shards.appliedOf(0)
  await cluster.until('every running broker has applied the metadata', () =>
    cluster.machines.every(({ shards }) => shards === undefined || shards.appliedOf(0) >= index),
  )
}

/** Commits a metadata command, and waits until every running broker has applied it. */
export async function commit(cluster: Cluster, command: Command): Promise<void> {
  const result = await brokerAt(cluster, B).parts.metadata.propose(command)
  assert.ok(result.ok, JSON.stringify(result))
  await untilApplied(cluster)
}

/** A's ranges see all the commands as one change, as they do when A installs a metadata snapshot. */
export async function commitAtOnce(cluster: Cluster, commands: readonly Command[]): Promise<void> {
  const metadata = brokerAt(cluster, A).parts.metadata as ShardedLog
  metadata.deferred.add(0)
  for (const command of commands) await commit(cluster, command)
  metadata.activate(0)
}

/** The commands that seal segment 1 with one entry and segment 2 with none. Nothing is staged for them. */
export function twoRolls(cluster: Cluster, next: readonly number[]): Command[] {
  return [1, 2].map((segment) => ({
    kind: 'RollSegment',
    ...keyOf(cluster, segment),
    attempt: 0,
    endEntry: 2 - segment,
    tailFrom: 0,
    nextOffsets: [1, 0],
    placement: {
      replicas: idsOf(cluster, next),
      token: `${segment}`.repeat(32),
      stateDigest: 'dd',
    },
    timeMs: cluster.world.clock.wall(),
  }))
}

export async function untilSegments(cluster: Cluster, count: number): Promise<void> {
  await cluster.until(`there are ${count} segments`, () => segmentsIn(cluster).length === count)
  await untilApplied(cluster)
}

// The coordinator.

function coordinatorOf(cluster: Cluster): Coordinator {
  return controlOf(cluster.machine(B))['coordinator']
}

const placements = new WeakMap<Cluster, readonly number[]>()

/** The coordinator chooses these replicas, leader first, for the segments that it opens from now on. */
export function placeOn(cluster: Cluster, brokers: readonly number[]): void {
  placements.set(cluster, brokers)
}

function overridePlacement(cluster: Cluster): void {
  const { placer } = coordinatorOf(cluster)
  const candidates = placer.openCandidates.bind(placer)
  const pick = (): NodeId[] => idsOf(cluster, placements.get(cluster) ?? [A, B, C])
  placer.openCandidates = (salt) => ({
    ...candidates(salt),
    pick,
    stripe: pick,
    balanceLeader: pick,
  })
}

/** The coordinator starts no roll until the returned function is called. */
export function pauseRolls(cluster: Cluster): () => void {
  return replaceMethod(coordinatorOf(cluster)['ranges'], 'enqueue', () => {})
}

/** The coordinator neither inspects nor reassigns sealed segments, so that the test can do so. */
export function stopInspections(cluster: Cluster): void {
  coordinatorOf(cluster)['sealed'].enqueue = () => {}
}

/** Collects the segment ends that leaders report to the coordinator from now on. */
export function reportedEnds(cluster: Cluster): readonly LeadersEnd[] {
  const ends: LeadersEnd[] = []
  const coordinator = coordinatorOf(cluster)
  const receive = coordinator.receive.bind(coordinator)
  coordinator.receive = (from, message) => {
    if (message.kind === 'give-end') ends.push(message.given)
    receive(from, message)
  }
  return ends
}

/** Has A roll its segment, and waits for the successor. */
export function rollFirstSegment(cluster: Cluster): Promise<void> {
  brokerAt(cluster, A).replicas.requestRoll(keyOf(cluster), 0, 'policy')
  return untilSegments(cluster, 2)
}

/**
 * Seals the open segment at an end that the test chooses, while rolls are paused. Rejects if
 * `holder` cannot stage the successor on the brokers of `next`.
 */
export async function sealAt(
  cluster: Cluster,
  holder: number,
  end: number,
  next: readonly number[],
): Promise<void> {
  const broker = brokerAt(cluster, holder)
  const key = keyOf(cluster)
  const token = `${key.segment}e${end}`.padStart(32, '0')
  const replicas = idsOf(cluster, next)
  const [staged, onOutcome] = deferred<StageOutcome>()
  const restore = replaceMethod(broker['context'].hooks, 'onStaged', (_key, _token, report) => {
    if (!('moved' in report)) onOutcome(report)
  })
  broker.replicas.stage({ key, token, end, tailFrom: 0, replicas })
  const outcome = await staged.finally(restore)
  if ('failed' in outcome) throw new Error(`staging failed: ${outcome.failed[0]?.why}`)
  const { nextOffsets, stateDigest } = outcome
  const placement = { replicas, token, stateDigest }
  const given = { attempt: 0, endEntry: end, tailFrom: 0, nextOffsets }
  await commit(cluster, {
    kind: 'RollSegment',
    ...key,
    ...given,
    placement,
    timeMs: cluster.world.clock.wall(),
  })
}

// Records.

/** Closes the data port between two brokers until `network.calm`. Metadata and leases still pass. */
export function cutReplication(cluster: Cluster, one: number, other: number): void {
  const [from, to] = [cluster.machine(one).host, cluster.machine(other).host]
  cluster.world.network.change(from, to, { refusedPorts: [DATA_PORT] })
  cluster.world.network.change(to, from, { refusedPorts: [DATA_PORT] })
}

interface Answer {
  readonly offset: number
  readonly code: string | undefined
  readonly redirect?: Redirect | undefined
}

/** Sends a value or a batch to partition 0 on one broker, without retries or forwarding. */
export function produce(
  cluster: Cluster,
  at: number,
  value: string | Uint8Array,
  acks: number = ACKS_ALL,
): Promise<Answer> {
  return new Promise((resolve) => {
    const sink: ProduceSink = {
      produced: (_slot, offset) => resolve({ offset, code: undefined }),
      refused: (_slot, code, _message, redirect) => resolve({ offset: -1, code, redirect }),
    }
    const batch = typeof value === 'string' ? batchOf([value]) : value
    const request = produceRequest(topicOf(cluster).topicId, 0, batch, sink)
    const { partitions, api } = brokerAt(cluster, at)
    partitions.produce({ ...request, acks })
    api.records.commit()
  })
}

/** Sends the values 0, 1, ... to A, one after another. */
export async function produceMany(cluster: Cluster, count: number): Promise<void> {
  for (let i = 0; i < count; i++) assert.equal((await produce(cluster, A, `${i}`)).code, undefined)
}

/** The offsets that a broker serves from its own replicas, or its error code if it serves none. */
export async function read(
  cluster: Cluster,
  at: number,
  from: number = 0,
): Promise<readonly number[] | string> {
  const { batches, error } = await readAll(cluster.machine(at), topicOf(cluster).topicId, 0, from)
  return batches.length === 0 && error ? error.code : batches.map(({ offset }) => offset)
}

export async function untilReadable(cluster: Cluster, at: number, count: number): Promise<void> {
  await cluster.until(
    `${count} records are readable`,
    async () => {
      const offsets = await read(cluster, at)
      return typeof offsets !== 'string' && offsets.length === count
    },
    5000,
  )
}

/** How many entries of the segment a broker holds. */
export function entriesAt(cluster: Cluster, at: number, segment: number): number {
  return storeAt(cluster, at).find(keyOf(cluster, segment))?.end ?? 0
}
