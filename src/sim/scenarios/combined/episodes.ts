// Draws the steps of a run. An episode is one step, or a few that rarely coincide by chance. Each
// run leaves out a random part of the episodes, so that the others occur more often.

import type { Prng } from '../../../base/prng.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { GroupPlan } from '../../checkers/group-history.ts'
import type { Cleanup, TopicPlan } from '../../checkers/topic-history.ts'
import { drawHalfFailure, HALF_FAILURES } from '../../faults/half-failures.ts'
import { oneOf, randomFault } from '../../faults/random.ts'
import { wrongVerdicts } from '../../faults/wrong-verdicts.ts'
import type { MemberStep, Setup, TimedStep } from '../../workloads/plan.ts'
import { FAULTS_END_MS } from '../../workloads/plan.ts'

const EPISODES_PER_RUN = 24
const YEAR_MS = 365 * 24 * 3600 * 1000
/** These lose no acknowledged data. The replication scenario covers the loss of disks and files. */
const FAULTS = [
  'kill',
  'stop',
  'power-cut',
  'crash-at-operation',
  'pause',
  'partition',
  'slow-link',
  'slow-disk',
  'reset',
] as const

interface Draw {
  readonly rng: Prng
  readonly setup: Setup
  readonly group: GroupPlan
  /** One of the group's topics, and any topic that has a writer. */
  readonly subscribed: string
  readonly topic: TopicPlan
  readonly broker: number
  readonly share: number
  readonly forMs: number
}

/** `atMs` counts from the start of the episode. */
type Episode = (draw: Draw) => readonly TimedStep[]

const EPISODES: Readonly<Record<string, Episode>> = {
  fault,
  restart: ({ rng, broker, forMs }) => [
    {
      atMs: 0,
      kind: 'fault',
      fault: { kind: oneOf(rng, ['kill', 'stop']), broker, downMs: oneOf(rng, [10, forMs]) },
    },
  ],
  'full disks': ({ rng, setup, broker, forMs }) =>
    oneOf(rng, [[broker], [...setup.brokers.keys()]]).map((each) => ({
      atMs: 0,
      kind: 'full',
      broker: each,
      forMs,
    })),
  drain: ({ setup, broker, forMs }) =>
    setup.brokers.length > 3 ? [{ atMs: 0, kind: 'drain', broker, forMs: 2 * forMs }] : [],
  'wrong clock': ({ rng, forMs }) => [
    {
      atMs: 0,
      kind: 'wrong-clock',
      byMs: oneOf(rng, [-1, 1]) * oneOf(rng, [60_000, YEAR_MS]),
      forMs: 2 * forMs,
    },
  ],
  'slow metadata': ({ rng, forMs }) => [
    { atMs: 0, kind: 'slow-metadata', journalMs: 100 + rng.below(500), forMs },
  ],
  resize: ({ rng, setup, share }) => {
    const names = setup.topics.map(({ name }) => name)
    const topic = oneOf(rng, [...names, ...names, OFFSETS_TOPIC, ASSIGNMENTS_TOPIC])
    return [
      { atMs: 0, kind: 'split', topic, share },
      { atMs: rng.below(15_000), kind: oneOf(rng, ['split', 'merge']), topic, share: rng.float() },
    ]
  },
  'add partitions': ({ rng, setup }) => [
    { atMs: 0, kind: 'add-partitions', topic: oneOf(rng, setup.topics).name, count: 1 },
  ],
  'delete records': ({ topic, share }) => [
    { atMs: 0, kind: 'delete-records', topic: topic.name, share },
  ],
  'change the policy': changePolicy,
  compact: () => [{ atMs: 0, kind: 'compact', topic: 'keyed' }],
  'drop during a compaction': ({ rng }) => [
    { atMs: 0, kind: 'race', topic: 'keyed', journalMs: 300 + rng.below(500) },
  ],
  idle: ({ topic, forMs }) => [{ atMs: 0, kind: 'idle', topic: topic.name, forMs: 2 * forMs }],
  member: ({ rng, group, forMs }) => [
    {
      ...members(group, oneOf(rng, ['close', 'crash', 'pause', 'slow', 'suspend']), 0, forMs),
      slot: rng.below(group.members),
    },
  ],
  'add partitions while a group is down': ({ rng, group, subscribed }) => [
    members(group, oneOf(rng, ['close', 'crash']), 0, 2500),
    { atMs: 200, kind: 'add-partitions', topic: subscribed, count: 1 + rng.below(2) },
  ],
  'overtake a slow group': ({ rng, group, subscribed }) => [
    members(group, 'slow', 0, 6000),
    { atMs: 2500, kind: 'delete-records', topic: subscribed, share: 1 },
    members(group, oneOf(rng, ['close', 'crash', 'pause']), 2500 + rng.below(2000), 1500),
  ],
  'interrupt a group after a reset': ({ rng, group, subscribed }) => [
    members(group, oneOf(rng, ['close', 'pause']), 0, 2000),
    { atMs: 1000, kind: 'idle', topic: subscribed, forMs: 3500 },
    { atMs: 1300, kind: 'delete-records', topic: subscribed, share: 1 },
    members(group, oneOf(rng, ['close', 'pause']), 4000, 2500),
  ],
}

