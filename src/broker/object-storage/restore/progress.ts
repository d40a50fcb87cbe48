// Carries the progress of `run` over to restored topics.
//
// A backup reads it after the committed offsets and before the topics' ends. So, as with an offset,
// a record counts as finished only if its outputs are in the backup. Operators' requests are left out.

import { EMPTY } from '../../../base/bytes.ts'
import { positionKey } from '../../../core/offsets/rules.ts'
import type { TopicPartition } from '../../../model/group/offsets.ts'
import { decodeProgress, encodeProgress } from '../../../model/group/progress-codec.ts'
import type { ProgressPage } from '../../../model/group/progress-messages.ts'

export class SavedProgress {
  private readonly byGroup = new Map<string, ReadonlyMap<string, Uint8Array>>()

  constructor(pages: readonly ProgressPage[] = []) {
    for (const { group, partitions } of pages.flat())
      this.byGroup.set(group, new Map(partitions.map((each) => [positionKey(each), each.progress])))
  }

  /**
   * A group's encoded progress in a partition, without the offsets from `end` on, which new records
   * will reuse. It is empty if the backup has none.
   */
  cutAt(group: string, saved: TopicPartition, end: number): Uint8Array {
    const progress = decodeProgress(
      this.byGroup.get(group)?.get(positionKey(saved)) ?? EMPTY,
    )?.progress
    if (progress === undefined) return EMPTY
    const cut = <T extends { offset: number; lastOffset: number }>(spans: readonly T[]): T[] =>
      spans
        .filter(({ offset }) => offset < end)
        .map((span) => ({ ...span, lastOffset: Math.min(span.lastOffset, end - 1) }))
    return encodeProgress({
      // The counters are reset, because the restored group may count its epochs and request ids
      // from the start. The claim epoch is left out for the same reason.
      epoch: 0,
      sequence: 0,
      appliedRequest: 0,
      position: Math.min(progress.position, end),
      keys: cut(progress.keys),
      records: cut(progress.records),
      suspectsEnd: Math.min(progress.suspectsEnd, end),
      oldestTimestamp: -1,
      isFull: false,
      isReleased: true,
      crashes: progress.crashes,
    }).bytes
  }
}
