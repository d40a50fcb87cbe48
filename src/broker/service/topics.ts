// Implements TopicsApi.

import { EastGuardError } from '../../base/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import type { LogStore } from '../../storage/types.ts'
import type { TopicsApi } from '../api/topics.ts'
import type { Scrubber } from '../repair/scrubber.ts'
import { withLocalSizes } from './local-segments.ts'
import type { TopicService } from './topic-service.ts'

interface Dependencies {
  readonly topics: TopicService
  readonly store: LogStore
  readonly deleteRecords: TopicsApi['deleteRecords']
  readonly compact: TopicsApi['compact']
  readonly scrubber: Scrubber
  /** The removal of a deleted topic's local files, if it has not completed. */
  readonly pendingDrop: (topicId: TopicId) => Promise<void> | undefined
}

export function topicsApi({
  topics,
  store,
  deleteRecords,
  compact,
  scrubber,
  pendingDrop,
}: Dependencies): TopicsApi {
  return {
    create: (_context, request) => topics.create(request),
    async delete(_context, ref) {
      const { topicId } = await topics.delete(ref)
      await pendingDrop(topicId)
    },
    async alter(_context, ref, { partitions, rangeMode, ranges, ...changes }) {
      if (partitions !== undefined || rangeMode !== undefined || ranges !== undefined) {
        throw new EastGuardError(
          'INVALID_POLICY',
          'partitions, range mode and ranges are fixed when a topic is created',
          { hint: 'ADD_PARTITIONS raises the number of partitions' },
        )
      }
      return await topics.alter(ref, changes)
    },
    addPartitions: (_context, ref, total, scale) => topics.addPartitions(ref, total, scale),
    deleteRecords,
    compact,
    async describe(_context, ref) {
      const topic = await topics.findFresh(ref)
      await scrubber.files.check(topic)
      return withLocalSizes(topic, store)
    },
    route: (_context, ref) => topics.findRoute(ref),
    local: (_context, ref) => topics.findLocal(ref),
    resolvePolicy: (_context, policy) => topics.policyOf(policy),
    list: (_context, page) => topics.list(page),
  }
}
