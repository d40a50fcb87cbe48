// Implements TopicsApi. Each change is one metadata command. Local state follows only applied
// metadata, so a restart completes a change that a crash interrupted.

import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import { requirementOf } from '../../core/metadata/command-codec.ts'
import type { CommandOf } from '../../core/metadata/commands.ts'
import { policyInEffect, unlessDeleted } from '../../core/metadata/pending-removals.ts'
import { offsetAboveGaps } from '../../core/metadata/recovery/gaps.ts'
import { alterTopic, policyConflict } from '../../core/metadata/topics.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { checkIsNoScheduleLog, checkScheduleLogChanges } from '../../model/schedule/log.ts'
import { storageNumber } from '../../model/segment/key.ts'
import { checkLimitStaysPerPartition } from '../../model/topic/added-partitions.ts'
import { COMPACTION_PHASES } from '../../model/topic/compaction.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import { isScheduleLog, isSystemTopic } from '../../model/topic/name.ts'
import { isCompacted, RANGES_MAX } from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import { checkAlterable } from '../../model/topic/policy-keys.ts'
import { idleLocalRetention } from '../../model/topic/remote-storage.ts'
import { REMOVAL_KEYS, removesMore } from '../../model/topic/removal.ts'
import {
  alteredPolicy,
  isSamePolicy,
  type StoredChanges,
  type StoredPolicy,
} from '../../model/topic/stored-policy.ts'
import { checkSystemPolicy } from '../../model/topic/system-policy.ts'
import type { LogStore } from '../../storage/types.ts'
import type { RecordsApi } from '../api/records.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { TopicsApi } from '../api/topics.ts'
import { toEastGuardError } from '../common/errors.ts'
import { needsOperator } from '../compaction/compactor.ts'
import { REQUEST } from '../compaction/methods.ts'
import { openReplicasOf, totalBytes } from '../compaction/plan.ts'
import { COMPACTION_STATUS_MS } from '../compaction/timings.ts'
import { requireFeatureLevel } from '../metadata/feature-level.ts'
import { refused } from '../metadata/refused.ts'
import { ifPresent, missingTopic, type TopicRef } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { remoteStatusOf } from '../object-storage/tiering/remote-status.ts'
import type { ServiceDeps } from './dependencies.ts'
import { openWindow, removalCalls } from './removal-service.ts'
import {
  findFresh,
  findKnown,
  findNewer,
  findRoute,
  findWithLeaders,
  lookUp,
} from './topic-lookup.ts'

export function topicsApi(deps: ServiceDeps): TopicsApi {
  const { metadata, creator } = deps
  return {
    async create(_context, request) {
      const created = await creator.create(request)
      if (!created.existing) warnOfIdleKeys(deps, created.topic)
      return created
    },
    ...removalCalls(deps),
    async delete(_context, ref) {
      const topic = await metadata.readBarrier(ref)
      if (topic === undefined) return await giveUpRestore(metadata, ref)
      const { topicId, name } = topic
      if (isScheduleLog(name)) await deps.scheduleLogs.checkDeletable(topic)
      const undoWindow = isScheduleLog(name) ? undefined : await openWindow(deps)
      const result = await metadata.propose({
        kind: 'DeleteTopic',
        topicId,
        reserveEpochs: true,
        ...(undoWindow && { undoWindow }),
      })
      if (!result.ok) throw refused(result)
      await deps.dropping.get(topicId)
    },
    alter: (_context, ...request) => alter(deps, ...request),
    async checkAlter(_context, ref, changes) {
      const topic = await findFresh(metadata, ref)
      const command = alterCommand(deps, topic, changes)
      const { result } = alterTopic(topic, command)
      if (!result.ok) throw refused(result)
      requireFeatureLevel(metadata, requirementOf(command))
      if (needsWindow(topic, result.answer.topic.policy)) await openWindow(deps)
    },
    addPartitions: (_context, ...request) => addPartitions(deps, ...request),
    deleteRecords: (...request) => deleteRecords(deps, ...request),
    compact: (context, ref, endOffsets) => compact(deps, context, ref, endOffsets),
    async describe(_context, ref) {
      const topic = await findFresh(metadata, ref)
      await deps.scrubber.files.check(topic)
      return withLocalSizes(topic, deps.store)
    },
    remoteStorage: async (_context, ref) =>
      remoteStatusOf(await findKnown(metadata, ref), deps.wallClocks.latest()),
    async route(_context, ref, failoverMs) {
      const { clock } = deps.ports
      const startMs = clock.monotonic()
      if (ref.name !== undefined && isScheduleLog(ref.name))
        await deps.scheduleLogs.ensure(ref.name)
      const topic = await findRoute(metadata, clock, ref)
      if (failoverMs === undefined) return topic
      return await findWithLeaders(deps, topic, startMs + failoverMs - clock.monotonic())
    },
    awaitNewer: (_context, known, waitMs) => findNewer(deps, known, waitMs),
    lookUp: (_context, ref) => lookUp(metadata, deps.ports.clock, ref),
    local: (_context, ref) => unlessDeleted(ifPresent(metadata.watch(ref))),
    resolvePolicy: (_context, policy) => creator.policyOf(policy),
    list: (_context, page) => deps.topicList.read(page),
    listLocal: () => deps.topicList.local(),
    heldBy: (_context, node) => deps.topicList.heldBy(node),
    usage: (_context, topics) => deps.clusterUsage(topics.map(({ topicId }) => topicId)),
    segmentSizes: async (_context, topicId) =>
      await deps.topicUsage.segmentSizes(await findKnown(metadata, { topicId })),
    endOffsets: async (_context, topicId, options) =>
      await deps.topicUsage.endOffsets(
        await findKnown(metadata, { topicId }),
        options?.forLag ? 'records' : 'each',
      ),
  }
}

