// Segment lifecycle commands (docs/internals/replication.md). A leader reports an end under an
// attempt number. Then either RollSegment seals the segment and opens its successor, or CancelEnd
// increments the attempt so that the reported end can never commit.
//
//   open, attempt a ──RollSegment(a)──> sealed at the end; successor open, attempt 0
//        └──CancelEnd(a)──> open, attempt a + 1          RollSegment(a) is refused from then on
//
// Retries compare and set on (range, segment, attempt), so the second of two rolls gets the first's
// result.
//
// MarkLeaderAcks increments the attempt too. It lets the leader answer acks=1 before the commit, so a
// roll that was planned for an unmarked segment, without a wait for the leader's lease, must fail.
//
// Some replicas of a sealed segment may lack its last entries, the tail. The successor's replicas
// keep the tail until the segment is settled:
//
//   sealed, tail held by others ──SettleSegment(digest)──> sealed, no tail, every replica provable by the digest
//
// The roll of a tiny segment without a tail carries the digest, and settles the segment itself.
//
// ForceEnd is a roll that may discard acknowledged records. A lost segment follows the sealed one and
// covers their offsets, so that none is used twice.

import { isLost, LOST_SEALED, successorOf } from '../../model/segment/lost.ts'
import type { CommandOf, GivenEnd, Refusal, ResultOf, Step } from './commands.ts'
import { isOffloaded, openOf, rangeByNumber, segmentByNumber } from './lookup.ts'
import {
  lastSegment,
  lostSegment,
  openSegment,
  placementFault,
  refuse,
  replaced,
  sealLast,
  withRange,
} from './topic.ts'
import type { Placement, Range, Segment, Tail, Topic } from './types.ts'

const UNSTAGED: Placement = { replicas: [], token: '', stateDigest: '' }

export function rollSegment(
  topic: Topic,
  command: CommandOf<'RollSegment'>,
): Step<ResultOf<'RollSegment'>> {
  const earlier = earlierRoll(topic, command)
  if (earlier !== undefined) return { result: earlier }
  const range = rangeToSeal(topic, command)
  if ('ok' in range) return { result: range }
  const fault = placementFault(command.placement, topic.policy) ?? tailFault(command)
  if (fault !== undefined) return { result: fault }
  const { nextOffsets, placement, timeMs, endEntry } = command
  const successor = openSegment(command.segment + 1, nextOffsets, placement, timeMs)
  const segments = sealLast(range, endEntry, {
    tail: tailOf(command),
    ...settledByRoll(lastSegment(range), command),
  }).concat(successor)
  const changed = withRange(topic, { ...range, segments })
  return { result: rolled(changed, successor, endEntry), topic: changed }
}

export function forceEnd(topic: Topic, command: CommandOf<'ForceEnd'>): Step<ResultOf<'ForceEnd'>> {
  const earlier = earlierRoll(topic, command)
  if (earlier !== undefined) return { result: earlier }
  const range = rangeToSeal(topic, command)
  if ('ok' in range) return { result: range }
  const fault = placementFault(command.placement, topic.policy)
  if (fault !== undefined) return { result: fault }
  const { segment, nextOffsets, gap, placement, timeMs, endEntry } = command
  const missing = openSegment(segment + 1, nextOffsets, UNSTAGED, timeMs)
  const offsets = nextOffsets.map((offset) => offset + gap)
  const successor = openSegment(successorOf(segment, gap), offsets, placement, timeMs)
  const segments = [...sealLast(range, endEntry), lostSegment(missing, LOST_SEALED), successor]
  const changed = withRange(topic, { ...range, segments })
  return { result: rolled(changed, successor, endEntry), topic: changed }
}

/** A roll that only adds replicas adds them to the sealed segment too, saving a ReassignSegment. */
function settledByRoll(
  { replicas }: Segment,
  { contents, placement }: CommandOf<'RollSegment'>,
): Partial<Segment> {
  if (contents === undefined) return {}
  const added = placement.replicas.filter((node) => !replicas.includes(node))
  const onlyAdds = added.length > 0 && replicas.length + added.length === placement.replicas.length
  return { replicas: onlyAdds ? [...replicas, ...added] : replicas, ...contents }
}

