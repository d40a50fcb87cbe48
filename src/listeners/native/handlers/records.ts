// Handlers for offset lookup, record deletion and producer ids.

import { EastGuardError } from '../../../base/errors.ts'
import type { BrokerApi, OffsetQuery, RequestContext } from '../../../broker/api.ts'
import { allocateProducerId } from '../../../wire/native/allocate-producer-id.ts'
import { compactTopic } from '../../../wire/native/compact-topic.ts'
import { deleteRecords } from '../../../wire/native/delete-records.ts'
import {
  AT_EARLIEST,
  AT_LATEST,
  type ListOffsetsResponse,
  listOffsets,
} from '../../../wire/native/list-offsets.ts'
import { statusOf } from '../../../wire/native/redirect.ts'
import { resumeSearch } from '../../../wire/native/resume-search.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const RECORD_HANDLERS: readonly HandlerEntry[] = [
  handler(listOffsets, (api, context, { partitions }) => findOffsets(api, context, partitions)),
  handler(resumeSearch, (api, context, { partitions }) => findOffsets(api, context, partitions)),
  handler(deleteRecords, async (api, context, { topicId, partitions }) => ({
    partitions: await api.topics.deleteRecords(context, { topicId }, partitions),
  })),
  handler(compactTopic, (api, context, { topicId, endOffsets }) =>
    api.topics.compact(context, { topicId }, endOffsets),
  ),
  handler(allocateProducerId, async (api, context) => ({
    producerId: await api.records.allocateProducerId(context),
    epoch: 0,
  })),
]

async function findOffsets(
  api: BrokerApi,
  context: RequestContext,
  partitions: readonly OffsetQuery[],
): Promise<ListOffsetsResponse> {
  const queries = partitions.map(
    ({ at, ...query }): OffsetQuery => ({
      ...query,
      at: at === AT_LATEST ? 'latest' : at === AT_EARLIEST ? 'earliest' : at,
    }),
  )
  const results = await api.records.findOffsets(context, queries)
  return {
    partitions: results.map((result) =>
      result instanceof EastGuardError
        ? { ...statusOf(result), offset: -1, timestamp: -1 }
        : { error: undefined, ...result },
    ),
  }
}
