// The plan of the scenario `compaction`: the keys of one topic are overwritten and deleted while
// brokers fail and ranges change.

import type { Prng } from '../../../base/prng.ts'
import { prng } from '../../../base/prng.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { oneOf } from '../../faults/random.ts'
import { brokerHost } from '../../settings.ts'
import type { CombinedPlan, Step } from '../../workloads/plan.ts'
import { bareSetup } from './plan.ts'

const BROKERS = 4
const TOPIC = 'changelog'
const KINDS = [
  'crash',
  'outage',
  'crash-at-output',
  'isolate',
  'split',
  'merge',
  'compact',
] as const

export function compactionPlan(seed: number): CombinedPlan {
  const rng = prng(seed)
  const policy = {
    partitions: 4,
    segmentEntries: 3 + rng.below(6),
    segmentBytes: MIB,
    segmentMs: 10_000,
    deleteRetentionMs: 5000,
    minCleanableRatio: 0.2,
    minCompactionLagMs: 1500 * rng.below(2),
    retentionMs: 20_000,
    retentionBytes: -1,
    cleanupPolicy: seed % 3 === 0 ? 'compact,delete' : 'compact',
  } as const
  return {
    ...bareSetup(BROKERS),
    seed,
    // Slow, so that faults hit running jobs.
    compaction: { memoryBytes: seed % 2 === 0 ? 400 : 65_536, bytesPerSecond: 50_000 },
    topics: [
      {
        name: TOPIC,
        policy,
        valueBytes: 10,
        codec: oneOf(rng, ['gzip', 'none']),
        hasOwnTimestamps: true,
      },
    ],
    checkedCompaction: TOPIC,
    steps: Array.from({ length: 14 }, (_, i) => {
      const atMs = 2000 * (i + rng.float())
      return drawSteps(rng).map((step) => ({ ...step, atMs }))
    }).flat(),
  }
}

function drawSteps(rng: Prng): Step[] {
  const kind = oneOf(rng, KINDS)
  const broker = rng.below(BROKERS)
  switch (kind) {
    case 'crash':
    case 'outage': {
      const downMs = [kind === 'crash' ? 100 : 6000]
      return [
        { kind: 'fault', fault: { kind: 'power-cut', brokers: [broker], keep: 'some', downMs } },
      ]
    }
    case 'crash-at-output':
      return [{ kind, broker, afterMs: rng.below(16) }]
    case 'isolate':
      // Clients still reach it.
      return Array.from({ length: BROKERS - 1 }, (_, i) => {
        const [from, to] = [brokerHost(broker), brokerHost((broker + 1 + i) % BROKERS)]
        return { kind: 'fault', fault: { kind: 'cut', from, to, way: 'both', forMs: 5000 } }
      })
    case 'split':
    case 'merge':
      return [{ kind, topic: TOPIC, share: rng.float() }]
    case 'compact':
      return [{ kind, topic: TOPIC }]
  }
}
