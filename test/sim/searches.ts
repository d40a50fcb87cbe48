// What each scenario promises, which plans sample it, and which events its runs must reach.

import assert from 'node:assert/strict'
import { OFFSETS_TOPIC } from '../../src/model/topic/system-topics.ts'
import type { GroupPlan } from '../../src/sim/checkers/group-history.ts'
import { combinedPlan, widePlan } from '../../src/sim/scenarios/combined/plan.ts'
import { halfFailuresPlan } from '../../src/sim/scenarios/half-failures/plan.ts'
import { STEP_KINDS } from '../../src/sim/scenarios/history/plan.ts'
import type { Plan } from '../../src/sim/scenarios/run.ts'
import { serversPlan, zonesPlan } from '../../src/sim/scenarios/zones/plan.ts'
import type { CombinedPlan } from '../../src/sim/workloads/plan.ts'
import type { ScenarioName } from './scenarios.ts'

type Counts = Readonly<Record<string, number>>

export interface Search {
  readonly promise: string
  /** The kept seeds are selected from 1 to this. */
  readonly seeds: number
  /** Seeds or plans. */
  readonly sample: readonly (number | Plan)[]
  /** The least mean count of an event in a run. */
  readonly perRun: Counts
  /** Events that must occur in the sample, and those that need the kept seeds. */
  readonly inSample?: readonly string[]
  readonly inSoak?: readonly string[]
  readonly check?: (count: (event: string) => number) => void
}

const WRONG_VERDICTS = ['declare-down', 'closed-port', 'block']

const FAULTS = [
  'partition',
  'cut',
  'slow-link',
  'lossy-link',
  'reset',
  'half-open',
  'unansweredDials',
  'pause',
  'kill',
  'power-cut',
  'power cut of all',
  'crash-at-operation',
  'stop',
  'wall',
  'slow-disk',
  'fail-disk',
]

