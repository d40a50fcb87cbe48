// Removes the offsets of long-empty groups, of topics that a running group has dropped, and of
// deleted topics.
//
// A group that has members but does not commit is marked as active periodically, so a brief restart
// does not make it expire. The period starts again if it ran out during an outage, or if a wrong
// clock put its start in the future. After the period, an empty group stays for as long as one of its
// commits lies within its topic; idle-groups.ts bounds the room that such groups take. The group is
// then marked as idle, which tells later coordinators that its period has really passed.

import { groupBy } from '../../base/collections/maps.ts'
import type { GroupState } from '../../core/offsets/rules.ts'
import { isProducerGroup } from '../../model/group/name.ts'
import { NO_OFFSET, type TopicPartition } from '../../model/group/offsets.ts'
import { pinOf } from '../../model/group/output-pin.ts'
import { type ClusterTime, isPlausibleTime } from '../common/wall-clocks.ts'
import { forNative } from './negative-offsets.ts'
import type { OffsetCoordinator } from './offset-coordinator.ts'
import { pinnedOutputs } from './pipeline-pins.ts'

/** A group is checked for members after it has been idle for this share of the retention. */
const IDLE_SHARE = 1 / 16
const CHECK_MS_MAX = 600_000
/** A group that is overdue by this many check intervals could not be checked, or reached. */
const MISSED_CHECKS = 3

export function expiryCheckMs(retentionMs: number): number {
  return Math.min(CHECK_MS_MAX, retentionMs * IDLE_SHARE)
}

/** Members may have stayed for one idle period and one check interval after the last mark. */
function idleLimitMs(retentionMs: number): number {
  return retentionMs * (1 + 2 * IDLE_SHARE)
}

/** Whether the group has been empty for the whole period. Cursors and pipelines are never marked. */
export function isDormant(state: GroupState, wallMs: number, retentionMs: number): boolean {
  if (wallMs - state.activeAtMs < idleLimitMs(retentionMs)) return false
  return state.header.kind !== 'cursor' && pinnedOutputs(state).length === 0
}

/** The time of one scan of all groups. */
export interface ScanTime extends ClusterTime {
  readonly monotonicMs: number
}

/** `kept`: the group has outlived the period, and may have to give way once the scan is complete. */
type Outcome = 'expired' | 'kept' | 'recent'

export async function expireOffsets(
  coordinator: OffsetCoordinator,
  { header: { group } }: GroupState,
  now: ScanTime,
  retentionMs: number,
): Promise<Outcome> {
  // An eviction may have removed the group since it was listed.
  const state = await coordinator.readLocal(group, (current) => current)
  if (state === undefined) return 'recent'
  const { version } = state.header
  const outcome = await checkIdle(coordinator, state, now, retentionMs)
  if (outcome === 'expired') return outcome
  const partitions = [
    ...(await coordinator.ofDeletedTopics([...state.positions.values()])),
    ...(outcome === 'kept' ? [] : await checkDropped(coordinator, state, now, retentionMs)),
  ]
  if (partitions.length > 0)
    await coordinator.append({ type: 'remove', group, version, partitions })
  return outcome
}

async function checkIdle(
  coordinator: OffsetCoordinator,
  state: GroupState,
  { earliestMs, latestMs, uptimeMs, monotonicMs }: ScanTime,
  retentionMs: number,
): Promise<Outcome> {
  const { header, activeAtMs, positions } = state
  // A cursor lasts as long as its topic. So does a pipeline's group, since its output topic never
  // forgets the positions that the pinned partition count belongs to.
  if (header.kind === 'cursor' ? positions.size > 0 : await coordinator.pinsOutput(state))
    return 'recent'
  const touch = async (): Promise<'recent'> => {
    await coordinator.append({ type: 'touch', group: header.group })
    return 'recent'
  }
  const idleMs = earliestMs - activeAtMs
  if (!isPlausibleTime(activeAtMs, 0, latestMs)) return touch()
  if (idleMs < retentionMs * IDLE_SHARE) return 'recent'
  if ((await coordinator.isInUse(state)) || (await coordinator.awaitsUndo(state))) return touch()
  const limitMs = idleLimitMs(retentionMs)
  const wasDueAtStart = idleMs - uptimeMs >= limitMs - retentionMs * IDLE_SHARE
  const isOverdue = idleMs >= limitMs + MISSED_CHECKS * expiryCheckMs(retentionMs)
  const wasWatched = coordinator.idle.wasWatched(state) || !(wasDueAtStart || isOverdue)
  if (wasWatched && idleMs < limitMs) return 'recent'
  if (await hasCommitInTopic(coordinator, state)) {
    if (idleMs < limitMs) return 'recent'
    coordinator.idle.keep(state, monotonicMs + (wasWatched ? 0 : limitMs))
    if (wasWatched && !state.isIdle && coordinator.storesIdleMarks)
      await coordinator.append({ type: 'markIdle', group: header.group, activeAtMs })
    return 'kept'
  }
  if (!wasWatched) return touch()
  await coordinator.expire(state)
  return 'expired'
}

/**
 * Whether retention has yet to pass one of the group's commits. A commit at the end of a partition
 * counts, because it marks the records to come. But a partition without writes would keep the
 * group for ever, so an empty one does not count once the group has lost other records of its topic.
 */
async function hasCommitInTopic(
  coordinator: OffsetCoordinator,
  { header, positions }: GroupState,
): Promise<boolean> {
  if (isProducerGroup(header.group)) return false
  const all = [...positions.values()]
  const topics = await coordinator.topicsOf(all)
  const commits = all
    .map((each) => forNative(each, topics))
    .filter(({ topicId, offset }) => offset !== NO_OFFSET && topics.has(topicId))
  for (const [topicId, ofTopic] of groupBy(commits, (commit) => commit.topicId)) {
    const startOf = (partition: number): number =>
      topics.get(topicId)?.logStartOffsets[partition] ?? 0
    const within = ofTopic.filter(({ partition, offset }) => offset >= startOf(partition))
    if (within.length === ofTopic.length) return true
    if (within.some(({ partition, offset }) => offset > startOf(partition))) return true
    if (within.length > 0 && !(await coordinator.areAtEnd(within))) return true
  }
  return false
}

/**
 * Marks the topics to which no member of a running group subscribes, and returns the partitions whose
 * mark has lasted for the retention. The marks are stored, so that they outlast the coordinator.
 */
async function checkDropped(
  coordinator: OffsetCoordinator,
  state: GroupState,
  { earliestMs }: ClusterTime,
  retentionMs: number,
): Promise<readonly TopicPartition[]> {
  if (!coordinator.storesIdleMarks) return []
  const dropped = await coordinator.droppedTopics(state)
  if (dropped === undefined) return []
  const all = [...state.positions.values()]
  if (all.some(({ topicId, droppedAtMs }) => dropped.has(topicId) !== (droppedAtMs !== undefined)))
    await coordinator.append({ type: 'drop', group: state.header.group, topicIds: [...dropped] })
  const kept = new Set(
    all
      .filter(
        ({ droppedAtMs = Infinity, metadata }) =>
          earliestMs - droppedAtMs < retentionMs || pinOf(metadata) !== undefined,
      )
      .map(({ topicId }) => topicId),
  )
  return all.filter(({ topicId }) => dropped.has(topicId) && !kept.has(topicId))
}
