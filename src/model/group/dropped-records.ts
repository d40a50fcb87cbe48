// The unfinished records of `run` that a reset of a group's offsets would pass over.

import { decodeProgress } from './progress-codec.ts'
import type { DescribedProgress } from './progress-messages.ts'
import { summariseProgress } from './progress-summary.ts'
import type { DroppedRecords, UnfinishedSpan } from './summary.ts'

interface Move {
  readonly topic: string
  readonly partition: number
  readonly dropped?: DroppedRecords
}

type Offsets = Omit<UnfinishedSpan, 'kind'>

export function droppedBefore(
  partition: DescribedProgress[number],
  end: number,
): DroppedRecords | undefined {
  const { committed } = partition
  if (end <= committed) return undefined
  const { keys = [], position = 0 } = decodeProgress(partition.progress)?.progress ?? {}
  const waitingRecords = summariseProgress([partition])
    .waitingRecords.filter(({ offset }) => offset < end)
    .sort((a, b) => a.offset - b.offset)
  const all = [
    ...keys.map((key) => ({ ...key, kind: 'key' as const })),
    { kind: 'rest' as const, offset: position, lastOffset: end - 1, count: 0 },
  ]
  const spans: UnfinishedSpan[] = []
  let records = 0
  for (const { kind, count = 0, ...span } of all) {
    const offset = Math.max(span.offset, committed)
    const lastOffset = Math.min(span.lastOffset, end - 1)
    if (lastOffset < offset) continue
    records += Math.min(count || Infinity, lastOffset - offset + 1)
    if (!waitingRecords.some((each) => each.offset <= offset && lastOffset <= each.lastOffset))
      spans.push({ kind, offset, lastOffset })
  }
  return { records, waitingRecords, spans }
}

/** One line for each waiting record and each span, for a person who is asked to confirm. */
export function droppedLines({ topic, partition, dropped }: Move): string[] {
  const { waitingRecords = [], spans = [] } = dropped ?? {}
  const where = ({ offset, lastOffset }: Offsets): string =>
    `${topic}, partition ${partition}, ${offset === lastOffset ? `offset ${offset}` : `offsets ${offset} to ${lastOffset}`}`
  const waiting = waitingRecords.map((record) => {
    const { state, attempts, error } = record
    const failures = `${attempts} failed attempt${attempts === 1 ? '' : 's'}`
    return `${where(record)}: ${state}, ${failures}${error ? `: ${error}` : ''}`
  })
  const others = spans.flatMap((span) => {
    const isRest = span.kind === 'rest'
    // Only a key's first record can wait. The other waiting records in its span have other keys.
    const listed = isRest
      ? waitingRecords
      : waitingRecords.filter(({ offset }) => offset === span.offset)
    const isWhole = isRest || span.offset === span.lastOffset
    const condition = isWhole ? '' : `, if they have the key of offset ${span.offset}`
    return without(span, listed).map((part) => `${where(part)}: unfinished${condition}`)
  })
  return [...waiting, ...others]
}

/** The parts of `span` outside the `holes`, which are in offset order. */
function without(span: Offsets, holes: readonly Offsets[]): Offsets[] {
  const parts: Offsets[] = []
  let { offset } = span
  for (const hole of holes) {
    parts.push({ offset, lastOffset: Math.min(hole.offset - 1, span.lastOffset) })
    offset = Math.max(offset, hole.lastOffset + 1)
  }
  parts.push({ offset, lastOffset: span.lastOffset })
  return parts.filter((part) => part.offset <= part.lastOffset)
}
