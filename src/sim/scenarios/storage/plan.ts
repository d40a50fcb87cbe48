// Generates a storage test plan from a seed: settings, workload and timed faults. Plans are plain
// data so that they can be saved and shrunk. Each seed enables a subset of fault kinds (swarm
// testing), so that runs still make progress.

import { type Prng, prng } from '../../../base/prng.ts'
import { oneOf } from '../../faults/random.ts'
import type { OperationKind } from '../../ports/disk-faults.ts'
import type { ProducerPlan, SendStep } from '../../workloads/records/scripted.ts'

type FaultKind =
  | 'kill'
  | 'power-cut'
  | 'crash-at-operation'
  | 'fail-sync'
  | 'fail-write'
  | 'fail'
  | 'full'
  | 'slow'
  | 'reset'
  | 'wall'
  | 'stop'
  | 'rot'

type Step =
  /** Sends `records` records without waiting. `partition` is taken modulo the partition count. */
  | SendStep
  /** A new consumer reads the topic from its start to its current end. */
  | { readonly kind: 'read'; readonly topic: number }
  | { readonly kind: 'create'; readonly topic: number }
  | { readonly kind: 'delete'; readonly topic: number }
  /** Adds `by` partitions. */
  | { readonly kind: 'widen'; readonly topic: number; readonly by: number }
  /** Changes the topic's entry limit per segment. */
  | { readonly kind: 'alter'; readonly topic: number; readonly segmentEntries: number }
  /** The broker's process is killed; unsynced bytes stay readable. */
  | { readonly kind: 'kill'; readonly downMs: number }
  /** Cuts the power. `keep` says whether any unsynced changes survive. */
  | { readonly kind: 'power-cut'; readonly keep: 'some' | 'none'; readonly downMs: number }
  /** Crashes at the `operations`-th disk operation from now, which may be during recovery. */
  | {
      readonly kind: 'crash-at-operation'
      readonly operations: number
      readonly keep: 'all' | 'some' | 'none'
      readonly downMs: number
      /** Further crashes, each this many operations after the previous one. */
      readonly startsToo?: readonly number[]
    }
  /** The next sync, or write, below `prefix` fails. */
  | { readonly kind: 'fail-sync'; readonly prefix: string }
  | { readonly kind: 'fail-write'; readonly prefix: string }
  /** After `spared` matching operations succeed, the next `times` fail. */
  | {
      readonly kind: 'fail'
      readonly operation: OperationKind
      readonly prefix: string
      readonly spared: number
      readonly times: number
    }
  /** The disk is full for `forMs`. */
  | { readonly kind: 'full'; readonly forMs: number }
  | { readonly kind: 'slow'; readonly latencyMs: number; readonly forMs: number }
  | { readonly kind: 'reset' }
  /** The wall clock is set forward or back. */
  | { readonly kind: 'wall'; readonly byMs: number }
  /** A graceful stop, and a start after a while. */
  | { readonly kind: 'stop'; readonly downMs: number }
  /**
   * Flips a bit in a file under `prefix`; `file` and `byte` are fractions from 0 to 1. Happens
   * after a graceful stop, after killing an idle broker, or (topic files only) while it runs.
   */
  | {
      readonly kind: 'rot'
      readonly when: 'stopped' | 'killed' | 'running'
      readonly prefix: string
      readonly file: number
      readonly byte: number
      readonly bit: number
      readonly downMs: number
    }

/** `atMs` counts from the creation of the initial topics. Negative means before the first start. */
export type TimedStep = Step & { readonly atMs: number }

export interface StoragePlan {
  readonly seed: number
  readonly settings: {
    readonly walFileBytes: number
    readonly walFilesMax: number
    readonly blockBytes: number
    readonly flushAgeMs: number
    readonly cacheBytes: number
    readonly unflushedBytesMax: number
    readonly journalFileBytes: number
  }
  readonly topics: readonly {
    readonly partitions: number
    readonly segmentEntries: number
    /** Whether the topic is created before the first step. */
    readonly atOnce: boolean
  }[]
  readonly producers: readonly ProducerPlan[]
  readonly steps: readonly TimedStep[]
  /** The `wal_dir` of each start, repeating. Absent: the WAL stays in the data directory. */
  readonly walDirs?: readonly string[]
}

const KIB = 1024
const RUN_MS = 3000
const SEGMENT_ENTRIES = [5, 20, 100, 1_000_000] as const
const DAY_MS = 24 * 3600 * 1000
const CODECS = ['none', 'none', 'none', 'lz4', 'snappy', 'gzip', 'zstd'] as const
const PREFIXES = ['wal', 'wal', 'journal', 'topics', ''] as const
const FAILING: readonly OperationKind[] = [
  'open',
  'read',
  'read',
  'size',
  'truncate',
  'allocate',
  'makeDir',
  'list',
  'rename',
  'remove',
  'syncDir',
]
const FAULT_KINDS: readonly FaultKind[] = [
  'kill',
  'power-cut',
  'power-cut',
  'crash-at-operation',
  'crash-at-operation',
  'fail-sync',
  'fail-write',
  'fail',
  'fail',
  'full',
  'slow',
  'reset',
  'wall',
  'stop',
  'rot',
  'rot',
]

