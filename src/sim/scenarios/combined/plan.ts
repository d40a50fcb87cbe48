// The cluster, topics and groups of a run, drawn from its seed. episodes.ts draws the steps.

import { type Prng, prng } from '../../../base/prng.ts'
import type { PoolName } from '../../../model/memory-limits.ts'
import { MIB, type TopicPolicy } from '../../../model/topic/policy.ts'
import { type ClockPlan, drawnClock } from '../../ports/machine-clock.ts'
import {
  drawMemberSteps,
  drawSlowBroker,
  drawSteps,
  drawStoreSteps,
  drawTransactionSteps,
  oneOf,
} from './episodes.ts'
import type { Cleanup, TimedStep } from './step.ts'

export interface TopicPlan {
  readonly name: string
  readonly policy: Partial<TopicPolicy> &
    Cleanup &
    Pick<TopicPolicy, 'partitions' | 'retentionBytes' | 'segmentBytes'>
  /** The largest value. 0: only a pipeline writes the topic. */
  readonly valueBytes: number
  readonly codec: 'none' | 'gzip'
}

export interface GroupPlan {
  readonly name: string
  readonly kind: 'native' | 'kafka' | 'mixed' | 'pipeline'
  readonly topics: readonly string[]
  readonly members: number
  readonly from: 'earliest' | 'latest'
  readonly onOffsetOutOfRange: 'earliest' | 'latest'
  readonly startMs: number
  /** In a `mixed` Kafka group, the chance that a member starts with the classic protocol. */
  readonly classicShare?: number
}

export interface Setup {
  readonly brokers: readonly ClockPlan[]
  /** The broker whose wall clock can be wrong. Retention does not tolerate two of them. */
  readonly wrongClock: number
  readonly compaction: { readonly memoryBytes: number; readonly bytesPerSecond: number }
  /** Holds the cluster at an older level, as during an upgrade. */
  readonly featureLevel?: number
  /** Many shards on many brokers, each of which has room for two watches. */
  readonly isWide?: boolean
  readonly topics: readonly TopicPlan[]
  readonly groups: readonly GroupPlan[]
}

export interface CombinedPlan extends Setup {
  readonly seed: number
  readonly steps: readonly TimedStep[]
  /** Whether tellers run transactions (bank.ts). */
  readonly hasTransactions?: boolean
  /** Whether the SDK's loops run (chain.ts), and transactional ids expire after a minute. */
  readonly hasChain?: boolean
  readonly objectStore?: {
    /** The slowest round trip. */
    readonly latencyMs: number
    /** The share of the requests that fail, and of the uploaded objects that are stored wrongly. */
    readonly failures: number
    readonly corruption?: number
    readonly ignoresConditions?: boolean
  }
  /** Replaces the sizes of the memory pools, so that requests wait for memory. */
  readonly pools?: Readonly<Partial<Record<PoolName, number>>>
}

export const OUTPUT_TOPIC = 'output'
export const DEAD_LETTER_TOPIC = 'rejected'
const KIB = 1024
const HOUR_MS = 3_600_000
const INPUTS = ['plain', 'aged', 'sized', 'keyed']

/** The same workloads on seven or eight brokers, most of which have only a view of a shard. */
export function widePlan(seed: number): CombinedPlan {
  return drawPlan(seed, true)
}

export function combinedPlan(seed: number): CombinedPlan {
  return drawPlan(seed, false)
}

function drawPlan(seed: number, isWide: boolean): CombinedPlan {
  const rng = prng(seed)
  const brokers = oneOf(rng, isWide ? [7, 7, 8] : [1, 1, 2, 3, 3, 4, 4, 4])
  const featureLevel = oneOf(rng, [isWide ? undefined : 1, 2, undefined, undefined, undefined])
  const isLevel1 = featureLevel === 1
  const setup = {
    brokers: Array.from({ length: brokers }, () => drawnClock(rng)),
    wrongClock: rng.below(brokers),
    // Jobs that need many passes, or slow ones. Both together would take minutes.
    compaction: oneOf(rng, [
      { memoryBytes: 400, bytesPerSecond: 4 * MIB },
      { memoryBytes: 64 * KIB, bytesPerSecond: 400 * KIB },
    ]),
    ...(featureLevel !== undefined && { featureLevel }),
    ...(isWide && { isWide }),
    topics: drawTopics(rng, isLevel1),
    groups: drawGroups(rng),
  }
  const steps = drawSteps(rng, setup)
  const pools = rng.below(3) === 0 && { pools: drawPools(rng) }
  if (!isLevel1) steps.push(...drawTransactionSteps(rng))
  // A stream of its own, so that the choices above do not depend on it.
  const other = prng(seed * 7919 + 270)
  if (other.below(3) > 0 && !isLevel1) {
    const group = drawMixedGroup(other)
    setup.groups.push(group)
    steps.push(...drawMemberSteps(other, group))
  }
  const store = prng(seed * 7919 + 400)
  const quirks = prng(seed * 7919 + 570)
  const objectStore = store.below(2) === 0 &&
    !isLevel1 && {
      objectStore: {
        latencyMs: oneOf(store, [20, 300]),
        failures: oneOf(store, [0, 0.1]),
        corruption: oneOf(quirks, [0, 0.05, 0.2]),
        ignoresConditions: quirks.below(2) === 0,
      },
    }
  if (objectStore !== false) {
    setup.topics = setup.topics.map((topic) => withRemoteStorage(store, topic))
    steps.push(...drawStoreSteps(store))
  }
  const slow = prng(seed * 7919 + 634)
  if (slow.below(2) === 0 && brokers > 2 && featureLevel === undefined)
    steps.push(drawSlowBroker(slow, setup))
  steps.sort((a, b) => a.atMs - b.atMs)
  const hasChain = prng(seed * 7919 + 560).below(2) === 0 && !isLevel1
  return { seed, ...setup, steps, hasTransactions: !isLevel1, hasChain, ...pools, ...objectStore }
}

