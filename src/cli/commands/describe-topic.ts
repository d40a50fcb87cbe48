// The describe-topic command: policy, ranges, segments and offsets. Replicas are listed by broker
// number, leader first, in parentheses if out of sync (in-sync.ts).

import { EastGuardError } from '../../base/errors.ts'
import type { ClusterInfo, IsolationLevel } from '../../client/api.ts'
import { backlogOf } from '../../model/group/lag.ts'
import { isBoundary } from '../../model/segment/boundary.ts'
import { isLost } from '../../model/segment/lost.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import { hasRemoteStorage, isCompacted, type TopicPolicy } from '../../model/topic/policy.ts'
import { policyKeyName } from '../../model/topic/policy-keys.ts'
import { downloadsRestoredSegments } from '../../model/topic/remote-storage.ts'
import type { CommandContext } from '../context.ts'
import { plural, showBytesCount } from '../output.ts'
import {
  type ComparedRange,
  type ComparedSegment,
  type ComparedTopic,
  compared,
  isOffloaded,
} from './in-sync.ts'
import { findSchedules, summaryJson, summaryText } from './list-schedules.ts'
import { policyJson, showPolicyValue } from './policy.ts'
import { notePendingPolicy } from './removals.ts'

/** The table shows this many recent segments per range, plus settling or under-replicated ones. */
const SEGMENTS_SHOWN = 5

type Brokers = ReadonlyMap<string, ClusterInfo['brokers'][number]>

export async function describeTopic(context: CommandContext, name: string): Promise<void> {
  const { out, client, call } = context
  const admin = client.admin()
  const view = await admin.describeTopic(name, call)
  const topic = compared(view, await admin.describeReplicas(view, call))
  const { brokers: list } = await admin.describeCluster(call)
  const brokers: Brokers = new Map(list.map((broker) => [broker.nodeId, broker]))
  const remote = await admin.describeRemoteStorage(name, call)
  const uploads = remote.uploadedSegments > 0 || hasRemoteStorage(topic.policy) ? remote : undefined
  const schedules = await findSchedules(context, name)
  let lost: unknown
  const offsetsAt = (at: 'earliest' | 'latest', isolation: IsolationLevel = 'read-committed') =>
    admin.listOffsets(name, at, { ...call, isolation }).catch((error: unknown) => {
      // Still show the metadata when the partition leaders are unreachable.
      if (!(error instanceof EastGuardError) || !error.retriable) throw error
      lost = error
      return []
    })
  // In this order, so that records which arrive meanwhile do not count as held back.
  const watermarks = await offsetsAt('latest', 'read-uncommitted')
  const ends = lost === undefined ? await offsetsAt('latest') : []
  const starts = view.isPartial
    ? (await offsetsAt('earliest')).map(({ offset }) => offset)
    : topic.logStartOffsets
  if (view.isPartial)
    out.warn("the topic has too many segments to describe; only each range's last one is shown")
  const partitions = ends.map(({ partition, offset }, i) => ({
    partition,
    start: starts[partition] ?? 0,
    end: offset,
    held_back:
      watermarks[i] === undefined
        ? null
        : backlogOf({ offset, highWatermark: watermarks[i].offset }).heldBack,
  }))
  if (out.json) {
    await out.document({
      ...topicJson(topic),
      offsets: lost === undefined ? partitions : null,
      ...(schedules && { schedules: summaryJson(schedules) }),
      ...(uploads && {
        remote_storage: {
          uploaded_bytes: uploads.uploadedBytes,
          offloaded_bytes: uploads.offloadedBytes,
          pending_bytes: uploads.pendingBytes,
          upload_lag_ms: uploads.lagMs,
        },
      }),
    })
    if (lost !== undefined) throw outOfReach(name, lost)
    return
  }
  await out.line(`${name}  ${topic.topicId}  created ${new Date(topic.createdAtMs).toISOString()}`)
  await out.table(['policy', 'value'], policyRows(topic.policy))
  await showRanges(context, topic, brokers)
  if (uploads !== undefined) {
    const sizes = [uploads.uploadedBytes, uploads.offloadedBytes, uploads.pendingBytes]
    await out.table(
      ['uploaded', 'offloaded', 'pending', 'upload lag'],
      [[...sizes.map((bytes) => showBytesCount(bytes)), `${Math.floor(uploads.lagMs / 1000)} s`]],
    )
    if (uploads.offloadedSegments > 0 && downloadsRestoredSegments(topic.policy))
      await out.line(
        'offloaded segments have no replica; brokers download those that were restored',
      )
  }
  if (lost !== undefined) throw outOfReach(name, lost)
  await showOffsets(context, partitions, isCompacted(topic.policy))
  if (schedules !== undefined) await out.line(`${summaryText(schedules)}; see list-schedules`)
  await notePendingPolicy(context, name)
}

async function showOffsets(
  { out }: CommandContext,
  partitions: readonly {
    partition: number
    start: number
    end: number
    held_back: number | null
  }[],
  hasGaps: boolean,
): Promise<void> {
  const used = partitions.filter(({ end, held_back }) => end + (held_back ?? 0) > 0)
  if (used.length === 0) return await out.line('no records yet')
  const isHeld = used.some(({ held_back }) => (held_back ?? 0) > 0)
  await out.table(
    [
      'partition',
      'start',
      'end',
      hasGaps ? 'records (at most)' : 'records',
      ...(isHeld ? ['held back'] : []),
    ],
    used.map(({ partition, start, end, held_back }) => [
      partition,
      start,
      end,
      end - start,
      ...(isHeld ? [held_back ?? '-'] : []),
    ]),
  )
  if (isHeld)
    await out.line(
      'held-back records follow the end, and wait for an open transaction; see list-transactions',
    )
}

