// Random compaction and retention commands, as a broker would derive them from a topic.

import type { Prng } from '../../../src/base/prng.ts'
import { firstFrom, outputCount, type Plan, planJobs } from '../../../src/broker/compaction/plan.ts'
import type { Command, CommandOf } from '../../../src/core/metadata/commands.ts'
import { segmentsOf } from '../../../src/core/metadata/lookup.ts'
import type { Range, Topic } from '../../../src/core/metadata/types.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { storageNumber } from '../../../src/model/segment/key.ts'
import {
  type CompactionJob,
  NEVER_COMPACTED,
  partitionsOf,
} from '../../../src/model/topic/compaction.ts'
import { retentionLimits } from '../../../src/model/topic/policy.ts'

const NOW = { earliestMs: 1e9, latestMs: 1e9, uptimeMs: 1e9 }

export function dropOf(
  topic: Topic,
  { range, segments }: Range,
  belowSegment: number,
): CommandOf<'DropSegments'> {
  const { retentionMs, retentionBytes } = retentionLimits(topic.policy)
  const named = segments.filter(({ segment }) => segment < belowSegment).map(storageNumber)
  const seen = { segments: named, retentionMs, retentionBytes }
  return { kind: 'DropSegments', topicId: topic.topicId, range, belowSegment, seen }
}

/** The next step of a job: usually its commit if one is running, and otherwise its beginning. */
export function randomCompaction(topic: Topic, nodes: readonly NodeId[], chance: Prng): Command {
  const { topicId, compaction } = topic
  const job = compaction?.jobs[0]
  const plans = planJobs(topic, NOW, { assumeSettled: true })
  const plan = plans.find((one) => one.firstPartition === job?.firstPartition) ?? plans[0]
  if (plan === undefined || chance.below(10) === 0)
    return { kind: 'AbortCompaction', topicId, generation: job?.generation ?? 1 }
  if (
    job?.firstPartition === plan.firstPartition &&
    job.endPartition === plan.endPartition &&
    job.outputs >= outputCount(plan)
  ) {
    const commit = commitOf(plan, job, nodes.slice(0, 1 + chance.below(nodes.length)))
    return chance.below(2) === 0 ? commit : { ...commit, checkReplicas: true }
  }
  if (job !== undefined && chance.below(2) === 0)
    return { kind: 'AbortCompaction', topicId, generation: job.generation }
  const { firstPartition, endPartition } = plan
  const fields = { firstPartition, endPartition, outputs: outputCount(plan) + 3 }
  return { kind: 'BeginCompaction', topicId, ...fields, owner: nodes[0] as NodeId }
}

function commitOf(plan: Plan, job: CompactionJob, replicas: readonly NodeId[]) {
  const { topic } = plan
  let generation = job.generation
  const replacements = plan.ranges.map(({ range, inputs, outputs }) => ({
    range: range.range,
    inputs: inputs.map(({ segment }) => segment),
    outputs: outputs.map(({ segment }) => ({
      segment,
      generation: generation++,
      openedAtMs: 0,
      endEntry: 1,
      bytes: 100,
      digest: 'compacted',
      replicas,
      firstOffsets: partitionsOf(range).map(
        (partition) => firstFrom(segmentsOf(topic, partition), segment).firstOffset,
      ),
    })),
  }))
  const checkpoints = partitionsOf(plan).map(() => NEVER_COMPACTED)
  const { topicId } = topic
  return {
    kind: 'CommitCompaction',
    topicId,
    generation: job.generation,
    replacements,
    checkpoints,
  } as const
}
