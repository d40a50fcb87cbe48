// Implements TopicsApi.deleteRecords. The log start offsets are metadata, so any broker can raise
// them once the leaders have confirmed that they are within the log.

import { EastGuardError } from '../../base/errors.ts'
import type { RecordsApi } from '../api/records.ts'
import type { TopicsApi } from '../api/topics.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { TopicService } from './topic-service.ts'

export function recordDeleter(
  topics: TopicService,
  records: RecordsApi,
  metadata: MetadataLog,
): TopicsApi['deleteRecords'] {
  return async (context, ref, before) => {
    const { topicId, name } = await topics.findFresh(ref)
    const ends = await records.findOffsets(
      { ...context, routing: 'remote-reads' },
      before.map(({ partition }) => ({ topicId, partition, at: 'latest' })),
    )
    const starts = before.map(({ partition, offset }, i) => {
      const found = ends[i] as (typeof ends)[number]
      if (found instanceof EastGuardError) throw found
      const end = found.offset
      if (offset === 'latest') return { partition, offset: end }
      if (Number.isInteger(offset) && offset >= 0 && offset <= end) return { partition, offset }
      throw new EastGuardError(
        'OFFSET_OUT_OF_RANGE',
        `cannot delete before offset ${offset}: partition ${partition} of topic ${name} ends at ${end}`,
        { hint: `use an offset from 0 to ${end}`, detail: { partition, end } },
      )
    })
    const result = await metadata.propose({ kind: 'SetLogStart', topicId, starts })
    if (!result.ok) throw new EastGuardError(result.code, result.message, { detail: result.detail })
    const { logStartOffsets } = result.answer.topic
    return starts.map(({ partition }) => ({ partition, offset: logStartOffsets[partition] ?? 0 }))
  }
}
