// Segment identifiers. A key includes the range because segment numbers are unique only within a
// range. The text form is used in maps, files and logs; SegmentPlace is the form in envelopes.

import { fromHex } from '../../base/bytes.ts'
import * as s from '../../base/schema.ts'
import { type TopicId, topicId } from '../ids.ts'
import type { SegmentRef } from './entry.ts'

export interface SegmentKey {
  readonly topicId: TopicId
  readonly range: number
  readonly segment: number
}

/** Generation g is stored as segment GENERATION_BASE + g, which no range reaches by rolling. */
export const GENERATION_BASE: number = 10 ** 15

/** The number in a segment's key. Each generation has its own, so two can never be confused. */
export function storageNumber({
  segment,
  generation,
}: {
  readonly segment: number
  readonly generation?: number
}): number {
  return generation === undefined ? segment : GENERATION_BASE + generation
}

/** The opposite of `keyText`. */
export function parseKeyText(text: string): SegmentKey {
  const [id = '', range, segment] = text.split('/')
  return { topicId: topicId(id), range: Number(range), segment: Number(segment) }
}

export function keyText(key: SegmentKey): string {
  return `${key.topicId}/${key.range}/${key.segment}`
}

const TOKEN = /^[\w-]{0,64}$/

/** A token comes from a peer and becomes part of a file name, so it is validated. */
export const STAGING_TOKEN = s.checked(s.text, (token) =>
  TOKEN.test(token) ? undefined : 'invalid staging token',
)

export function segmentRefOf({ topicId, range, segment }: SegmentKey): SegmentRef {
  return { topicIdBytes: fromHex(topicId), range, segment }
}
