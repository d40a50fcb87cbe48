// The unfinished records of `run` that a reset of a group's offsets would pass over.

import { decodeProgress } from './progress-codec.ts'
import type { DescribedProgress } from './progress-messages.ts'
import { summariseProgress } from './progress-summary.ts'
import type { DroppedRecords, UnfinishedSpan } from './summary.ts'

interface Move {
  readonly topic: string
  readonly partition: number
  /** The new committed offset. */
  readonly offset: number
}

/** Returns a function that adds `dropped` to a move that passes over unfinished records of `run`. */
export function withDropped(
  described: DescribedProgress,
): <Item extends Move>(move: Item) => Item & { readonly dropped?: DroppedRecords } {
  const byName = new Map(described.map((each) => [`${each.topic}/${each.partition}`, each]))
  return (move) => {
    const partition = byName.get(`${move.topic}/${move.partition}`)
    const dropped = partition && droppedBefore(partition, move.offset)
    return dropped === undefined ? move : { ...move, dropped }
  }
}

function droppedBefore(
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
export function droppedLines({
  topic,
  partition,
  dropped,
}: Move & { dropped?: DroppedRecords }): string[] {
  const where = ({ offset, lastOffset }: Omit<UnfinishedSpan, 'kind'>): string =>
    `${topic}, partition ${partition}, ${offset === lastOffset ? `offset ${offset}` : `offsets ${offset} to ${lastOffset}`}`
  const waiting = (dropped?.waitingRecords ?? []).map((record) => {
    const { state, attempts, error } = record
    const failures = `${attempts} failed attempt${attempts === 1 ? '' : 's'}`
    return `${where(record)}: ${state}, ${failures}${error ? `: ${error}` : ''}`
  })
  const others = (dropped?.spans ?? []).map((span) => {
    const isWhole = span.kind === 'rest' || span.offset === span.lastOffset
    return `${where(span)}: unfinished${isWhole ? '' : `, if they have the key of offset ${span.offset}`}`
  })
  return [...waiting, ...others]
}
