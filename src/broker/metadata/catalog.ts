import type { MetadataView } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { Catalog, CatalogSegment } from '../../storage/types.ts'

/** The log store's view of the metadata: the segments assigned to `node`. */
export function catalogOf(state: MetadataView, node: NodeId): Catalog {
  return {
    topicName: (topicId) => state.topics.get(topicId)?.name,
    segments: () => segmentsOf(state, node),
  }
}

function* segmentsOf(state: MetadataView, node: NodeId): Generator<CatalogSegment> {
  for (const { topicId, ranges } of state.topics.values()) {
    for (const { range, segments } of ranges) {
      for (const segment of segments) {
        const { endEntry, replicas } = segment
        if (!replicas.includes(node)) continue
        const key = { topicId, range, segment: storageNumber(segment) }
        const hasOtherReplicas = replicas.length > 1
        yield endEntry === undefined
          ? { key, hasOtherReplicas }
          : { key, endEntry, hasOtherReplicas }
      }
    }
  }
}
