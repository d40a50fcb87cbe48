// Builds metadata commands for tests: valid, stale, duplicate and invalid ones.

import assert from 'node:assert/strict'
import { type Prng, prng } from '../../src/base/prng.ts'
import type { Command, CommandOf, GivenEnd, ResultOf } from '../../src/core/metadata/commands.ts'
import { apply } from '../../src/core/metadata/machine.ts'
import { sizeScopeOf } from '../../src/core/metadata/own-ranges.ts'
import { pendingRemovalOf } from '../../src/core/metadata/pending-removals.ts'
import type { PolicyChanges } from '../../src/core/metadata/policy-codec.ts'
import { lastSegment } from '../../src/core/metadata/topic.ts'
import type {
  MetadataState,
  MetadataView,
  Placement,
  Range,
  Segment,
  Topic,
} from '../../src/core/metadata/types.ts'
import { type NodeId, nodeId, type TopicId, topicId } from '../../src/model/ids.ts'
import { POLICY_DEFAULTS, type TopicPolicy } from '../../src/model/topic/policy.ts'
import { dropOf, randomCompaction } from './metadata/random-compaction.ts'
import { randomStoreCommand } from './metadata/random-uploads.ts'

const NODES: readonly NodeId[] = [1, 2, 3, 4].map(node)

export function node(number: number): NodeId {
  return nodeId(String(number).padStart(32, '0'))
}
export function topic(number: number): TopicId {
  return topicId(number.toString(16).padStart(32, 'a'))
}

export function policy(changes: Partial<TopicPolicy> = {}): TopicPolicy {
  return { ...POLICY_DEFAULTS, replicationFactor: 1, minInsyncReplicas: 1, ...changes }
}

export function placement(token: string = 't', replicas: readonly NodeId[] = [node(1)]): Placement {
  return { replicas, token, stateDigest: token === '' ? '' : `digest-${token}` }
}

export function createTopic(
  changes: Partial<CommandOf<'CreateTopic'>> = {},
): CommandOf<'CreateTopic'> {
  const chosen = changes.policy ?? policy({ partitions: 8 })
  return {
    kind: 'CreateTopic',
    name: 'events',
    topicId: topic(1),
    policy: chosen,
    placement: Array.from({ length: chosen.ranges }, () => placement('')),
    creationToken: '',
    ifNotExists: false,
    system: false,
    timeMs: 1000,
    ...changes,
  }
}

/** An end for a range's open segment: so many entries, all offsets moved by as much. */
export function given(range: Range, entries: number): GivenEnd {
  const open = lastSegment(range)
  return {
    range: range.range,
    segment: open.segment,
    attempt: open.attempt,
    endEntry: entries,
    nextOffsets: open.firstOffsets.map((offset) => offset + entries),
  }
}

/** Applies commands made of the seed, calling `check` after each. */
export function randomRun(
  state: MetadataState,
  seed: number,
  steps: number,
  check: (command: Command, index: number) => void,
): void {
  const chance = prng(seed)
  const past: Command[] = []
  for (let index = state.appliedIndex + 1; index <= steps; index++) {
    const repeat = past.length > 0 && chance.below(6) === 0
    const command = repeat
      ? (past[chance.below(past.length)] as Command)
      : randomCommand(state, chance)
    apply(state, command, index)
    past.push(command)
    check(command, index)
  }
}