async function alter(
  deps: ServiceDeps,
  ref: TopicRef,
  changes: StoredChanges,
  seen?: StoredPolicy,
  separatesPartitions: boolean = false,
): Promise<Topic> {
  const { metadata } = deps
  const topic = await findFresh(metadata, ref)
  const conflict = policyConflict(topic, seen)
  if (conflict !== undefined) throw refused(conflict)
  const plain = alterCommand(deps, topic, changes)
  const policy = alteredPolicy(topic.policy, plain.changes)
  // MirrorMaker sets the same configs on every topic again and again.
  if (isSamePolicy(policy, topic.policy) && !separatesPartitions) return topic
  const undoWindow =
    separatesPartitions || needsWindow(topic, policy) ? await openWindow(deps) : undefined
  const command = undoWindow ? { ...plain, undoWindow } : plain
  // After a concurrent change, this one could need a window that it lacks.
  const mayRemove = deps.config.undoWindowMs > 0 && REMOVAL_KEYS.some((key) => key in changes)
  // A default must not overwrite a mode that a user chooses meanwhile.
  const addsMode = plain.changes.deduplicationMode !== changes.deduplicationMode
  const isGuarded = seen !== undefined || undoWindow !== undefined || mayRemove || addsMode
  const result = await (separatesPartitions
    ? metadata.propose({
        ...command,
        kind: 'SeparatePartitions',
        seen: topic.policy,
        isIdempotent: true,
      })
    : metadata.propose(isGuarded ? { ...command, seen: topic.policy } : command))
  if (!result.ok) throw refused(result)
  warnOfIdleKeys(deps, result.answer.topic)
  return result.answer.topic
}

function needsWindow(topic: Topic, policy: StoredPolicy): boolean {
  return !isSystemTopic(topic.name) && removesMore(topic.policy, policy)
}

/** Kafka accepts such a policy too, so it is not refused. */
function warnOfIdleKeys({ ports }: ServiceDeps, { name, policy }: Topic): void {
  const warning = idleLocalRetention(policy)
  if (warning !== undefined) ports.log.warn(warning, { topic: name })
}

/** Throws if the changes are invalid. */
function alterCommand(
  { creator }: ServiceDeps,
  { topicId, name, policy }: Topic,
  changes: StoredChanges,
): CommandOf<'AlterTopic'> {
  checkAlterable(changes)
  checkScheduleLogChanges(name, changes)
  const { replicationFactor = 0 } = changes
  if (replicationFactor > policy.replicationFactor) creator.checkBrokers(replicationFactor)
  checkPolicy(alteredPolicy(policy, changes))
  checkSystemPolicy(name, changes)
  return { kind: 'AlterTopic', topicId, changes: creator.storable(changes, policy) }
}