export const SEARCHES: Readonly<Record<ScenarioName, Search>> = {
  storage: {
    promise: 'disk faults lose no acknowledged records and create no spurious ones',
    seeds: 2000,
    sample: seedsUpTo(20),
    perRun: { acknowledged: 20 },
  },
  'wal-dir': {
    promise: 'disk faults lose no acknowledged records while wal_dir changes between starts',
    seeds: 500,
    sample: seedsUpTo(6),
    perRun: { acknowledged: 20 },
    inSample: ['moves of the WAL'],
  },
  cluster: {
    promise: 'broker guarantees hold under network, host and clock faults',
    seeds: 200,
    sample: [1],
    perRun: { 'virtual seconds': 60 },
    inSoak: [
      ...FAULTS,
      'lasting cut',
      'cutShort',
      'stalls',
      'timeouts',
      'power cut of several',
      'wipe',
      'restore',
      'move',
      'hand-over',
    ],
    check: (count) => {
      assert.equal(count('seeds below 500 operations'), 0)
      assert.ok(count('answered') > 0.8 * count('operations'))
    },
  },
  membership: {
    promise: 'membership converges and metadata follows the ring as brokers join and leave',
    seeds: 100,
    sample: [1],
    perRun: { moves: 10 },
    inSoak: [
      ...FAULTS,
      'join',
      'retire',
      'replace',
      'mistake',
      'drain',
      'undrain',
      'remove',
      'mass-restart',
      'lasting cut',
      'lostPackets',
      'doubledPackets',
      'overtakenPackets',
    ],
    check: (count) => assert.ok(count('answered') > 0.6 * count('operations')),
  },
  replication: {
    promise: 'acknowledged records survive broker faults and match on all replicas',
    seeds: 150,
    sample: [1],
    perRun: { 'virtual seconds': 60, segments: 20, 'durability checks': 10 },
    inSample: ['idempotent Kafka batches', 'retried Kafka batches'],
    inSoak: [
      'plain Kafka batches',
      ...FAULTS,
      ...WRONG_VERDICTS,
      'cutShort',
      'power cut of several',
      'wipe',
      'restore',
      'full',
      'flip',
      'flip-log',
      'lose-files',
      'drain',
      'aimed',
      'topics deleted',
    ],
    check: (count) => {
      assert.equal(count('seeds below 500 operations'), 0)
      assert.ok(count('acknowledged') > 0.4 * count('operations'))
    },
  },
  elastic: {
    promise: 'no record is lost, duplicated or reordered while ranges split and merge',
    seeds: 40,
    sample: [3],
    perRun: {
      splits: 5,
      merges: 5,
      'system topic resizes': 5,
      'group records': 5,
      acknowledged: 5,
    },
  },
  undo: {
    promise: 'an undo keeps every acknowledged record, and a purge leaves no segment file',
    seeds: 100,
    sample: [
      {
        seed: 1,
        steps: [
          {
            topic: 'compacted',
            mistake: 'deletion',
            transaction: 'commit',
            beside: [],
            during: ['power cut', 'drain'],
            ending: 'undo',
            broker: 0,
          },
          {
            topic: 'tiered',
            mistake: 'lower retention',
            transaction: 'none',
            beside: [],
            during: ['backup'],
            ending: 'purge',
            broker: 0,
          },
        ],
      },
    ],
    perRun: { acknowledged: 30 },
    inSample: ['transactions committed in a window', 'compacted records', 'restores'],
  },
  history: {
    promise: 'a long history moves only when it must, is copied once, and leaves room for writes',
    seeds: 60,
    sample: [
      { seed: 2, steps: [{ kind: 'replace', broker: 0, crash: { afterMs: 3000, broker: 0.9 } }] },
    ],
    perRun: { acknowledged: 250, 'dropped replicas': 20, 'KiB copied': 1000 },
    inSample: [
      'records removed from expiring',
      'records removed from compacted',
      'crashes in mid-copy',
    ],
    inSoak: STEP_KINDS,
  },
  zones: {
    promise: 'everything keeps working after any loss that the cluster has called safe',
    seeds: 45,
    sample: [{ ...zonesPlan(1), steps: zonesPlan(1).steps.slice(0, 2) }],
    perRun: { acknowledged: 200 },
    inSoak: [
      'stop-when-caught-up',
      'can-stop',
      'lose-margin',
      'lose-zone',
      'drain-and-crash',
      'drain-and-stop',
      'replace-three',
      'decommission',
      'restart-all',
      'losses of 2',
    ],
  },
  servers: {
    promise: 'the same holds for whole servers, and no replicas or voters share one',
    seeds: 15,
    sample: [{ ...serversPlan(5), steps: serversPlan(5).steps.slice(0, 2) }],
    perRun: { acknowledged: 200 },
    inSoak: [
      'add-core',
      'remove-core',
      'undo-core-drain',
      'can-stop',
      'decommission',
      'restart-all',
    ],
  },
  'half-failures': {
    promise: 'topics pause once and the margin stays true while a broker or a link half works',
    seeds: 60,
    sample: [
      {
        ...halfFailuresPlan(7),
        steps: halfFailuresPlan(7)
          .steps.slice(0, 1)
          .map((step) => ({ ...step, forMs: 15_000 })),
      },
    ],
    perRun: { acknowledged: 1000, 'Kafka writes': 10, crash: 1, freeze: 1 },
    inSoak: [
      'hung-disk',
      'closed-port',
      'large-packets',
      'partial-cut',
      'cut-off',
      'no-datagrams',
      'stops during a fault',
    ],
  },
  recovery: {
    promise: 'after a lost majority, every record is readable, exported or reported',
    seeds: 42,
    sample: [1],
    perRun: {},
    inSample: ['lost', 'exported', 'refused returns', 'earlier crashes'],
    inSoak: ['interrupted recoveries', 'earlier cuts'],
  },
  groups: {
    promise: 'a group has one owner per partition and skips nothing while members and brokers fail',
    seeds: 100,
    sample: [1],
    perRun: { delivered: 300 },
    inSoak: [
      'worker leave',
      'worker crash',
      'worker suspend',
      'partition',
      'kill',
      'power-cut',
      'recreate',
      'add-partitions',
      'revoked: lost',
      'delayed commits',
      ...WRONG_VERDICTS,
    ],
  },
  jobs: {
    promise: 'run skips no record, keeps keys in order, and keeps its progress through deploys',
    seeds: 60,
    sample: [1],
    perRun: { 'jobs finished': 200, 'jobs retried': 20 },
    inSoak: [
      'job deploys',
      'job crashes',
      'clean hand-overs',
      'crashing jobs found',
      'jobs compacted',
      'calls that an outage fails',
      'calls that an outage crashes',
      'blocked workers',
      'jobs read without progress',
    ],
  },
  schedules: {
    promise: 'a scheduled record arrives once, in order and never early, unless it is cancelled',
    seeds: 30,
    sample: [12, 3],
    perRun: {
      'delivered records': 200,
      'calls answered cancelled': 50,
      'calls answered too-late': 10,
    },
    inSample: [
      'log compactions',
      'rebuilt indexes',
      'firings by a follower',
      'restored logs',
      'undone deletions',
      'wrong-clock',
      'splits',
    ],
    inSoak: [
      'compactions during a load',
      'merges',
      'added partitions',
      'power cut of all',
      'full',
      'wipe',
      ...WRONG_VERDICTS,
    ],
  },
  webhooks: {
    promise: 'an id is stored once while senders race and crash, brokers fail and ranges change',
    seeds: 60,
    sample: [1],
    perRun: { 'webhooks stored': 200, 'duplicate ids': 200 },
    inSoak: ['conflicting ids', 'sender crashes', 'splits', 'merges', 'kill', 'power-cut'],
  },
  compaction: {
    promise:
      'consumers of a compacted topic see the newest values while brokers fail and ranges change',
    seeds: 60,
    sample: [1],
    perRun: { generations: 3 },
    inSoak: ['crashes at an output'],
  },
  combined: {
    promise:
      'consumers miss only records that the topic policy removes, and expired data is deleted',
    seeds: 60,
    sample: [everyClusterStep(), everyTransaction(), 40010004],
    perRun: {
      acknowledged: 100,
      'native records': 100,
      'kafka records': 100,
      'pipeline outputs': 100,
    },
    inSample: [
      'plain Kafka batches',
      'idempotent Kafka batches',
      'deletions',
      'policy changes',
      'added partitions',
      'splits',
      'merges',
      'drain',
      'full',
      'degraded brokers',
      'wrong-clock',
      'kill',
      'races',
      'resets to earliest',
      'resets to latest',
      'member crash',
      'member pause',
      'runs with small pools',
      'committed transactions',
      'aborted transactions',
      'skipped aborted batches',
      'fetched pages of aborts',
      'unstable offsets',
      'commits that race with a successor',
      'commits that race with a crash',
      'mixed records',
      'stale commits',
      'restored records',
      'restored transfers',
      'corrupted objects',
      'producers that stay fenced',
      'chain steps',
      'late answers',
      'unknown outcomes',
      'exports',
      'revocations',
    ],
    inSoak: ['excluded brokers', 'limits per partition', ...WRONG_VERDICTS],
  },
  wide: {
    promise: 'brokers that keep only some topics serve all of them, and delete none',
    seeds: 20,
    sample: [withFewWorkloads(widePlan(1))],
    perRun: {
      acknowledged: 100,
      'partial views checked': 1000,
      'short-lived topics': 5,
      listings: 5,
    },
  },
}

