// The cluster, topics and groups of a run, drawn from its seed. episodes.ts draws the steps.

import { type Prng, prng } from '../../../base/prng.ts'
import { OLDEST_SERVED_LEVEL } from '../../../model/cluster/versions.ts'
import type { PoolName } from '../../../model/memory-limits.ts'
import { MIB, type TopicPolicy } from '../../../model/topic/policy.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { GroupPlan } from '../../checkers/group-history.ts'
import type { TopicPlan } from '../../checkers/topic-history.ts'
import { oneOf } from '../../faults/random.ts'
import { drawnClock } from '../../ports/machine-clock.ts'
import type { CombinedPlan, Setup } from '../../workloads/plan.ts'
import { DEAD_LETTER_TOPIC, OUTPUT_TOPIC } from '../../workloads/plan.ts'
import {
  drawHalfFailureStep,
  drawMemberSteps,
  drawSlowBroker,
  drawSteps,
  drawStoreSteps,
  drawTransactionSteps,
  drawVerdictSteps,
} from './episodes.ts'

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
  const isHeld = oneOf(rng, [false, true, false, false, false])
  const setup = {
    brokers: Array.from({ length: brokers }, () => drawnClock(rng)),
    wrongClock: exempt('one-wrong-clock', rng.below(brokers)),
    // Jobs that need many passes, or slow ones. Both together would take minutes.
    compaction: oneOf(rng, [
      { memoryBytes: 400, bytesPerSecond: 4 * MIB },
      { memoryBytes: 64 * KIB, bytesPerSecond: 400 * KIB },
    ]),
    ...(isHeld && { featureLevel: OLDEST_SERVED_LEVEL }),
    ...(isWide && { isWide }),
    topics: drawTopics(rng),
    groups: drawGroups(rng),
  }
  const steps = drawSteps(rng, setup)
  const pools = rng.below(3) === 0 && { pools: drawPools(rng) }
  steps.push(...drawTransactionSteps(rng))
  // A stream of its own, so that the choices above do not depend on it.
  const other = prng(seed * 7919 + 270)
  if (other.below(3) > 0) {
    const group = drawMixedGroup(other)
    setup.groups.push(group)
    steps.push(...drawMemberSteps(other, group))
  }
  const store = prng(seed * 7919 + 400)
  const quirks = prng(seed * 7919 + 570)
  const objectStore = store.below(2) === 0 && {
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
  if (slow.below(2) === 0 && brokers > 2) steps.push(drawSlowBroker(slow, setup))
  const half = prng(seed * 7919 + 730)
  if (half.below(3) > 0 && brokers > 2) steps.push(drawHalfFailureStep(half, setup))
  const limit = prng(seed * 7919 + 741)
  if (limit.below(2) === 0) {
    setup.topics = setup.topics.map((topic) =>
      topic.name === 'sized' ? limitedLater(topic) : topic,
    )
    steps.push({ atMs: 4000 + limit.below(16_000), kind: 'limit-partitions', topic: 'sized' })
  }
  const kafka = prng(seed * 7919 + 740)
  if (kafka.below(2) === 0) setup.topics = setup.topics.map((topic) => withKafka(kafka, topic))
  steps.push(...drawVerdictSteps(seed, brokers))
  steps.sort((a, b) => a.atMs - b.atMs)
  const hasChain = prng(seed * 7919 + 560).below(2) === 0
  const hasJobs = prng(seed * 7919 + 770).below(2) === 0
  return {
    seed,
    ...setup,
    steps,
    hasTransactions: true,
    hasChain,
    hasJobs,
    hasWebhooks: prng(seed * 7919 + 780).below(3) > 0,
    ...pools,
    ...objectStore,
  }
}

function limitedLater(topic: TopicPlan): TopicPlan {
  const policy = { ...topic.policy, partitions: 3, retentionBytes: -1, segmentBytes: 64 * KIB }
  return { ...topic, policy, partitionBytes: 128 * KIB }
}

function withKafka(rng: Prng, topic: TopicPlan): TopicPlan {
  // Compaction needs repeated keys, which a producer without idempotence does not write.
  const kafka = topic.name === 'keyed' ? 'idempotent' : oneOf(rng, ['plain', 'idempotent'] as const)
  return rng.below(3) === 0 ? topic : { ...topic, kafka }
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
    polls: exempt('least-pools', [128, 256]),
    streams: exempt('least-pools', [1024]),
    responses: [4, 32, 128, 1024],
  }
  const sizes = Object.entries(kibibytes).map(([name, all]) => [name, oneOf(rng, all) * KIB])
  return Object.fromEntries(sizes) as Partial<Record<PoolName, number>>
}

function drawTopics(rng: Prng): TopicPlan[] {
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
      maxCompactionLagMs: oneOf(rng, [-1, 4000]),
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

/** Brokers with true clocks, and no workload. */
export function bareSetup(brokers: number): Setup {
  return {
    brokers: Array.from({ length: brokers }, () => ({ clockRate: 1, clockStartMs: 0 })),
    wrongClock: 0,
    compaction: { memoryBytes: 64 * KIB, bytesPerSecond: 4 * MIB },
    topics: [],
    groups: [],
  }
}
