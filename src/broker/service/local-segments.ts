// Adds the sizes of this broker's undamaged segment replicas to a topic description.

import type { Topic } from '../../core/metadata/types.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import type { LogStore } from '../../storage/types.ts'

export function withLocalSizes(topic: Topic, store: Pick<LogStore, 'find'>): TopicView {
  const { topicId } = topic
  const held = (range: number, view: SegmentView): SegmentView => {
    const log = store.find({ topicId, range, segment: storageNumber(view) })
    return log === undefined || log.damage !== undefined || log.verifier.fault !== undefined
      ? view
      : { ...view, held: { entries: log.durableEnd, bytes: log.bytes } }
  }
  return {
    ...topic,
    ranges: topic.ranges.map((range) => ({
      ...range,
      segments: range.segments.map((segment) => held(range.range, segment)),
    })),
  }
}
