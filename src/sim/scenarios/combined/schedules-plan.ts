// The plan of the scenario `schedules`: scheduled delivery on one, three or five brokers. Each run
// leaves out a random part of the faults and episodes, so that the others occur more often.

import { type Prng, prng } from '../../../base/prng.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { FILE_LOSSES } from '../../faults/lost-files.ts'
import { type FaultKind, oneOf, randomFault } from '../../faults/random.ts'
import type { DataFault, Fault } from '../../faults/steps.ts'
import { drawnClock } from '../../ports/machine-clock.ts'
import {
  type CombinedPlan,
  FAULTS_END_MS,
  FORGETTING_MS,
  SCHEDULING_HOSTS,
  type TimedStep,
  SCHEDULED_TOPIC as topic,
} from '../../workloads/plan.ts'
import { drawHalfFailureStep, drawStoreSteps, drawVerdictSteps } from './episodes.ts'
import { bareSetup } from './plan.ts'

const FAULTS: readonly FaultKind[] = [
  'kill',
  'stop',
  'power-cut',
  'crash-at-operation',
  'pause',
  'partition',
  'cut',
  'slow-link',
  'lossy-link',
  'reset',
  'reset-after',
  'half-open',
  'slow-disk',
  'fail-disk',
]

interface Draw {
  readonly rng: Prng
  readonly brokers: number
  readonly broker: number
  readonly forMs: number
}

/** `atMs` counts from the start of the episode. */
type Episode = (draw: Draw) => readonly TimedStep[]

const EPISODES: Readonly<Record<string, Episode>> = {
  'full disks': ({ rng, brokers, broker, forMs }) =>
    oneOf(rng, [[broker], [...Array(brokers).keys()]]).map((each) => ({
      atMs: 0,
      kind: 'full',
      broker: each,
      forMs,
    })),
  drain: ({ brokers, broker, forMs }) =>
    brokers > 3 ? [{ atMs: 0, kind: 'drain', broker, forMs: 2 * forMs }] : [],
  'wrong clock': ({ rng, brokers, forMs }) => {
    const byMs = oneOf(rng, [-1, 1]) * oneOf(rng, [2000, 60_000, 30 * 86_400_000])
    const isOutvoted = exempt('one-wrong-clock', brokers >= 3)
    return isOutvoted ? [{ atMs: 0, kind: 'wrong-clock', byMs, forMs: 3 * forMs }] : []
  },
  resize: ({ rng }) => [
    { atMs: 0, kind: 'split', topic, share: rng.float() },
    { atMs: rng.below(8000), kind: oneOf(rng, ['split', 'merge']), topic, share: rng.float() },
  ],
  'add partitions': () => [{ atMs: 0, kind: 'add-partitions', topic, count: 1 }],
  deletion: ({ forMs }) => [{ atMs: 0, kind: 'delete-and-undo', forMs }],
}

const COMPACTIONS: Readonly<Record<string, Episode>> = {
  plain: ({ rng }) => compaction(rng, 0),
  'during a backup': ({ rng }) => [
    { atMs: rng.below(3000), kind: 'backup' },
    ...compaction(rng, 0),
  ],
  'during a load': ({ rng, broker }) => [
    fault(0, { kind: 'stop', broker, downMs: 10 }),
    { atMs: 0, kind: 'slow-load', broker, readMs: 100 + rng.below(600), forMs: 10_000 },
    ...compaction(rng, rng.below(3000)),
  ],
}

export function schedulesPlan(seed: number): CombinedPlan {
  const rng = prng(seed)
  const brokers = oneOf(rng, [1, 3, 3, 5])
  const setup = {
    ...bareSetup(brokers),
    brokers: Array.from({ length: brokers }, () => drawnClock(rng)),
    wrongClock: rng.below(brokers),
  }
  const hosts = { brokers, clients: SCHEDULING_HOSTS }
  const faults = FAULTS.filter(() => rng.below(3) === 0).map(
    (kind): Episode =>
      ({ forMs }) =>
        randomFault(rng, kind, hosts, undefined).map((step) =>
          fault(0, 'forMs' in step ? { ...step, forMs: Math.min(step.forMs, 2 * forMs) } : step),
        ),
  )
  const episodes = Object.values(EPISODES).filter(() => rng.below(3) > 0)
  const steps = [...some(rng, brokers, faults), ...some(rng, brokers, episodes)]
  steps.push(...some(rng, brokers, Object.values(COMPACTIONS), rng.below(5)))
  if (brokers >= 3 && rng.below(2) === 0) steps.push(...some(rng, brokers, [diskLoss], 1))
  if (brokers >= 3 && rng.below(4) === 0) steps.push(drawHalfFailureStep(rng, setup))
  const hasStore = rng.below(2) === 0
  if (hasStore) steps.push(...drawStoreSteps(rng))
  steps.push(...drawVerdictSteps(seed, brokers))
  return {
    ...setup,
    seed,
    hasSchedules: true,
    ...(hasStore && {
      objectStore: { latencyMs: oneOf(rng, [20, 300]), failures: oneOf(rng, [0, 0.1]) },
    }),
    steps: steps.filter(({ atMs }) => atMs < FAULTS_END_MS).sort((a, b) => a.atMs - b.atMs),
  }
}

function some(
  rng: Prng,
  brokers: number,
  episodes: readonly Episode[],
  count: number = 3 + rng.below(8),
): TimedStep[] {
  return Array.from({ length: episodes.length === 0 ? 0 : count }, () => {
    const startMs = rng.below(FAULTS_END_MS - 4000)
    const draw = { rng, brokers, broker: rng.below(brokers), forMs: 200 + rng.below(5000) }
    return oneOf(rng, episodes)(draw).map((step) => ({ ...step, atMs: startMs + step.atMs }))
  }).flat()
}

/** The brokers note the log's end at the first leap, and forget what has ended below it at the second. */
function compaction(rng: Prng, atMs: number): TimedStep[] {
  const forgetsMs = atMs + rng.below(2000)
  return [
    { atMs, kind: 'leap', byMs: oneOf(rng, [30_000, FORGETTING_MS]) },
    { atMs: forgetsMs, kind: 'leap', byMs: FORGETTING_MS },
    { atMs: forgetsMs + rng.below(500), kind: 'compact-log' },
  ]
}

/** The first broker is the others' seed, and would found a new cluster. */
function diskLoss({ rng, brokers, forMs }: Draw): TimedStep[] {
  const broker = exempt('one-disk-lost', 1 + rng.below(brokers - 1))
  const flip = { broker, file: rng.float(), byte: rng.float(), bit: rng.below(8) }
  return oneOf<TimedStep[]>(rng, [
    [{ atMs: 0, kind: 'replace', broker, downMs: forMs, removedAfterMs: rng.below(15_000) }],
    [{ atMs: 0, kind: 'replace', broker, downMs: 10, removedAfterMs: 0 }],
    [fault(0, { kind: 'flip', ...flip })],
    [
      fault(0, { kind: 'kill', broker, downMs: forMs }),
      fault(1, { kind: 'lose-files', broker, loss: oneOf(rng, FILE_LOSSES) }),
    ],
  ])
}

function fault(atMs: number, step: Fault | DataFault): TimedStep {
  return { atMs, kind: 'fault', fault: step }
}
