// Generates a replication test plan: topics, clients, clocks and timed faults. As in
// ../cluster/plan.ts, each seed enables a subset of fault kinds. faults/aimed.ts adds targeted faults.
//
// Data loss stays within the fault model of docs/internals/invariants.md [I1]: one broker's disk,
// and only if every topic has three replicas. A rolled-back disk can give stale answers, so no
// other broker fails in such a run.
//
//   safety     faults last until the end; only invariants are checked
//   liveness   faults end after two thirds; the cluster must converge in bounded time [I14]

import { type Prng, prng } from '../../../base/prng.ts'
import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { Aim, AimedStep } from '../../faults/aimed.ts'
import { AIMS, aimedSteps } from '../../faults/aimed.ts'
import { type FaultKind, oneOf, randomFault } from '../../faults/random.ts'
import type { DataFault, Fault, Timed } from '../../faults/steps.ts'
import { type Hosts } from '../../faults/steps.ts'
import { wrongVerdicts } from '../../faults/wrong-verdicts.ts'
import { type ClockPlan, drawnClock } from '../../ports/machine-clock.ts'
import { brokerHost } from '../../settings.ts'
import type { ReaderPlan } from '../../workloads/records/reader.ts'
import type { WriterPlan } from '../../workloads/records/writer.ts'
import { type StoragePlan, storagePlan } from '../storage/plan.ts'

export interface TopicPlan {
  readonly name: string
  readonly partitions: number
  /** Number of ranges. Undefined means one. */
  readonly ranges: number | undefined
  readonly replicas: number
  readonly minInsync: number
  readonly segmentEntries: number
}

export type ReplicationStep = Exclude<Fault, { kind: 'move' | 'hand-over' }> | DataFault | AimedStep
type TimedStep = Timed<ReplicationStep>

export interface ReplicationPlan {
  readonly seed: number
  readonly mode: 'safety' | 'liveness'
  readonly shards: number
  readonly brokers: readonly ClockPlan[]
  readonly settings: StoragePlan['settings']
  readonly drainTimeoutMs: number
  /** Some plans set this low enough that slow rolls are cancelled. */
  readonly frozenTimeoutMs: number
  readonly topics: readonly TopicPlan[]
  readonly writers: readonly WriterPlan[]
  readonly readers: readonly ReaderPlan[]
  readonly steps: readonly TimedStep[]
  /** Whether ranges split and merge during the run. */
  readonly elastic?: boolean
}

/** Duration of the workload. */
export const RUN_MS = 60_000
const FAULTS_END_MS = 40_000

/** When the workload and the faults end. Elastic runs do more per second and are half as long. */
export function durationsOf({ mode, elastic }: ReplicationPlan): {
  readonly runMs: number
  readonly faultsEndMs: number
} {
  const scale = elastic === true ? 0.5 : 1
  return {
    runMs: RUN_MS * scale,
    faultsEndMs: (mode === 'safety' ? RUN_MS : FAULTS_END_MS) * scale,
  }
}

const READERS = [
  { topic: 0, tail: true },
  { topic: 0, tail: true },
  { topic: 0, tail: false },
  { topic: 1, tail: true },
] as const

/** `alone` isolates a broker from its peers but not from clients. */
type Kind = Exclude<FaultKind, 'move' | 'hand-over'> | 'full' | 'drain' | 'alone'

const KINDS: readonly Kind[] = [
  'partition',
  'partition',
  'cut',
  'slow-link',
  'lossy-link',
  'reset',
  'reset-after',
  'half-open',
  'pause',
  'pause',
  'kill',
  'kill',
  'power-cut',
  'crash-at-operation',
  'stop',
  'wall',
  'slow-disk',
  'fail-disk',
  'full',
  'drain',
  'alone',
  'alone',
]

/** Kinds of data loss. */
type Loss = 'wipe' | 'restore' | 'flip' | 'log' | 'files'
const LOSSES: readonly Loss[] = ['wipe', 'restore', 'flip', 'log', 'files']
/** Faults that may be combined with a rolled-back disk. */
const HARMLESS: readonly Kind[] = ['wall', 'reset', 'slow-link']