export function randomCommand(state: MetadataView, chance: Prng): Command {
  const topics = [...state.topics.values()]
  const one = topics[chance.below(topics.length + 1)]
  if (one === undefined) return randomCreate(chance)
  const topicId = chance.below(20) === 0 ? topic(99) : one.topicId
  const range = pick(chance, one.active) as Range
  const segments = range.segments
  const timeMs = chance.below(1e9)
  const pending = pendingRemovalOf(one)
  if (pending !== undefined && timeMs % 4 === 0) {
    const outcome = pick(chance, ['undo', 'undo', 'purge', 'expire'] as const) ?? 'undo'
    const { kind: removal, deadlineMs } = pending
    return { kind: 'EndRemoval', topicId, removal, deadlineMs, outcome }
  }
  if (timeMs % 97 === 0) {
    const undoWindow = { sinceMs: timeMs, deadlineMs: timeMs + 1000 }
    return timeMs % 3 === 0
      ? { kind: 'DeleteTopic', topicId, reserveEpochs: true, undoWindow }
      : {
          kind: 'AlterTopic',
          topicId,
          changes: { retentionMs: 1000 },
          seen: one.policy,
          undoWindow,
        }
  }
  switch (chance.below(29)) {
    case 28:
      return randomRecovery(topicId, range, chance)
    case 26:
    case 27:
      return randomStoreCommand(one, chance)
    case 0:
      return chance.below(4) === 0
        ? { kind: 'DeleteTopic', topicId, ...(one.version % 2 === 0 && { reserveEpochs: true }) }
        : alter(topicId, chance)
    case 1:
      return one.version % 3 === 0
        ? {
            kind: 'SeparatePartitions',
            topicId,
            changes: { tier: 'low' },
            seen: one.policy,
            isIdempotent: true,
          }
        : randomGrowth(one, timeMs, chance)
    case 2:
      return { kind: 'AllocateProducerIds', count: chance.below(2000) }
    case 3:
    case 4:
      return randomSplit(one, topicId, range, chance)
    case 5:
    case 6:
      return randomMerge(one, topicId, chance)
    case 7: {
      const { range: number, segment, attempt } = randomEnd(range, chance)
      const kind = range.segments.length % 2 === 0 ? 'MarkLeaderAcks' : 'CancelEnd'
      return { kind, topicId, range: number, segment, attempt }
    }
    case 8:
      return {
        kind: 'ReassignSegment',
        topicId,
        range: range.range,
        segment: (pick(chance, segments)?.segment ?? 0) + chance.below(2),
        change: chance.below(2) === 0 ? 'add' : 'drop',
        replica: pick(chance, NODES) as NodeId,
        seen: pick(chance, segments)?.replicas ?? [],
      }
    case 9:
    case 10: {
      const any = pick(chance, one.ranges) as Range
      const belowSegment = (pick(chance, any.segments)?.segment ?? 0) + chance.below(3)
      return chance.below(2) === 0
        ? { kind: 'DropSegments', topicId, range: any.range, belowSegment }
        : {
            ...dropOf(one, any, belowSegment),
            ...(timeMs % 4 > 0 && { scope: sizeScopeOf(one, any) }),
          }
    }
    case 14:
      return {
        kind: 'DropEmptySegments',
        topicId,
        range: range.range,
        belowSegment: chance.below(20),
      }
    case 15:
    case 16:
    case 17:
    case 18:
    case 19:
      return randomCompaction(one, NODES, chance)
    case 11: {
      const partition = chance.below(one.policy.partitions + 1)
      return {
        kind: 'SetLogStart',
        topicId,
        starts: [{ partition, offset: chance.below(100) }],
      }
    }
    case 12:
    case 13: {
      const { segment } = pick(chance, segments) as Segment
      const digest = pick(chance, ['', 'one', 'one', 'one', 'other']) as string
      return { kind: 'SettleSegment', topicId, range: range.range, segment, digest }
    }
    default: {
      const end = randomEnd(range, chance)
      if (chance.below(20) === 0) {
        const gap = 1 + chance.below(50)
        return {
          kind: 'ForceEnd',
          topicId,
          ...end,
          gap,
          placement: randomPlacement(chance),
          timeMs,
        }
      }
      return {
        kind: 'RollSegment',
        topicId,
        ...end,
        tailFrom: Math.max(0, end.endEntry + 1 - chance.below(4)),
        placement: randomPlacement(chance),
        timeMs,
      }
    }
  }
}

function randomCreate(chance: Prng): CommandOf<'CreateTopic'> {
  const partitions = 1 + chance.below(12)
  const rangeMode = chance.below(3) === 0 ? 'fixed' : 'auto'
  const ranges = rangeMode === 'fixed' ? 1 + chance.below(partitions) : 1
  const number = 1 + chance.below(5)
  return createTopic({
    name: `topic-${number}`,
    topicId: topic(chance.below(1e9)),
    policy: policy({
      partitions,
      rangeMode,
      ranges,
      ...(number > 1 && { cleanupPolicy: 'compact,delete' as const }),
    }),
    creationToken: chance.below(2) === 0 ? '' : `token-${chance.below(5)}`,
    ifNotExists: chance.below(2) === 0,
  })
}