async function showRanges(
  { out }: CommandContext,
  { ranges, policy }: ComparedTopic,
  brokers: Brokers,
): Promise<void> {
  await out.table(
    ['range', 'state', 'partitions', 'segments', 'leader'],
    ranges.map((range) => {
      const last = range.segments.at(-1)
      const [leader] = last?.state === 'open' ? last.replicas : []
      return [
        range.range,
        range.state,
        `${range.firstPartition}..${range.endPartition - 1}`,
        range.segments.length,
        leader === undefined ? '-' : numberOf(leader, brokers),
      ]
    }),
  )
  const replicationFactor = policy.replicationFactor
  const shown = ranges.flatMap((range) => shownOf(range, replicationFactor))
  const left = ranges.reduce((sum, { segments }) => sum + segments.length, 0) - shown.length
  const rows = shown.map(({ range, segment }) => [
    range.range,
    segment.segment,
    stateOf(segment, replicationFactor),
    segment.endEntry ?? segment.held?.entries ?? '-',
    segment.held === undefined ? '-' : showBytesCount(segment.held.bytes),
    replicasOf(segment, brokers),
  ])
  await out.table(['range', 'segment', 'state', 'entries', 'bytes', 'replicas'], rows)
  if (rows.some((row) => String(row.at(-1)).includes('('))) {
    await out.line('replicas in parentheses are not in sync')
  }
  if (left > 0) await out.line(`${plural(left, 'older segment')} not shown; --json has all`)
}

function shownOf(
  range: ComparedRange,
  replicationFactor: number,
): readonly { readonly range: ComparedRange; readonly segment: ComparedSegment }[] {
  const { segments } = range
  return segments
    .filter(
      (segment, at) =>
        at >= segments.length - SEGMENTS_SHOWN ||
        isSettling(segment) ||
        (!isOffloaded(segment) &&
          segment.inSync.length < Math.max(replicationFactor, segment.replicas.length)),
    )
    .map((segment) => ({ range, segment }))
}

function stateOf(segment: ComparedSegment, replicationFactor: number): string {
  if (isLost(segment)) return 'lost'
  if (isBoundary(segment)) return 'dropped'
  if (isOffloaded(segment)) return 'offloaded'
  const state = isSettling(segment) ? 'settling' : segment.state
  const count = segment.inSync.length
  return count < replicationFactor
    ? `${state}, ${count} of ${plural(replicationFactor, 'replica')}`
    : state
}

/** Whether a sealed segment's replicas are still being completed or compared by digest. */
export function isSettling({ state, digest = '', tail, replicas }: SegmentView): boolean {
  return state === 'sealed' && digest === '' && (tail !== undefined || replicas.length > 1)
}

function replicasOf(segment: ComparedSegment, brokers: Brokers): string {
  if (isLost(segment) || isBoundary(segment)) return '-'
  if (isOffloaded(segment)) return 'object store'
  const inSync = segment.inSync
  return segment.replicas
    .map((node) =>
      inSync.includes(node) ? numberOf(node, brokers) : `(${numberOf(node, brokers)})`,
    )
    .join(' ')
}

/** The broker's number, or a prefix of its node id if the broker is unknown. */
function numberOf(node: string, brokers: Brokers): string {
  const number = brokers.get(node)?.nodeNumber ?? 0
  return number > 0 ? String(number) : node.slice(0, 8)
}

function outOfReach(name: string, cause: unknown): EastGuardError {
  return new EastGuardError(
    'CONNECTION_FAILED',
    `a leader of '${name}' cannot be reached, so its offsets are not known`,
    { cause, hint: 'describe-cluster shows which brokers are missing' },
  )
}

function policyRows(policy: TopicPolicy): [string, string | number][] {
  return Object.entries(policy).map(([key, value]) => [
    policyKeyName(key),
    showPolicyValue(key, value),
  ])
}

interface SegmentJson {
  readonly [key: string]: string | number | boolean | string[] | null
}

export function topicJson(topic: TopicView): {
  readonly topic: string
  readonly topic_id: string
  readonly created_at_ms: number
  readonly version: number
  readonly policy: { readonly [key: string]: string | number }
  readonly ranges: {
    readonly range: number
    readonly state: string
    readonly first_partition: number
    readonly end_partition: number
    readonly segments: SegmentJson[]
  }[]
} {
  return {
    topic: topic.name,
    topic_id: topic.topicId,
    created_at_ms: topic.createdAtMs,
    version: topic.version,
    policy: policyJson(topic.policy),
    ranges: topic.ranges.map((range) => ({
      range: range.range,
      state: range.state,
      first_partition: range.firstPartition,
      end_partition: range.endPartition,
      segments: range.segments.map(segmentJson),
    })),
  }
}

function segmentJson(segment: SegmentView | ComparedSegment): SegmentJson {
  const { digest = '', held, endEntry } = segment
  return {
    segment: segment.segment,
    state: segment.state,
    replicas: [...segment.replicas],
    opened_at_ms: segment.openedAtMs,
    end_entry: endEntry ?? null,
    settled: digest !== '',
    digest: digest === '' ? null : digest,
    held_entries: held?.entries ?? null,
    held_bytes: held?.bytes ?? null,
    ...('inSync' in segment && { in_sync: [...segment.inSync] }),
  }
}
