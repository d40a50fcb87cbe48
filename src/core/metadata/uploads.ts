// Object store commands (docs/internals/storage.md#object-storage).
//
//   settled ──RecordUpload──> uploaded, with replicas ──OffloadSegments──> uploaded, without replicas
//           <─ForgetUploads─

import { storageNumber } from '../../model/segment/key.ts'
import { isScheduleLog, isSystemTopic } from '../../model/topic/name.ts'
import { hasRemoteStorage, isCompacted } from '../../model/topic/policy.ts'
import type { CommandOf, ResultOf, Step } from './commands.ts'
import { withEpochBase } from './epoch-base.ts'
import { topicFault } from './invariants.ts'
import { isOffloaded, openOf, rangeByNumber, segmentByNumber } from './lookup.ts'
import { reservationFault } from './reservations.ts'
import { conflict, withSegment } from './segments.ts'
import { placementFault, refuse, withRange } from './topic.ts'
import { newTopicFault } from './topics.ts'
import type { MetadataState, MetadataView, Segment, Topic } from './types.ts'

export function recordUpload(
  topic: Topic,
  command: CommandOf<'RecordUpload'>,
): Step<ResultOf<'RecordUpload'>> {
  const { upload, replaces } = command
  const result = { ok: true, answer: {} } as const
  const range = rangeByNumber(topic, command.range)
  const segment = range && segmentByNumber(range, command.segment)
  if (range === undefined || segment === undefined)
    return { result: conflict(topic, command, 'no longer has the segment') }
  if (segment.digest === '')
    return { result: conflict(topic, command, 'has not verified the segment') }
  if (segment.upload?.id === upload.id) return { result }
  if ((segment.upload?.id ?? '') !== replaces)
    return { result: conflict(topic, command, 'has another upload of the segment') }
  // Retention by size cannot ask a replica for a missing size once they are gone.
  const uploaded = Object.assign({}, segment, { upload, bytes: segment.bytes ?? upload.bytes })
  return { result, topic: withRange(topic, withSegment(range, segment, uploaded)) }
}

export function offloadSegments(
  topic: Topic,
  command: CommandOf<'OffloadSegments'>,
): Step<ResultOf<'OffloadSegments'>> {
  if (!hasRemoteStorage(topic.policy) || isCompacted(topic.policy)) {
    const message = `the policy of '${topic.name}' keeps its local copies`
    return { result: refuse('METADATA_CONFLICT', message) }
  }
  const uploadIds = new Map(command.segments.map(({ segment, uploadId }) => [segment, uploadId]))
  const mayGo = (segment: Segment): boolean =>
    segment.digest !== '' &&
    !isOffloaded(segment) &&
    uploadIds.get(storageNumber(segment)) === (segment.upload?.id ?? '') &&
    (segment.upload !== undefined || segment.endEntry === 0)
  const range = rangeByNumber(topic, command.range)
  const offloaded = range?.segments.filter(mayGo).length ?? 0
  const result = { ok: true, answer: { offloaded } } as const
  if (range === undefined || offloaded === 0) return { result }
  const segments = range.segments.map((one) => (mayGo(one) ? { ...one, replicas: [] } : one))
  return { result, topic: withRange(topic, { ...range, segments }) }
}

export function forgetUploads(
  topic: Topic,
  command: CommandOf<'ForgetUploads'>,
): Step<ResultOf<'ForgetUploads'>> {
  if (hasRemoteStorage(topic.policy))
    return {
      result: refuse('METADATA_CONFLICT', `the policy of '${topic.name}' keeps its uploads`),
    }
  const named = new Map(command.segments.map((seen) => [seen.segment, seen]))
  const mayForget = (segment: Segment): boolean => {
    const seen = named.get(storageNumber(segment))
    return (
      seen !== undefined &&
      seen.uploadId === segment.upload?.id &&
      seen.replicas.join() === segment.replicas.join() &&
      segment.replicas.length >= topic.policy.replicationFactor
    )
  }
  const range = rangeByNumber(topic, command.range)
  const forgotten = range?.segments.filter(mayForget).length ?? 0
  const result = { ok: true, answer: { forgotten } } as const
  if (range === undefined || forgotten === 0) return { result }
  const segments = range.segments.map((one) => (mayForget(one) ? withoutUpload(one) : one))
  return { result, topic: withRange(topic, { ...range, segments }) }
}

function withoutUpload({ upload: _upload, ...segment }: Segment): Segment {
  return segment
}

export function restoreTopic(
  state: MetadataView,
  command: CommandOf<'RestoreTopic' | 'RestoreReservedTopic'>,
): Step<ResultOf<'RestoreTopic'>> {
  const { topicId, topic: saved, epochBase } = command
  const topic = withEpochBase(state, saved, epochBase)
  const { name, policy } = topic
  const existing = state.topicsByName.get(name)
  if (existing?.topicId === topicId) return { result: { ok: true, answer: { topic: existing } } }
  if (existing !== undefined)
    return { result: refuse('TOPIC_EXISTS', `the topic '${name}' exists`, { name }) }
  const invalid =
    topic.topicId !== topicId || isSystemTopic(name)
      ? 'it has a wrong id or name'
      : topicFault(topic)
  if (invalid !== undefined) return { result: refuse('INTERNAL', `invalid restore: ${invalid}`) }
  const fault =
    reservationFault(state, { ...command, name }) ??
    newTopicFault(state, { ...topic, system: isScheduleLog(name) }) ??
    topic.active
      .map((range) => placementFault(openOf(range) as Segment, policy))
      .find((refusal) => refusal !== undefined)
  if (fault !== undefined) return { result: fault }
  return { result: { ok: true, answer: { topic } }, topic }
}

export function setObjectStore(
  state: MetadataState,
  { storeId }: CommandOf<'SetObjectStore'>,
): ResultOf<'SetObjectStore'> {
  const { cluster } = state
  if (cluster === undefined || storeId === '')
    return refuse('INTERNAL', 'an object store needs an id and a founded cluster')
  const objectStoreId = cluster.objectStoreId ?? storeId
  state.cluster = { ...cluster, objectStoreId }
  return { ok: true, answer: { storeId: objectStoreId } }
}

/** Numbers a pass of the object collector. A store that is ahead has been used by a copy of the cluster. */
export function countCollection(
  state: MetadataState,
  { seen }: CommandOf<'CountCollection'>,
): ResultOf<'CountCollection'> {
  const { cluster } = state
  if (cluster?.objectStoreId === undefined)
    return refuse('INTERNAL', 'the cluster has no object store')
  const { collections = 0 } = cluster
  if (seen > collections) return refuse('METADATA_CONFLICT', 'the object store is ahead')
  state.cluster = { ...cluster, collections: collections + 1 }
  return { ok: true, answer: { collection: collections + 1 } }
}