function alter(topicId: TopicId, chance: Prng): Command {
  const changes: PolicyChanges[] = [
    { retentionMs: 1000 + chance.below(9) },
    { tier: 'critical' },
    {
      retentionMs: 1000,
      kafkaConfigs: { 'retention.ms': String(chance.below(9)), 'flush.ms': '1' },
    },
    { deletedKafkaConfigs: ['flush.ms'] },
    { retentionBytes: 2 ** 20 + chance.below(9) },
    { maxCompactionLagMs: 1000 + chance.below(9) },
    { minInsyncReplicas: 1 + chance.below(3), replicationFactor: 2 },
  ]
  return { kind: 'AlterTopic', topicId, changes: pick(chance, changes) as PolicyChanges }
}

/** Mostly the end of the open segment, sometimes of another, or with offsets that cannot be. */
function randomEnd(range: Range, chance: Prng): GivenEnd {
  const open = lastSegment(range)
  const entries = chance.below(4)
  const end = given(range, entries)
  switch (chance.below(10)) {
    case 0:
      return { ...end, attempt: Math.max(0, open.attempt + 1 - chance.below(3)) }
    case 1:
      return { ...end, segment: open.segment - 1 + chance.below(3) }
    case 2:
      return { ...end, nextOffsets: end.nextOffsets.slice(1) }
    case 3:
      return {
        ...end,
        nextOffsets: end.nextOffsets.map((offset) => Math.max(0, offset - 1 - entries)),
      }
    default:
      return end
  }
}

function randomSplit(one: Topic, topicId: TopicId, range: Range, chance: Prng): Command {
  const next = one.nextRange + (chance.below(8) === 0 ? 1 : 0)
  return {
    kind: 'SplitRange',
    topicId,
    ...randomEnd(range, chance),
    atPartition: range.firstPartition + chance.below(range.endPartition - range.firstPartition + 1),
    left: { range: next, ...randomPlacement(chance) },
    right: { range: next + 1, ...randomPlacement(chance) },
    timeMs: chance.below(1e9),
    ...(one.policy.retentionScope === 'range' && { isPending: true }),
  }
}

function randomMerge(one: Topic, topicId: TopicId, chance: Prng): Command {
  const at = chance.below(one.active.length)
  const left = one.active[at] as Range
  const right = one.active[at + 1] ?? (one.active[0] as Range)
  return {
    kind: 'MergeRange',
    topicId,
    left: randomEnd(left, chance),
    right: randomEnd(right, chance),
    child: { range: one.nextRange, ...randomPlacement(chance) },
    timeMs: chance.below(1e9),
  }
}

function randomPlacement(chance: Prng): Placement {
  const replicas = NODES.slice(0, chance.below(8) === 0 ? 0 : 1 + chance.below(3))
  return placement(`token-${chance.u32()}`, replicas)
}

function pick<T>(chance: Prng, from: readonly T[]): T | undefined {
  return from[chance.below(from.length)]
}

function randomGrowth({ topicId, policy, version }: Topic, timeMs: number, chance: Prng): Command {
  const partitions = policy.partitions + chance.below(5) - 1
  const growth = { topicId, partitions, placement: randomPlacement(chance), timeMs }
  const scaleRetention = chance.below(2) === 0
  if (version % 4 === 0)
    return { kind: 'AddPartitionsAt', ...growth, scaleRetention, firstOffset: 7 }
  return { kind: 'AddPartitions', ...growth, ...(scaleRetention && { scaleRetention }) }
}

function randomRecovery(topicId: TopicId, { range, segments }: Range, chance: Prng): Command {
  const { segment, replicas: seen, state, firstOffsets } = pick(chance, segments) as Segment
  const change = { range, segment, seen, replicas: NODES.slice(0, chance.below(3)) }
  const next = { successor: segment + 1, offset: Math.max(...firstOffsets) + chance.below(9) }
  const open = state === 'open' ? [{ ...change, ...next }] : []
  return {
    kind: 'RecoverTopic',
    topicId,
    sealed: state === 'open' ? [] : [change],
    open,
    timeMs: 1,
  }
}

/** A roll of `topic(1)` at the given end, with an empty tail. */
export function rollAt(end: GivenEnd, token?: string): CommandOf<'RollSegment'> {
  const next = { tailFrom: end.endEntry, placement: placement(token), timeMs: 5 }
  return { kind: 'RollSegment', topicId: topic(1), ...end, ...next }
}

/** Applies the command at the next index. */
export function run<C extends Command>(state: MetadataState, command: C): ResultOf<C['kind']> {
  return apply(state, command, state.appliedIndex + 1).result as ResultOf<C['kind']>
}

export function refused(result: { readonly ok: boolean }, code: string): void {
  assert.equal(result.ok ? 'ok' : (result as { code?: string }).code, code)
}