/** `scaleRetention` raises `retention_bytes` in proportion, in the same change. */
async function addPartitions(
  deps: ServiceDeps,
  ref: TopicRef,
  partitions: number,
  scaleRetention: boolean = false,
  replicas?: readonly NodeId[],
): Promise<Topic> {
  const { metadata, creator, wallClocks, ports } = deps
  const beganMs = ports.clock.monotonic()
  const topic = await findFresh(metadata, ref)
  const { topicId, policy } = topic
  checkIsNoScheduleLog(topic.name, 'given more partitions')
  creator.checkSpace()
  if (partitions > policy.partitions && topic.active.length >= RANGES_MAX) {
    const message = `added partitions form a new range, but '${topic.name}' has ${topic.active.length}, and at most ${RANGES_MAX} are allowed`
    throw new EastGuardError('INVALID_POLICY', message)
  }
  checkLimitStaysPerPartition(topic, partitions)
  const wanted = { topicId, ranges: 1, policy, requested: replicas && [replicas], beganMs }
  return await creator.placer.place(wanted, ([placement]) => {
    assert(placement !== undefined, 'there is a placement for each range')
    const timeMs = wallClocks.latest()
    const command = { kind: 'AddPartitions', topicId, partitions, placement, timeMs } as const
    return grow(metadata, topic, command, scaleRetention)
  })
}

async function grow(
  metadata: MetadataLog,
  topic: Topic,
  command: CommandOf<'AddPartitions'>,
  scaleRetention: boolean,
): Promise<Topic> {
  const firstOffset = metadata.state.cluster?.recovery === undefined ? 0 : offsetAboveGaps(topic)
  const result = await (firstOffset > 0
    ? metadata.propose({ ...command, kind: 'AddPartitionsAt', scaleRetention, firstOffset })
    : metadata.propose(scaleRetention ? { ...command, scaleRetention } : command))
  if (!result.ok) throw refused(result)
  return result.answer.topic
}

/**
 * The log start offsets are metadata, so any broker can raise them once the leaders have confirmed
 * that they are within the log.
 */
async function deleteRecords(
  { metadata, records }: ServiceDeps,
  ...[context, ref, before, onFailed]: Parameters<TopicsApi['deleteRecords']>
): ReturnType<TopicsApi['deleteRecords']> {
  const { topicId, name } = await findFresh(metadata, ref)
  checkIsNoScheduleLog(name, 'trimmed by offset')
  const ends = await records.findOffsets(
    { ...context, routing: 'remote-reads' },
    before.map(({ partition }) => ({ topicId, partition, at: 'latest', isolation: 'uncommitted' })),
  )
  const checked = before.map(({ partition, offset }, i) => {
    const found = ends[i] as (typeof ends)[number]
    if (found instanceof EastGuardError) return { partition, error: found }
    const end = found.offset
    if (offset === 'latest') return { partition, offset: end }
    if (Number.isInteger(offset) && offset >= 0 && offset <= end) return { partition, offset }
    const error = new EastGuardError(
      'OFFSET_OUT_OF_RANGE',
      `cannot delete before offset ${offset}: partition ${partition} of topic ${name} ends at ${end}`,
      { hint: `use an offset from 0 to ${end}`, detail: { partition, end } },
    )
    return { partition, error }
  })
  const failed = checked.filter((each) => each.error !== undefined)
  const starts = checked.filter((each) => each.error === undefined)
  for (const { partition, error } of failed) onFailed?.(partition, error)
  if (failed[0] !== undefined && (onFailed === undefined || starts.length === 0))
    throw failed[0].error
  const result = await metadata.propose({ kind: 'SetLogStart', topicId, starts })
  if (!result.ok) throw refused(result)
  const { logStartOffsets } = result.answer.topic
  return starts.map(({ partition }) => ({ partition, offset: logStartOffsets[partition] ?? 0 }))
}

