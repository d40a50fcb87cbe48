// Reports the changes of the offsets topic after which a group's state in memory may be out of date.

import { activeRange, openOf, segmentsOf } from '../../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../../core/metadata/types.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import { OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { MetadataLog } from '../../metadata/types.ts'

/** Calls `listener` for each partition that may have had another leader. Returns an unsubscribe function. */
export function onLeaderChange(
  metadata: Pick<MetadataLog, 'topicNamed' | 'onChange'>,
  listener: (partition: number) => void,
): () => void {
  let seen = ifPresent(metadata.topicNamed(OFFSETS_TOPIC))
  return metadata.onChange(() => {
    const before = seen
    seen = ifPresent(metadata.topicNamed(OFFSETS_TOPIC))
    if (before === undefined || before === seen) return
    for (let partition = 0; partition < SYSTEM_PARTITIONS; partition++)
      if (seen === undefined || !keepsLeader(before, seen, partition)) listener(partition)
  })
}

/**
 * False if the metadata has skipped a segment, as a snapshot can. The replicas of a sealed segment
 * may have moved, so they do not show who led it.
 */
function keepsLeader(before: Topic, after: Topic, partition: number): boolean {
  const [old, open] = [openSegment(before, partition), openSegment(after, partition)]
  if (old === undefined || open === undefined || old.replicas[0] !== open.replicas[0]) return false
  return (
    open.segment === old.segment ||
    segmentsOf(after, partition).at(-2)?.segment.segment === old.segment
  )
}

function openSegment(topic: Topic, partition: number): Segment | undefined {
  const range = activeRange(topic, partition)
  return range && openOf(range)
}
