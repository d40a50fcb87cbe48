// Implements RecordsApi for the partitions stored on this broker.

import type { LogStore } from '../../storage/types.ts'
import type { RecordsApi } from '../api/records.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { FileReads } from '../read/file-reads.ts'
import type { LocalPartitions } from './local-partitions.ts'
import type { TopicService } from './topic-service.ts'

interface Dependencies {
  readonly partitions: LocalPartitions
  readonly topics: TopicService
  readonly store: LogStore
  readonly reads: FileReads
}

export function recordsApi({ partitions, topics, store, reads }: Dependencies): RecordsApi {
  return {
    produce: (_context, request) => partitions.produce(request),
    commit: () => store.commit(),
    allocateProducerId: () => topics.allocateProducerId(),
    openReader: (context, { topicId, partition, offset }) =>
      partitions.cursor(topicId, partition, offset, context.reads),
    setReadsPaused: (context, paused) => reads.setPaused(context.reads, paused),
    // RequestMeter replaces this for clients; the broker's own reads are not measured.
    observeFetch: () => {},
    findOffsets(context, queries) {
      const search = partitions.timeSearch()
      return Promise.all(
        queries.map(({ topicId, partition, at, fromSegment }) =>
          partitions
            .findOffset(topicId, partition, at, context.reads, fromSegment, search)
            .catch(toEastGuardError),
        ),
      )
    },
  }
}
