// Implements Admin.resetOffsets.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { groupActive, unknownGroup } from '../../model/group/errors.ts'
import type { OffsetCommit } from '../../model/group/offsets.ts'
import { pinOf } from '../../model/group/output-pin.ts'
import type { GroupOffset } from '../../model/group/summary.ts'
import { commitsOf, planReset, type ResetQuery } from '../../model/plan/reset.ts'
import { NO_EFFECT } from '../../model/plan/reset-effect.ts'
import type { PreviewedReset } from '../../model/plan/types.ts'
import * as wire from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'
import { fetchOffsets } from '../offsets/committed.ts'
import {
  type Fields,
  hasFields,
  invalidArgument,
  objectArgument,
  partitionsArgument,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { flagArgument, offsetAtArgument } from './arguments.ts'
import { groupArgument, groupPartitionsIn, topicsIn } from './groups.ts'
import type { GroupPartition, OffsetReset, ResetTarget } from './groups-api.ts'
import { planSource } from './plan-source.ts'

const PREVIEW = z
  .array(
    z.object({
      topic: z.string(),
      topicId: z.string(),
      partition: z.int().min(0),
      previous: z.int().nullable(),
      offset: z.int().min(-1),
      skipped: z.int(),
      dropped: z.object({ waitingRecords: z.array(z.object({ offset: z.int() })) }).optional(),
    }),
  )
  .min(1)

export async function resetOffsets(
  cluster: Cluster,
  group: string,
  target: ResetTarget,
  options: Fields,
  deadline: Deadline,
): Promise<readonly OffsetReset[]> {
  const to = targetArgument(target)
  const topic = options['topic'] === undefined ? undefined : topicArgument(options['topic'])
  const partitions = partitionsArgument(options['partitions'])
  const dryRun = flagArgument('dryRun', options['dryRun'])
  if (partitions !== undefined && topic === undefined)
    throw invalidArgument('partitions', partitions, 'a topic is needed as well')
  if (topic !== undefined && typeof to === 'object' && ('offsets' in to || 'previewed' in to))
    throw invalidArgument('the topic', topic, 'a list of offsets names its own topics')
  const query = { group: groupArgument(group), topic, partitions, dryRun }
  if (to === 'current') return await eraseOutputCounts(cluster, query, deadline)
  const resets = await planReset(planSource(cluster, deadline), { ...query, to })
  if (!dryRun) await store(cluster, group, commitsOf(resets), deadline)
  return resets
}

/**
 * The reset to `current`. Only a pipeline's offsets are stored again, because a reset would also
 * erase another group's metadata and its pending transactional offsets.
 */
async function eraseOutputCounts(
  cluster: Cluster,
  { group, topic: only, partitions: chosen, dryRun }: Omit<ResetQuery, 'to'>,
  deadline: Deadline,
): Promise<OffsetReset[]> {
  const found = await fetchOffsets(cluster, group, deadline, true)
  if (found === undefined) throw unknownGroup(group)
  if (found.members.length > 0 && !dryRun) throw groupActive(group)
  const wanted = chosen && new Set(chosen)
  const commits = found.offsets
    .filter(({ topic, partition }) => topic === (only ?? topic) && wanted?.has(partition) !== false)
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
  if (only !== undefined && commits.length < (wanted?.size ?? 1))
    throw invalidArgument('the topic', only, `group '${group}' lacks committed offsets there`)
  const pinned = commits.filter(({ metadata }) => pinOf(metadata) !== undefined)
  for (const topic of topicsIn(pinned)) {
    const partitions = await groupPartitionsIn(
      cluster,
      { ...found, offsets: pinned },
      topic,
      deadline,
    )
    const behind = partitions.find(({ lag, heldBack }) => lag !== 0 || (heldBack ?? 0) > 0)
    if (behind !== undefined) throw notCaughtUp(group, behind)
  }
  const offsets = pinned.map((commit) => ({ ...commit, metadata: '' }))
  if (!dryRun && offsets.length > 0) await store(cluster, group, offsets, deadline)
  return commits.map(({ topic, topicId, partition, offset }) => ({
    topic,
    topicId,
    partition,
    previous: offset,
    offset,
    ...NO_EFFECT,
  }))
}

function notCaughtUp(group: string, { topic, partition, lag }: GroupPartition): EastGuardError {
  const has = lag === null ? 'may not have' : 'has not'
  return new EastGuardError(
    'NOT_READY',
    `the pipeline '${group}' ${has} read all of '${topic}', partition ${partition}; nothing was changed`,
    {
      hint: 'run it until describe-group shows no lag and no held-back records, close it, and try again',
    },
  )
}

async function store(
  cluster: Cluster,
  group: string,
  offsets: readonly OffsetCommit[],
  deadline: Deadline,
): Promise<void> {
  const what = `resetting the offsets of group '${group}'`
  await cluster.checkSeeds(what, deadline)
  await cluster.call(what, wire.resetOffsets, { group, kind: 'native', offsets }, deadline)
}

function targetArgument(value: unknown): ResetTarget {
  if (value === 'current' || value === 'earliest' || value === 'latest') return value
  if (typeof value === 'string') {
    const allowed = "'earliest', 'latest', 'current', { offset } or { timestampMs } is allowed"
    throw invalidArgument('the position', value, allowed)
  }
  if (typeof value === 'number') {
    throw invalidArgument('the position', value, 'write { offset } or { timestampMs }')
  }
  if (hasFields(value) && 'previewed' in value)
    return { previewed: previewArgument(value['previewed']) }
  if (hasFields(value) && 'offsets' in value) return { offsets: offsetsArgument(value['offsets']) }
  if (hasFields(value) && 'offset' in value)
    return { offset: wholeArgument('offset', value['offset'], Number.MAX_SAFE_INTEGER) }
  return offsetAtArgument(value)
}

function offsetsArgument(value: unknown): GroupOffset[] {
  if (!Array.isArray(value) || value.length === 0)
    throw invalidArgument('offsets', value, 'a list of { topic, partition, offset } is needed')
  return Array.from(value, (each: unknown) => {
    const input = objectArgument('{ topic, partition, offset }', each)
    const topic = topicArgument(input['topic'])
    const partition = wholeArgument('partition', input['partition'])
    const given = input['offset']
    const offset = given === null ? null : wholeArgument('offset', given, Number.MAX_SAFE_INTEGER)
    return { topic, partition, offset }
  })
}

function previewArgument(value: unknown): PreviewedReset[] {
  const { data } = PREVIEW.safeParse(value)
  if (data !== undefined) return data
  throw invalidArgument('previewed', value, 'the result of a dry run of resetOffsets is needed')
}