export function replicationPlan(seed: number): ReplicationPlan {
  const rng = prng(seed)
  // With three brokers there is no spare: after a failure, segments have two replicas.
  const brokers = seed % 3 === 0 ? 3 : 5
  const mode = rng.below(2) === 0 ? 'safety' : 'liveness'
  const loss = rng.below(2) === 0 ? oneOf(rng, LOSSES) : undefined
  const topics = topicPlans(rng, loss !== undefined)
  const writers = withKafka(seed, writerPlans(rng, topics))
  const readers = READERS.map((reader, i) => ({
    ...reader,
    host: `r${i + 1}`,
    near: rng.below(brokers),
  }))
  const clients = [...writers, ...readers].map(({ host }) => host)
  const hosts = { brokers, clients }
  const untilMs = mode === 'safety' ? RUN_MS : FAULTS_END_MS
  const verdicts = loss === 'restore' ? [] : wrongVerdicts(seed, brokers, untilMs)
  return {
    seed,
    mode,
    shards: 1 + rng.below(2),
    brokers: Array.from({ length: brokers }, () => drawnClock(rng)),
    settings: storagePlan(rng.u32()).settings,
    drainTimeoutMs: rng.below(2) === 0 ? 200 : 3000,
    frozenTimeoutMs: rng.below(2) === 0 ? SEGMENT_TIMING.frozenTimeoutMs : 1000,
    topics,
    writers,
    readers,
    steps: [...steps(rng, hosts, untilMs, loss), ...verdicts].sort((a, b) => a.atMs - b.atMs),
  }
}

/** A replication plan with splits and merges. Its writers are faster, to have appends in flight. */
export function elasticPlan(seed: number): ReplicationPlan {
  const plan = { ...replicationPlan(seed), elastic: true }
  const { faultsEndMs } = durationsOf(plan)
  return {
    ...plan,
    topics: plan.topics.map((topic) => ({ ...topic, ranges: undefined })),
    writers: plan.writers.map((writer, i) => (i === 0 ? { ...writer, thinkMsMax: 300 } : writer)),

    steps: plan.steps.filter(({ atMs }) => atMs < faultsEndMs),
  }
}

/** A main topic with many narrow ranges or one wide range, and a small second topic. */
function topicPlans(rng: Prng, lossy: boolean): readonly TopicPlan[] {
  const narrow = rng.below(2) === 0
  const ranges = 4 + rng.below(9)
  const main: TopicPlan = {
    name: 'main',
    partitions: narrow ? ranges : 16 + rng.below(17),
    ranges: narrow ? ranges : undefined,
    replicas: 3,
    minInsync: 2,
    segmentEntries: narrow ? 3 + rng.below(8) : 10 + rng.below(40),
  }
  const replicas = lossy ? 3 : 1 + rng.below(3)
  const beside: TopicPlan = {
    name: 'beside',
    partitions: 2,
    ranges: undefined,
    replicas,
    minInsync: replicas === 3 ? 2 : 1,
    segmentEntries: 4 + rng.below(12),
  }
  return [main, beside]
}

/** In half of the runs, one writer at acks=all is a Kafka client. The other choices do not depend on it. */
function withKafka(seed: number, writers: readonly WriterPlan[]): readonly WriterPlan[] {
  const rng = prng(seed * 7919 + 740)
  const kafka = oneOf(rng, ['plain', 'idempotent', undefined, undefined] as const)
  const replaced = rng.below(2)
  return writers.map((writer, i) => (kafka && i === replaced ? { ...writer, kafka } : writer))
}

function writerPlans(rng: Prng, topics: readonly TopicPlan[]): readonly WriterPlan[] {
  const acks = ['all', 'all', '1', rng.below(2) === 0 ? 'all' : '0'] as const
  return acks.map((one, i) => ({
    host: `w${i + 1}`,
    topic: i === 1 ? topics.length - 1 : i === 3 ? rng.below(topics.length) : 0,
    acks: one,
    thinkMsMax: 1200 + rng.below(2000),
  }))
}

