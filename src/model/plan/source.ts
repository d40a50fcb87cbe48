// The interface through which a plan reads topics, offsets and groups.

import { EastGuardError } from '../../base/errors.ts'
import type { GroupOffsets } from '../group/offsets.ts'
import type { DescribedProgress } from '../group/progress-messages.ts'
import type { TopicReaders } from '../group/summary.ts'
import type { TopicView } from '../topic/metadata.ts'
import type { Isolation } from '../transaction/types.ts'

/** A number is a time in milliseconds. */
export type LogPosition = 'earliest' | 'latest' | number

interface FoundOffset {
  readonly offset: number
  /** Of the record that a search by time has found; otherwise -1. */
  readonly timestamp: number
  /** For a high watermark: the offset before the transaction markers that precede it. */
  readonly recordsEnd?: number | undefined
}

export interface PlanSource {
  nowMs(): number
  topic(name: string): Promise<TopicView>
  /** In the order of `partitions`. */
  offsets(
    topic: TopicView,
    partitions: readonly number[],
    at: LogPosition,
    isolation: Isolation,
  ): Promise<readonly FoundOffset[]>
  /** With its members. Undefined for an unknown group. */
  group(name: string): Promise<GroupOffsets | undefined>
  progress(group: string): Promise<DescribedProgress>
  readers(topic: TopicView): Promise<TopicReaders>
  /** The bytes that count towards retention, by `range/segment`. Unknown ones are left out. */
  segmentSizes(topic: TopicView): Promise<ReadonlyMap<string, number>>
  undoWindowMs(topic: TopicView): Promise<number>
  /** For a lookup that only informs. Undefined if it is refused or too slow. */
  optional<T>(lookUp: () => Promise<T>): Promise<T | undefined>
}

export function previewOutdated(what: string): EastGuardError {
  return new EastGuardError('PREVIEW_OUTDATED', `since the preview, ${what}; nothing was changed`)
}

export function checkSameTopic({ name, topicId }: TopicView, previewedId: string): void {
  if (topicId === previewedId) return
  const message = `the preview is of another topic, or '${name}' has since been deleted and created again; nothing was changed`
  throw new EastGuardError('PREVIEW_OUTDATED', message)
}
