// The cursor of a read: `topicId.partition-offset.partition-offset...`. A partition that appears
// twice has the offset that the read waits for first.
// A read of all partitions of a topic that has only one writes its number as `00`.

import type { TopicId } from '../../model/ids.ts'
import { invalid } from './responses.ts'

/** The next offset of each partition, in the order in which they will be read. */
export type Positions = Map<number, number>

export interface ReadCursor {
  readonly positions: Positions
  /** The high watermarks that lay ahead when the read first reached the last stable offsets. */
  readonly ends: Map<number, number>
  /** Whether the read covers all partitions, and so those that are added. */
  readonly isWholeTopic: boolean
}

const CURSOR_HINT = 'pass the cursor of an earlier page unchanged, or start without one'

export function isCursor(text: string): boolean {
  return /^[0-9a-f]+(\.\d{1,6}-\d{1,15})+$/.test(text)
}

export function parseCursor(text: string, topicId: TopicId): ReadCursor {
  if (!isCursor(text)) throw invalid('the cursor is malformed', CURSOR_HINT)
  const [id, ...pairs] = text.split('.')
  if (id !== topicId)
    throw invalid('the cursor belongs to another topic, or to a deleted one', CURSOR_HINT)
  const cursor: Omit<ReadCursor, 'isWholeTopic'> = { positions: new Map(), ends: new Map() }
  for (const pair of pairs) {
    const [partition, offset] = pair.split('-').map(Number) as [number, number]
    const end = cursor.positions.get(partition)
    if (end !== undefined) cursor.ends.set(partition, end)
    cursor.positions.set(partition, offset)
  }
  return { ...cursor, isWholeTopic: cursor.positions.size > 1 || text.includes('.00-') }
}

export function formatCursor(
  topicId: TopicId,
  { positions, ends, isWholeTopic }: ReadCursor,
): string {
  const zero = isWholeTopic && positions.size === 1 ? '0' : ''
  const pairs = Array.from(positions, ([partition, offset]) => {
    const end = ends.get(partition)
    return `${end === undefined ? '' : `.${partition}-${end}`}.${zero}${partition}-${offset}`
  })
  return topicId + pairs.join('')
}