export function seedsUpTo(last: number): number[] {
  return Array.from({ length: last }, (_, i) => i + 1)
}

/** Four brokers, every kind of group, and each kind of step at a time when it has its effect. */
function everyClusterStep(): CombinedPlan {
  const plan = withFewWorkloads(combinedPlan(9))
  const groups = combinedPlan(9).groups.map((group): GroupPlan => {
    if (group.kind !== 'native') return group
    const onOffsetOutOfRange = group.name === 'tail' ? 'earliest' : 'latest'
    return { ...group, topics: ['plain'], members: 1, startMs: 0, onOffsetOutOfRange }
  })
  const steps: CombinedPlan['steps'] = [
    { atMs: 1000, kind: 'slow-broker', broker: 1, latencyMs: 500, forMs: 7000 },
    { atMs: 9000, kind: 'member', group: 'tail', action: 'close', forMs: 4000 },
    { atMs: 9000, kind: 'member', group: 'skip', action: 'close', forMs: 4000 },
    { atMs: 10_000, kind: 'race', topic: 'keyed', journalMs: 300 },
    { atMs: 12_000, kind: 'delete-records', topic: 'plain', share: 1 },
    { atMs: 13_000, kind: 'member', group: 'mixed', slot: 0, action: 'close', forMs: 2000 },
    { atMs: 14_000, kind: 'add-partitions', topic: 'aged', count: 2 },
    {
      atMs: 16_000,
      kind: 'alter',
      topic: 'aged',
      to: { cleanupPolicy: 'delete', retentionMs: 1000 },
    },
    { atMs: 18_000, kind: 'split', topic: OFFSETS_TOPIC, share: 0 },
    { atMs: 18_000, kind: 'race', topic: 'keyed', journalMs: 300 },
    { atMs: 20_000, kind: 'member', group: 'classic', slot: 0, action: 'crash', forMs: 1000 },
    { atMs: 21_000, kind: 'member', group: 'tail', action: 'pause', forMs: 1000 },
    { atMs: 22_000, kind: 'wrong-clock', byMs: 3_600_000, forMs: 5000 },
    { atMs: 24_000, kind: 'merge', topic: OFFSETS_TOPIC, share: 0 },
    { atMs: 25_000, kind: 'drain', broker: 2, forMs: 4000 },
    { atMs: 29_000, kind: 'full', broker: 3, forMs: 2000 },
    { atMs: 31_000, kind: 'fault', fault: { kind: 'kill', broker: 0, downMs: 2000 } },
  ]
  const writers = { aged: 'plain', keyed: 'idempotent' } as const
  const topics = plan.topics.map((topic) =>
    topic.name === 'aged' || topic.name === 'keyed'
      ? { ...topic, kafka: writers[topic.name] }
      : topic,
  )
  return { ...plan, topics, groups, steps }
}

/** Transactions, the SDK's loops and backups on one broker, where they cost least. */
function everyTransaction(): CombinedPlan {
  const plan = combinedPlan(20)
  const kinds = ['fence', 'crash', 'backup', 'store-outage']
  return {
    ...plan,
    groups: [],
    objectStore: { latencyMs: 20, failures: 0.1, corruption: 0.2 },
    steps: [
      ...plan.steps.filter(({ kind }) => kinds.includes(kind)),
      { atMs: 0, kind: 'aborts', count: 300 },
    ],
  }
}

function withFewWorkloads(plan: CombinedPlan): CombinedPlan {
  const { objectStore: _, ...rest } = plan
  const topics = plan.topics.map((topic) => ({
    ...topic,
    policy: { ...topic.policy, remoteStorage: 'disabled' as const },
  }))
  return {
    ...rest,
    topics,
    groups: plan.groups.slice(0, 1),
    hasTransactions: false,
    hasChain: false,
  }
}