function withRemoteStorage(rng: Prng, topic: TopicPlan): TopicPlan {
  const localRetentionMs = oneOf(rng, [0, 0, 3000])
  if (rng.below(4) === 0) return topic
  return { ...topic, policy: { ...topic.policy, remoteStorage: 'enabled', localRetentionMs } }
}

function drawPools(rng: Prng): Partial<Record<PoolName, number>> {
  const kibibytes = {
    received: [16, 32, 128, 1024],
    large: [1024],
    decoded: [8, 32, 128],
    // Polls that do not fit wait for others to end, which takes seconds.
    polls: [128, 256],
    // Streams are refused instead of waiting.
    streams: [1024],
    responses: [4, 32, 128, 1024],
  }
  const sizes = Object.entries(kibibytes).map(([name, all]) => [name, oneOf(rng, all) * KIB])
  return Object.fromEntries(sizes) as Partial<Record<PoolName, number>>
}

function drawTopics(rng: Prng, isLevel1: boolean): TopicPlan[] {
  const topic = (name: string, valueBytes: number, policy: Partial<TopicPolicy>): TopicPlan => ({
    name,
    valueBytes,
    // The checker knows the stored size of uncompressed records only.
    codec: policy.retentionBytes === undefined ? oneOf(rng, ['none', 'none', 'gzip']) : 'none',
    policy: {
      partitions: 1 + rng.below(3),
      maxRanges: 3,
      cleanupPolicy: 'delete',
      retentionMs: -1,
      retentionBytes: -1,
      segmentBytes: 64 * KIB,
      segmentMs: oneOf(rng, [2000, 4000, HOUR_MS]),
      deleteRetentionMs: oneOf(rng, [0, 3000, 6000]),
      minCompactionLagMs: oneOf(rng, [0, 0, 2000]),
      minCleanableRatio: oneOf(rng, [0.1, 0.5]),
      ...policy,
    },
  })
  return [
    topic('plain', 100, {}),
    topic('aged', 100, { retentionMs: 3000 + rng.below(10_000) }),
    topic('sized', 24 * KIB, {
      cleanupPolicy: oneOf(rng, ['delete', 'delete', 'compact,delete']),
      retentionBytes: MIB,
      segmentBytes: oneOf(rng, [128 * KIB, 1024 * MIB]),
      ...(rng.below(3) === 0 && { splitBytesPerSecond: 32 * KIB, splitWindowMs: 2000 }),
    }),
    topic('keyed', 400, {
      cleanupPolicy: oneOf(rng, ['compact', 'compact,delete']),
      retentionMs: 10_000 + rng.below(10_000),
      segmentEntries: 8 + rng.below(24),
      ...(!isLevel1 && { maxCompactionLagMs: oneOf(rng, [-1, 4000]) }),
    }),
    topic(OUTPUT_TOPIC, 0, { segmentMs: 10_000 }),
    topic(DEAD_LETTER_TOPIC, 0, { partitions: 1, segmentMs: HOUR_MS }),
  ]
}

function drawGroups(rng: Prng): GroupPlan[] {
  const group = (name: string, kind: GroupPlan['kind'], topics: number): GroupPlan => ({
    name,
    kind,
    topics: [...new Set(Array.from({ length: topics }, () => oneOf(rng, INPUTS)))],
    members: 1 + rng.below(2),
    from: 'earliest',
    onOffsetOutOfRange: 'earliest',
    startMs: rng.below(4000),
  })
  const either = (): 'earliest' | 'latest' => oneOf(rng, ['earliest', 'latest'])
  return [
    { ...group('tail', 'native', 2), from: 'latest', onOffsetOutOfRange: either() },
    { ...group('skip', 'native', 2), from: either(), onOffsetOutOfRange: 'latest' },
    group('classic', 'kafka', 2),
    { ...group('copy', 'pipeline', 1), from: either() },
  ]
}

function drawMixedGroup(rng: Prng): GroupPlan {
  return {
    name: 'mixed',
    kind: 'mixed',
    topics: [...new Set(['plain', oneOf(rng, INPUTS), oneOf(rng, INPUTS)])],
    members: 2 + rng.below(2),
    from: 'earliest',
    onOffsetOutOfRange: 'earliest',
    startMs: rng.below(4000),
    classicShare: oneOf(rng, [0, 0.3, 0.6]),
  }
}

export function memberHost(group: string, slot: number): string {
  return `${group}-${slot + 1}`
}