function steps(
  rng: Prng,
  hosts: Hosts,
  untilMs: number,
  loss: Loss | undefined,
): readonly TimedStep[] {
  const planned: TimedStep[] = []
  const loser = exempt('one-disk-lost', rng.below(hosts.brokers))
  const wrong = exempt('one-wrong-clock', (loser + 1) % hosts.brokers)
  const add = (step: ReplicationStep, atMs: number): void => {
    planned.push({ ...step, atMs: Math.min(untilMs, atMs) })
  }
  const few = loss === 'restore' && exempt('rolled-back-disk') ? HARMLESS : KINDS
  const kinds = few.filter(() => rng.below(4) === 0)
  for (let left = kinds.length === 0 ? 0 : 6 + rng.below(25); left > 0; left--) {
    const atMs = rng.below(untilMs)
    for (const step of drawn(rng, oneOf(rng, kinds), hosts)) {
      add(step.kind === 'wall' ? { ...step, broker: wrong } : step, atMs)
    }
  }
  if (loss === 'flip') {
    for (let left = 1 + rng.below(4); left > 0; left--) {
      const shares = { file: rng.float(), byte: rng.float(), bit: rng.below(8) }
      add({ kind: 'flip', broker: loser, ...shares }, rng.below(untilMs))
    }
  }
  const downMs = 1 + rng.below(rng.below(2) === 0 ? 300 : 10_000)
  if (loss === 'wipe') add({ kind: 'wipe', broker: loser, downMs }, rng.below(untilMs))
  if (loss === 'restore') {
    const atMs = rng.below(untilMs)
    add({ kind: 'copy', broker: loser }, atMs)
    if (rng.below(2) === 0) add({ kind: 'kill', broker: loser, downMs: 100 }, atMs + 500)
    add({ kind: 'restore', broker: loser, downMs }, atMs + 1000 + rng.below(15_000))
  }
  if (loss !== 'restore') planned.push(...aimed(rng, hosts, untilMs, loss))
  return planned
}

/** Only `unsure` and `missing` lose data. */
function aimed(
  rng: Prng,
  hosts: Hosts,
  untilMs: number,
  loss: Loss | undefined,
): readonly TimedStep[] {
  const harmless = AIMS.filter((aim) => aim !== 'unsure' && aim !== 'missing')
  const some = rng.below(2) === 0 ? 1 + rng.below(3) : 0
  const aims: Aim[] = Array.from({ length: some }, () => oneOf(rng, harmless))
  if (loss === 'log') aims.push('unsure')
  if (loss === 'files') aims.push('missing')
  return aims.map((aim) => {
    const steps = aimedSteps(rng, aim, hosts.brokers)
    return { kind: 'aimed', range: rng.float(), steps, atMs: rng.below(untilMs) }
  })
}

function drawn(rng: Prng, kind: Kind, hosts: Hosts): readonly ReplicationStep[] {
  const broker = rng.below(hosts.brokers)
  // Always longer than a lease, and often shorter than the client timeout.
  const forMs = 2500 + rng.below(rng.below(2) === 0 ? 4000 : 10_000)
  if (kind === 'alone') {
    const others = Array.from({ length: hosts.brokers }, (_, i) => i).filter((i) => i !== broker)
    const from = brokerHost(broker)
    const way = rng.below(3) === 0 ? 'one' : 'both'
    return others.map((to) => ({ kind: 'cut', from, to: brokerHost(to), way, forMs }))
  }
  if (kind === 'pause' && rng.below(2) === 0) {
    return [{ kind, broker, forMs, timersFirst: rng.below(2) === 0 }]
  }
  if (kind === 'full') return [{ kind, broker, forMs: 500 + rng.below(8000) }]
  if (kind === 'drain') return [{ kind, broker, forMs: 3000 + rng.below(15_000) }]
  const steps = randomFault(rng, kind, hosts, undefined) as readonly ReplicationStep[]
  return steps.map(ofRecords)
}

/**
 * Redirects an untargeted disk fault, which would nearly always hit the WAL, to a segment sync.
 * Recovery then finds readable data that is not durable.
 */
function ofRecords(step: ReplicationStep): ReplicationStep {
  if (step.kind !== 'fail-disk' || step.prefix !== '') return step
  return { ...step, operation: 'sync', prefix: 'topics' }
}
