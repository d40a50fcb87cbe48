// Reports the changes of the offsets topic after which a group's state in memory may be out of date.

import { activeRange, openOf, segmentsOf } from '../../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../../core/metadata/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import { OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { MetadataLog } from '../../metadata/types.ts'

export interface LeaderChange {
  readonly partition: number
  /** Of the partition's open segment. Undefined if the topic is gone. */
  readonly next: { readonly leader: NodeId; readonly segment: number } | undefined
  /** No other broker can have led the partition in between. */
  readonly isDirect: boolean
}

/** Lists the partitions that may have had another leader. Returns an unsubscribe function. */
export function onLeaderChanges(
  metadata: Pick<MetadataLog, 'topicNamed' | 'onChange'>,
  listener: (changes: readonly LeaderChange[]) => void,
): () => void {
  let seen = ifPresent(metadata.topicNamed(OFFSETS_TOPIC))
  return metadata.onChange(() => {
    const before = seen
    seen = ifPresent(metadata.topicNamed(OFFSETS_TOPIC))
    if (before === undefined || before === seen) return
    const changes = Array.from({ length: SYSTEM_PARTITIONS }, (_, partition) =>
      changeOf(before, seen, partition),
    ).filter((change) => change !== undefined)
    if (changes.length > 0) listener(changes)
  })
}

/**
 * The metadata can skip a segment, as with a snapshot. The replicas of a sealed segment may have
 * moved, so they do not show who led it.
 */
function changeOf(
  before: Topic,
  after: Topic | undefined,
  partition: number,
): LeaderChange | undefined {
  const [old, open] = [openSegment(before, partition), after && openSegment(after, partition)]
  if (after === undefined || open === undefined)
    return { partition, next: undefined, isDirect: false }
  const next = { leader: open.replicas[0] as NodeId, segment: open.segment }
  const isDirect =
    old !== undefined &&
    (open.segment === old.segment ||
      segmentsOf(after, partition).at(-2)?.segment.segment === old.segment)
  return isDirect && old.replicas[0] === next.leader ? undefined : { partition, next, isDirect }
}

function openSegment(topic: Topic, partition: number): Segment | undefined {
  const range = activeRange(topic, partition)
  return range && openOf(range)
}
