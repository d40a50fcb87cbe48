// Compaction commands (docs/internals/storage.md#compaction).
//
//   BeginCompaction ──> the job writes its outputs ──> CommitCompaction: the inputs are obsolete
//                                 └──────────────────> AbortCompaction: the outputs are obsolete

import type { NodeId } from '../../model/ids.ts'
import {
  type CleanerCheckpoint,
  type CompactionState,
  NEVER_COMPACTED,
  overlap,
} from '../../model/topic/compaction.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import type {
  CommandOf,
  CompactedSegment,
  Refusal,
  Replacement,
  ResultOf,
  Step,
} from './commands.ts'
import { topicFault } from './invariants.ts'
import { policyInEffect } from './pending-removals.ts'
import { openSegment, refuse, withRanges } from './topic.ts'
import type { Range, Segment, Topic } from './types.ts'

const INITIAL: CompactionState = { nextGeneration: 1, jobs: [], checkpoints: [] }

export function checkpointOf(topic: Topic, partition: number): CleanerCheckpoint {
  return topic.compaction?.checkpoints[partition] ?? NEVER_COMPACTED
}

/** For a topic with one range. It changes with each compaction. */
export function compactionGeneration({ ranges }: Topic): number {
  return ranges[0]?.segments[0]?.generation ?? 0
}

/** The partition's first offset that is neither compacted nor deleted. */
export function firstDirtyOffset(topic: Topic, partition: number): number {
  return Math.max(checkpointOf(topic, partition).cleanOffset, topic.logStartOffsets[partition] ?? 0)
}

/** The number of replicas that outputs need so that redundancy does not drop. */
export function replicasNeeded({ policy }: Topic, inputs: readonly Segment[]): number {
  const maxReplicas = inputs.reduce((count, { replicas }) => Math.max(count, replicas.length), 1)
  return Math.min(policy.replicationFactor, maxReplicas)
}

/**
 * Finds a replica of the outputs that holds no segment of the topic any more. A drain or a repair has
 * moved its data away, so it may be gone. The topic's shard does not know the brokers' roles.
 */
export function departedReplica(
  { ranges }: Topic,
  replacements: readonly Replacement[],
): NodeId | undefined {
  const holders = new Set(
    ranges.flatMap(({ segments }) => segments.flatMap((segment) => segment.replicas)),
  )
  return replacements
    .flatMap(({ outputs }) => outputs.flatMap(({ replicas }) => replicas))
    .find((node) => !holders.has(node))
}

export function beginCompaction(
  topic: Topic,
  command: CommandOf<'BeginCompaction'>,
): Step<ResultOf<'BeginCompaction'>> {
  const { nextGeneration: generation, jobs, checkpoints } = topic.compaction ?? INITIAL
  if (jobs.some((job) => overlap(job, command))) return conflict(topic, 'another job is running')
  const { firstPartition, endPartition, outputs, owner } = command
  const job = { firstPartition, endPartition, outputs, owner, generation }
  const compaction = { nextGeneration: generation + outputs, jobs: [...jobs, job], checkpoints }
  const changed = { ...topic, version: topic.version + 1, compaction }
  return { result: { ok: true, answer: { topic: changed, generation } }, topic: changed }
}

export function abortCompaction(
  topic: Topic,
  { generation }: CommandOf<'AbortCompaction'>,
): Step<ResultOf<'AbortCompaction'>> {
  const state = topic.compaction ?? INITIAL
  const jobs = state.jobs.filter((job) => job.generation !== generation)
  const result = { ok: true, answer: {} } as const
  if (jobs.length === state.jobs.length) return { result }
  return { result, topic: { ...topic, version: topic.version + 1, compaction: { ...state, jobs } } }
}

export function commitCompaction(
  topic: Topic,
  command: CommandOf<'CommitCompaction'>,
): Step<ResultOf<'CommitCompaction'>> {
  const state = topic.compaction ?? INITIAL
  const job = state.jobs.find(({ generation }) => generation === command.generation)
  if (job === undefined) return conflict(topic, 'the job has ended')
  if (!isCompacted(policyInEffect(topic))) return conflict(topic, 'the cleanup policy has changed')
  if (command.checkReplicas && departedReplica(topic, command.replacements) !== undefined)
    return conflict(topic, 'a replica of the output has left the topic')
  const ranges = replaceSegments(topic, command.replacements)
  if (typeof ranges === 'string') return conflict(topic, ranges)
  const checkpoints = topic.logStartOffsets.map(
    (_, partition) =>
      command.checkpoints[partition - job.firstPartition] ?? checkpointOf(topic, partition),
  )
  const compaction = { ...state, jobs: state.jobs.filter((other) => other !== job), checkpoints }
  const changed = { ...withRanges(topic, ranges), compaction }
  const fault = topicFault(changed)
  if (fault !== undefined) return { result: refuse('INTERNAL', `invalid compaction: ${fault}`) }
  return { result: { ok: true, answer: {} }, topic: changed }
}

/** Returns the new ranges, or the reason for a refusal. */
function replaceSegments(topic: Topic, replacements: readonly Replacement[]): Range[] | string {
  const ranges = new Map(topic.ranges.map((range) => [range.range, range]))
  let needed = 1
  for (const { range: number, inputs, outputs } of replacements) {
    const range = ranges.get(number)
    if (range === undefined || inputs.some((input, i) => range.segments[i]?.segment !== input)) {
      return 'retention has dropped an input'
    }
    needed = Math.max(needed, replicasNeeded(topic, range.segments.slice(0, inputs.length)))
    const segments = [...outputs.map(sealedSegment), ...range.segments.slice(inputs.length)]
    if (segments.length === 0) ranges.delete(number)
    else ranges.set(number, { ...range, segments })
  }
  const outputs = replacements.flatMap((replacement) => replacement.outputs)
  if (outputs.some(({ replicas }) => replicas.length < needed)) return 'redundancy would drop'
  return [...ranges.values()]
}

function sealedSegment(output: CompactedSegment): Segment {
  const { segment, firstOffsets, replicas, openedAtMs } = output
  const placement = { replicas, token: '', stateDigest: '' }
  return {
    ...openSegment(segment, firstOffsets, placement, openedAtMs),
    ...output,
    state: 'sealed',
  }
}

function conflict({ name }: Topic, reason: string): { result: Refusal } {
  return { result: refuse('METADATA_CONFLICT', `cannot compact '${name}': ${reason}`) }
}
