// A restore creates sealed segments that are only in the object store. If the topic's policy keeps
// local copies, brokers download them first and become their replicas afterwards, all at once.
//
//   uploaded by a restore, without replicas ──ReplicateSegments──> uploaded, with verified replicas

import { storageNumber } from '../../model/segment/key.ts'
import { RESTORED_ID_PREFIX } from '../../model/segment/upload.ts'
import { downloadsRestoredSegments } from '../../model/topic/remote-storage.ts'
import type { CommandOf, ResultOf, Step } from './commands.ts'
import { isOffloaded, rangeByNumber } from './lookup.ts'
import { refuse, withRange } from './topic.ts'
import type { Segment, Topic } from './types.ts'

export function isRestored({ upload }: Segment): boolean {
  return upload?.id.startsWith(RESTORED_ID_PREFIX) === true
}

/** Only a restore's upload has all of a segment's entries in the order of their numbers. */
export function awaitsReplicas({ policy }: Topic, segment: Segment): boolean {
  return isRestored(segment) && isOffloaded(segment) && downloadsRestoredSegments(policy)
}

export function replicateSegments(
  topic: Topic,
  command: CommandOf<'ReplicateSegments'>,
): Step<ResultOf<'ReplicateSegments'>> {
  const { replicas } = command
  if (replicas.length === 0 || new Set(replicas).size < replicas.length)
    return { result: refuse('INTERNAL', 'a segment needs distinct replicas') }
  const named = new Set(command.segments)
  const isDue = (one: Segment): boolean =>
    named.has(storageNumber(one)) && awaitsReplicas(topic, one)
  const range = rangeByNumber(topic, command.range)
  const replicated = range?.segments.filter(isDue).length ?? 0
  const result = { ok: true, answer: { replicated } } as const
  if (range === undefined || replicated === 0) return { result }
  const segments = range.segments.map((one) => (isDue(one) ? { ...one, replicas } : one))
  return { result, topic: withRange(topic, { ...range, segments }) }
}