export function storagePlan(seed: number): StoragePlan {
  const rng = prng(seed)
  const topics = Array.from({ length: 2 + rng.below(3) }, (_, i) => ({
    partitions: 1 + rng.below(4),
    segmentEntries: oneOf(rng, SEGMENT_ENTRIES),
    atOnce: i < 2,
  }))
  const producers = Array.from({ length: 1 + rng.below(3) }, () => ({
    codec: oneOf(rng, CODECS),
    lingerMs: oneOf(rng, [0, 2, 5]),
    deliveryTimeoutMs: oneOf(rng, [150, 60_000, 60_000, 60_000]),
  }))
  const walFileBytes = oneOf(rng, [64, 128]) * KIB
  const unflushedBytesMax = oneOf(rng, [32, 64, 256]) * KIB
  return {
    seed,
    settings: {
      walFileBytes,
      walFilesMax: oneOf(rng, [2, 3, 6]),
      blockBytes: oneOf(rng, [1, 4, 16]) * KIB,
      flushAgeMs: oneOf(rng, [20, 100, 1000]),
      cacheBytes: unflushedBytesMax * 2,
      unflushedBytesMax,
      journalFileBytes: oneOf(rng, [16, 128]) * KIB,
    },
    topics,
    producers,
    steps: steps(rng, topics, producers.length),
  }
}

/** The names begin with `wal`, so that faults aimed at the WAL reach them. */
const WAL_DIRS = ['', 'wal-a', 'wal-b'] as const

/** A storage plan with more restarts, at most of which `wal_dir` is set, changed or removed. */
export function walDirPlan(seed: number): StoragePlan {
  const plan = storagePlan(seed)
  const rng = prng(prng(seed).u32())
  const restarts = (['stop', 'kill', 'power-cut', 'crash-at-operation'] as const).map((kind) => ({
    ...randomFault(rng, kind),
    atMs: rng.below(RUN_MS),
  }))
  return {
    ...plan,
    steps: [...plan.steps, ...restarts].sort((a, b) => a.atMs - b.atMs),
    walDirs: Array.from({ length: 7 }, () => oneOf(rng, WAL_DIRS)),
  }
}

function steps(rng: Prng, topics: StoragePlan['topics'], producers: number): readonly TimedStep[] {
  const kinds = FAULT_KINDS.filter(() => rng.below(3) === 0)
  const planned: Step[] = []
  for (let left = 10 + rng.below(30); left > 0; left--) {
    const topic = rng.below(topics.length)
    const { partitions } = topics[topic] as StoragePlan['topics'][number]
    planned.push({
      kind: 'send',
      producer: rng.below(producers),
      topic,
      partition: rng.below(partitions + (rng.below(3) === 0 ? 3 : 0)),
      records: 1 + rng.below(rng.below(8) === 0 ? 60 : 6),
      bytes: bytesOfRecords(rng),
      ...(rng.below(8) === 0 && { forged: true }),
    })
  }
  for (let left = 1 + rng.below(3); left > 0; left--)
    planned.push({ kind: 'read', topic: rng.below(topics.length) })
  for (let topic = 0; topic < topics.length; topic++) {
    // The first topic lives as long as the run.
    const changes = topic === 0 ? 0 : rng.below(4)
    for (let i = 0; i < changes; i++)
      planned.push({ kind: rng.below(2) === 0 ? 'create' : 'delete', topic })
  }
  for (let left = rng.below(3); left > 0; left--) {
    const topic = rng.below(topics.length)
    const segmentEntries = oneOf(rng, SEGMENT_ENTRIES)
    planned.push(
      rng.below(2) === 0
        ? { kind: 'widen', topic, by: 1 + rng.below(2) }
        : { kind: 'alter', topic, segmentEntries },
    )
  }
  if (kinds.length > 0) {
    for (let left = 1 + rng.below(6); left > 0; left--) {
      planned.push(randomFault(rng, oneOf(rng, kinds)))
    }
  }
  return planned
    .map((step) => ({ ...step, atMs: rng.below(RUN_MS) }))
    .sort((a, b) => a.atMs - b.atMs)
}

/** Record size, occasionally larger than a WAL file. */
function bytesOfRecords(rng: Prng): number {
  const kind = rng.below(60)
  if (kind === 0) return rng.below(120_000)
  return rng.below(kind < 10 ? 9000 : 300)
}

function randomFault(rng: Prng, kind: FaultKind): Step {
  const downMs = 1 + rng.below(200)
  const keep = rng.below(3) === 0 ? 'none' : 'some'
  const prefix = oneOf(rng, PREFIXES)
  switch (kind) {
    case 'kill':
    case 'stop':
      return { kind, downMs }
    case 'power-cut':
      return { kind, keep, downMs }
    case 'crash-at-operation':
      return {
        kind,
        operations: 1 + rng.below(rng.below(2) === 0 ? 20 : 200),
        keep: rng.below(3) === 0 ? 'all' : keep,
        downMs,
        startsToo: Array.from({ length: rng.below(3) }, () => 1 + rng.below(60)),
      }
    case 'fail-sync':
    case 'fail-write':
      return { kind, prefix }
    case 'fail':
      return {
        kind,
        operation: oneOf(rng, FAILING),
        prefix: rng.below(2) === 0 ? 'topics' : prefix,
        spared: rng.below(rng.below(2) === 0 ? 3 : 30),
        times: 1 + rng.below(3),
      }
    case 'full':
      return { kind, forMs: 1 + rng.below(600) }
    case 'slow':
      return { kind, latencyMs: 5 + rng.below(100), forMs: 1 + rng.below(600) }
    case 'reset':
      return { kind }
    case 'wall':
      return { kind, byMs: (rng.below(60) - 20) * DAY_MS }
    case 'rot': {
      const when = oneOf(rng, ['stopped', 'killed', 'running'])
      return {
        kind,
        when,
        prefix: when === 'running' ? 'topics' : prefix,
        file: rng.float(),
        byte: rng.float(),
        bit: rng.below(8),
        downMs,
      }
    }
  }
}