/**
 * Passes the request to the topic's leaders. The caller repeats it until it is done, so it survives
 * fail-overs without stored state.
 */
async function compact(
  { metadata, records, calls }: ServiceDeps,
  ...[context, ref, requested]: Parameters<TopicsApi['compact']>
): ReturnType<TopicsApi['compact']> {
  const topic = await findFresh(metadata, ref)
  const { topicId, name, policy } = topic
  if (!isCompacted(policy)) {
    throw new EastGuardError('INVALID_POLICY', `the topic ${name} is not compacted`, {
      hint: isSystemTopic(name)
        ? 'the brokers trim system topics by themselves'
        : "set its cleanup_policy to 'compact' or 'compact,delete'",
    })
  }
  if (!isCompacted(policyInEffect(topic))) {
    const message = `the topic ${name} is not compacted while the change of its cleanup policy can be undone`
    throw new EastGuardError('INVALID_POLICY', message, {
      hint: `'eg-cli undo ${name}' reverts the change, and 'eg-cli purge ${name}' makes it final`,
    })
  }
  if (requested.length > policy.partitions) {
    const message = `${requested.length} end offsets were given, but ${name} has ${policy.partitions} partitions`
    throw new EastGuardError('INVALID_ARGUMENT', message, { hint: 'start the compaction again' })
  }
  const first = requested.length === 0
  const endOffsets = first ? await logEnds(records, context, topic) : requested
  const leaders = new Set(topic.active.flatMap((range) => openReplicasOf(topic, range)[0] ?? []))
  const replies = await Promise.all(
    [...leaders].map((node) =>
      calls
        .call(node, REQUEST, { topicId, endOffsets, first }, COMPACTION_STATUS_MS)
        .catch((error: unknown) => {
          if (needsOperator(toEastGuardError(error))) throw error
          return { phase: 'waiting', bytesRead: 0, bytesTotal: 0 }
        }),
    ),
  )
  const { ranges } = await findFresh(metadata, { topicId })
  return {
    endOffsets,
    phase:
      COMPACTION_PHASES.find((phase) => replies.some((reply) => reply.phase === phase)) ??
      'waiting',
    bytesRead: replies.reduce((sum, { bytesRead }) => sum + bytesRead, 0),
    bytesTotal: replies.reduce((sum, { bytesTotal }) => sum + bytesTotal, 0),
    sealedBytes: totalBytes(ranges.flatMap(({ segments }) => segments)),
  }
}

/** The high watermarks, so that the request covers records behind an open transaction. */
async function logEnds(
  records: RecordsApi,
  context: RequestContext,
  { topicId, logStartOffsets }: Topic,
): Promise<number[]> {
  const ends = await records.findOffsets(
    { ...context, routing: 'remote-reads' },
    logStartOffsets.map((_, partition) => ({
      topicId,
      partition,
      at: 'latest',
      isolation: 'uncommitted',
    })),
  )
  return ends.map((end) => {
    if (end instanceof EastGuardError) throw end
    return end.offset
  })
}

/** Adds the sizes of this broker's undamaged segment replicas. */
function withLocalSizes(topic: Topic, store: Pick<LogStore, 'find'>): TopicView {
  const { topicId } = topic
  const withLocalSize = (range: number, view: SegmentView): SegmentView => {
    const log = store.find({ topicId, range, segment: storageNumber(view) })
    return log === undefined || log.damage !== undefined || log.verifier.fault !== undefined
      ? view
      : { ...view, held: { entries: log.durableEnd, bytes: log.bytes } }
  }
  return {
    ...topic,
    ranges: topic.ranges.map((range) => ({
      ...range,
      segments: range.segments.map((segment) => withLocalSize(range.range, segment)),
    })),
  }
}

/** Deleting a topic that a restore has not created yet frees its name. */
async function giveUpRestore(metadata: MetadataLog, ref: TopicRef): Promise<void> {
  const reservation = metadata.reservation(ref)
  if (reservation?.holder === undefined) throw missingTopic(ref, 'absent')
  const { name, topicId, holder } = reservation
  const result = await metadata.propose({
    kind: 'ReleaseTopic',
    topicId,
    name,
    token: holder.token,
  })
  if (!result.ok) throw refused(result)
}
