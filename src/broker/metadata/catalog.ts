import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { Catalog, CatalogSegment } from '../../storage/types.ts'

/** The log store's view of the metadata: the segments assigned to `node`. */
export function catalogOf(topics: ReadonlyMap<TopicId, Topic>, node: NodeId): Catalog {
  return {
    topicName: (topicId) => topics.get(topicId)?.name,
    segments: () => segmentsOf(topics.values(), node),
  }
}

function* segmentsOf(topics: Iterable<Topic>, node: NodeId): Generator<CatalogSegment> {
  for (const { topicId, ranges } of topics) {
    for (const { range, segments } of ranges) {
      for (const segment of segments) {
        const { endEntry, replicas, digest, bytes } = segment
        if (!replicas.includes(node)) continue
        const key = { topicId, range, segment: storageNumber(segment) }
        const hasOtherReplicas = replicas.length > 1
        yield endEntry === undefined
          ? { key, hasOtherReplicas }
          : { key, endEntry, hasOtherReplicas, verifiedBytes: digest === '' ? undefined : bytes }
      }
    }
  }
}