export function drawSteps(rng: Prng, setup: Setup): TimedStep[] {
  const episodes = Object.values(EPISODES).filter(
    (episode) => episode === fault || rng.below(3) > 0,
  )
  const written = setup.topics.filter(({ valueBytes }) => valueBytes > 0)
  return Array.from({ length: EPISODES_PER_RUN }, () => {
    const group = oneOf(rng, setup.groups)
    const startMs = rng.below(FAULTS_END_MS - 4000)
    const steps = oneOf(
      rng,
      episodes,
    )({
      rng,
      setup,
      group,
      subscribed: oneOf(rng, group.topics),
      topic: oneOf(rng, written),
      broker: rng.below(setup.brokers.length),
      share: rng.float(),
      forMs: 200 + rng.below(5000),
    })
    return steps.map((step) => ({ ...step, atMs: startMs + step.atMs }))
  })
    .flat()
    .filter(({ atMs }) => atMs < FAULTS_END_MS)
    .sort((a, b) => a.atMs - b.atMs)
}

export function drawTransactionSteps(rng: Prng): TimedStep[] {
  const races = (['fence', 'fence', 'fence', 'crash'] as const).map((kind) => ({
    atMs: rng.below(FAULTS_END_MS - 4000),
    kind,
    raisesEpoch: rng.below(2) === 0,
  }))
  const aborts = { atMs: rng.below(10_000), kind: 'aborts', count: 300 + rng.below(400) } as const
  return rng.below(6) === 0 ? [...races, aborts] : races
}

export function drawStoreSteps(rng: Prng): TimedStep[] {
  const atMs = (): number => rng.below(FAULTS_END_MS - 4000)
  return [0, 1].flatMap((): TimedStep[] => [
    { atMs: atMs(), kind: 'backup' },
    {
      atMs: atMs(),
      kind: 'store-outage',
      outage: oneOf(rng, ['refuse', 'hang']),
      forMs: 200 + rng.below(4000),
    },
  ])
}

/** Begins early, so that the broker can also return before the faults end. */
export function drawSlowBroker(rng: Prng, setup: Setup): TimedStep {
  return {
    atMs: rng.below(12_000),
    kind: 'slow-broker',
    broker: rng.below(setup.brokers.length),
    latencyMs: 200 + rng.below(400),
    forMs: 6000 + rng.below(10_000),
  }
}

export function drawHalfFailureStep(rng: Prng, setup: Setup): TimedStep {
  const zones = 'abc'.repeat(setup.brokers.length).slice(0, setup.brokers.length)
  const fault = drawHalfFailure(rng, zones, oneOf(rng, HALF_FAILURES))
  const forMs = exempt('short-outages', 6000 + rng.below(4000))
  return { atMs: rng.below(FAULTS_END_MS - forMs), kind: 'half-failure', fault, forMs }
}

export function drawVerdictSteps(seed: number, brokers: number): TimedStep[] {
  const faults = wrongVerdicts(seed, brokers, FAULTS_END_MS - 4000)
  return faults.map(({ atMs, ...fault }) => ({ atMs, kind: 'fault', fault }))
}

/** A member that restarts may change its protocol. */
export function drawMemberSteps(rng: Prng, group: GroupPlan): TimedStep[] {
  return Array.from({ length: 10 }, () => {
    const action = oneOf(rng, ['close', 'close', 'close', 'crash', 'pause', 'slow', 'suspend'])
    const forMs = 200 + rng.below(action === 'suspend' ? 10_000 : 3000)
    const step = members(group, action, rng.below(FAULTS_END_MS - 4000), forMs)
    return { ...step, slot: rng.below(group.members) }
  })
}

function members(
  { name }: GroupPlan,
  action: MemberStep['action'],
  atMs: number,
  forMs: number,
): MemberStep & TimedStep {
  return { atMs, kind: 'member', group: name, action, forMs }
}

function fault({ rng, setup, forMs }: Draw): TimedStep[] {
  const hosts = { brokers: setup.brokers.length, clients: ['writer', 'scanner'] }
  return randomFault(rng, oneOf(rng, FAULTS), hosts, undefined).map((step) => ({
    atMs: 0,
    kind: 'fault',

    fault:
      'forMs' in step
        ? { ...step, forMs: Math.min(step.forMs, exempt('short-outages', 2 * forMs)) }
        : step,
  }))
}

/** Purges a topic or changes its cleanup policy, and may change it back. */
function changePolicy({ rng, topic, forMs }: Draw): TimedStep[] {
  const { cleanupPolicy, retentionMs } = topic.policy
  const alter = (atMs: number, to: Cleanup): TimedStep => ({
    atMs,
    kind: 'alter',
    topic: topic.name,
    to,
  })
  const changed = alter(0, {
    cleanupPolicy: oneOf(rng, [cleanupPolicy, 'delete', 'compact', 'compact,delete']),
    retentionMs: oneOf(rng, [retentionMs, 1000, 8000, -1]),
  })
  return rng.below(3) === 0 ? [changed] : [changed, alter(forMs, { cleanupPolicy, retentionMs })]
}