function tailFault({
  tailFrom,
  endEntry,
  placement,
  contents,
}: CommandOf<'RollSegment'>): Refusal | undefined {
  if (!Number.isSafeInteger(tailFrom) || tailFrom < 0 || tailFrom > endEntry) {
    return refuse('INTERNAL', `invalid tail start ${tailFrom} in a segment of ${endEntry} entries`)
  }
  if (contents !== undefined && (tailFrom < endEntry || contents.digest === '')) {
    return refuse('INTERNAL', 'settling by a roll requires a digest and no tail')
  }
  const unnamed = tailFrom < endEntry && placement.token === ''
  return unnamed ? refuse('INTERNAL', 'a tail requires a staging token') : undefined
}

function tailOf({ tailFrom, endEntry, placement }: CommandOf<'RollSegment'>): Tail | undefined {
  if (tailFrom === endEntry) return undefined
  return { from: tailFrom, holders: placement.replicas, token: placement.token }
}

/** The result of the roll that has sealed this segment under this attempt, if one has. */
function earlierRoll(topic: Topic, command: GivenEnd): ResultOf<'RollSegment'> | undefined {
  const range = rangeByNumber(topic, command.range)
  if (range === undefined) return undefined
  const segment = segmentByNumber(range, command.segment)
  const next = segmentByNumber(range, command.segment + 1)
  const successor = (next && isLost(next) && segmentByNumber(range, next.segment + 1)) || next
  if (segment?.endEntry === undefined || successor === undefined) return undefined
  return segment.attempt === command.attempt
    ? rolled(topic, successor, segment.endEntry)
    : undefined
}

function rolled(topic: Topic, successor: Segment, endEntry: number): ResultOf<'RollSegment'> {
  const { segment, token } = successor
  return { ok: true, answer: { topic, segment, token, endEntry } }
}

/** Returns the active range to seal, or a refusal if the end is stale or invalid. */
export function rangeToSeal(topic: Topic, end: GivenEnd): Range | Refusal {
  const range = rangeByNumber(topic, end.range)
  const open = range === undefined ? undefined : openOf(range)
  if (range === undefined || open === undefined) return conflict(topic, end, 'is not active')
  if (open.segment !== end.segment) return conflict(topic, end, `has moved to ${open.segment}`)
  if (open.attempt !== end.attempt) {
    return conflict(topic, end, `is at attempt ${open.attempt}, not ${end.attempt}`)
  }
  const first = open.firstOffsets
  const next = end.nextOffsets
  if (next.length !== first.length) {
    return refuse('INTERNAL', `${next.length} next offsets for ${first.length} partitions`)
  }
  const moved = next.some((offset, i) => offset !== first[i])
  const back = next.some((offset, i) => offset < (first[i] as number))
  if (back || moved !== end.endEntry > 0) {
    return refuse('INTERNAL', `next offsets do not follow from ${end.endEntry} entries`)
  }
  return range
}

export function conflict(
  topic: Topic,
  at: { readonly range: number; readonly segment: number },
  what: string,
): Refusal {
  const range = rangeByNumber(topic, at.range)
  const open = range === undefined ? undefined : openOf(range)
  const message = `range ${at.range} of '${topic.name}' ${what} (requested segment: ${at.segment})`
  const detail = { range: at.range, segment: open?.segment, attempt: open?.attempt }
  return refuse('METADATA_CONFLICT', message, detail)
}

export function cancelEnd(
  topic: Topic,
  command: CommandOf<'CancelEnd'>,
): Step<ResultOf<'CancelEnd'>> {
  const range = rangeByNumber(topic, command.range)
  const open = range === undefined ? undefined : openOf(range)
  if (range === undefined || open === undefined || open.segment !== command.segment) {
    return { result: conflict(topic, command, 'has already sealed the segment') }
  }
  // The attempt was already cancelled, so this is a retry.
  if (open.attempt > command.attempt) {
    return { result: { ok: true, answer: { attempt: open.attempt } } }
  }
  if (open.attempt < command.attempt) {
    return { result: conflict(topic, command, `is only at attempt ${open.attempt}`) }
  }
  const changed = withRange(topic, withNextAttempt(range))
  return { result: { ok: true, answer: { attempt: open.attempt + 1 } }, topic: changed }
}

