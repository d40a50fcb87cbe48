// Removes empty segments from anywhere in a range. The first of each run stays, because its opening
// time is the seal time of the records before it. A range's last segment stays too.

import { isLost } from '../../model/segment/lost.ts'
import type { CommandOf, ResultOf, Step } from './commands.ts'
import { rangeByNumber } from './lookup.ts'
import { withRange } from './topic.ts'
import type { Range, Segment, Topic } from './types.ts'

export function redundantSegments({ segments }: Range): readonly Segment[] {
  return segments.filter(
    (segment, i) =>
      isSettledEmpty(segment) && isSettledEmpty(segments[i - 1]) && i < segments.length - 1,
  )
}

export function dropEmptySegments(
  topic: Topic,
  command: CommandOf<'DropEmptySegments'>,
): Step<ResultOf<'DropEmptySegments'>> {
  const result = { ok: true, answer: {} } as const
  const range = rangeByNumber(topic, command.range)
  if (range === undefined) return { result }
  const dropped = new Set(
    redundantSegments(range).filter(({ segment }) => segment < command.belowSegment),
  )
  if (dropped.size === 0) return { result }
  const segments = range.segments.filter((segment) => !dropped.has(segment))
  return { result, topic: withRange(topic, { ...range, segments }) }
}

function isSettledEmpty(segment: Segment | undefined): boolean {
  return (
    segment?.endEntry === 0 &&
    !isLost(segment) &&
    segment.digest !== '' &&
    segment.generation === undefined
  )
}