export function markLeaderAcks(
  topic: Topic,
  command: CommandOf<'MarkLeaderAcks'>,
): Step<ResultOf<'MarkLeaderAcks'>> {
  const range = rangeByNumber(topic, command.range)
  const open = range === undefined ? undefined : openOf(range)
  if (range === undefined || open === undefined || open.segment !== command.segment) {
    return { result: conflict(topic, command, 'has already sealed the segment') }
  }
  const result = { ok: true, answer: {} } as const
  if (open.leaderAcks === true) return { result }
  if (open.attempt !== command.attempt) {
    return { result: conflict(topic, command, `is at attempt ${open.attempt}`) }
  }
  const marked: Segment = { leaderAcks: true, ...open, attempt: open.attempt + 1 }
  return { result, topic: withRange(topic, withSegment(range, open, marked)) }
}

export function withNextAttempt(range: Range): Range {
  const open = lastSegment(range)
  return withSegment(range, open, { ...open, attempt: open.attempt + 1 })
}

export function settleSegment(
  topic: Topic,
  command: CommandOf<'SettleSegment'>,
): Step<ResultOf<'SettleSegment'>> {
  const { digest, bytes } = command
  const range = rangeByNumber(topic, command.range)
  const segment = range === undefined ? undefined : segmentByNumber(range, command.segment)
  if (range === undefined || segment === undefined) {
    return { result: conflict(topic, command, 'no longer has the segment') }
  }
  if (segment.state === 'open')
    return { result: conflict(topic, command, 'has not sealed the segment') }
  if (digest === '') return { result: refuse('INTERNAL', 'settling requires a digest') }
  if (segment.digest === digest) return { result: { ok: true, answer: { topic } } }
  if (segment.digest !== '') {
    return {
      result: conflict(
        topic,
        command,
        `has verified the segment with digest ${segment.digest}, not ${digest}`,
      ),
    }
  }
  const size = bytes === undefined ? {} : { bytes }
  const settled: Segment = Object.assign({}, segment, { digest, tail: undefined }, size)
  const changed = withRange(topic, withSegment(range, segment, settled))
  return { result: { ok: true, answer: { topic: changed } }, topic: changed }
}

export function withSegment(range: Range, old: Segment, changed: Segment): Range {
  return { ...range, segments: replaced(range.segments, old, changed) }
}

export function reassignSegment(
  topic: Topic,
  command: CommandOf<'ReassignSegment'>,
): Step<ResultOf<'ReassignSegment'>> {
  const { replica, change, seen } = command
  const range = rangeByNumber(topic, command.range)
  const segment = range === undefined ? undefined : segmentByNumber(range, command.segment)
  if (range === undefined || segment === undefined) {
    return { result: conflict(topic, command, 'no longer has the segment') }
  }
  // An open segment's replica set is fixed. Only a roll chooses a new one.
  if (segment.state === 'open')
    return { result: conflict(topic, command, 'has not sealed the segment') }
  if (segment.replicas.includes(replica) === (change === 'add')) {
    return { result: { ok: true, answer: { topic, replicas: segment.replicas } } }
  }
  if (isOffloaded(segment)) return { result: conflict(topic, command, 'has offloaded the segment') }
  // Compare-and-set: two drops that are each safe may not be safe together.
  if (seen.length > 0 && seen.join() !== segment.replicas.join()) {
    return { result: conflict(topic, command, 'has since reassigned the segment') }
  }
  // Until the segment is settled, any replica may hold entries that the others lack.
  if (change === 'drop' && segment.digest === '') {
    return { result: conflict(topic, command, 'has not verified the segment') }
  }
  const replicas =
    change === 'add'
      ? [...segment.replicas, replica]
      : segment.replicas.filter((node) => node !== replica)
  if (replicas.length === 0) {
    return { result: conflict(topic, command, 'would lose its last replica') }
  }
  const changed = withRange(topic, withSegment(range, segment, { ...segment, replicas }))
  return { result: { ok: true, answer: { topic: changed, replicas } }, topic: changed }
}
