// Implements TopicsApi.compact by passing the request to the topic's leaders. The caller repeats it
// until it is done, so it survives fail-overs without stored state.

import { EastGuardError } from '../../base/errors.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { COMPACTION_PHASES } from '../../model/topic/compaction.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import type { RecordsApi } from '../api/records.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { TopicsApi } from '../api/topics.ts'
import { toEastGuardError } from '../common/errors.ts'
import { needsOperator } from '../compaction/compactor.ts'
import { REQUEST, STATUS_MS } from '../compaction/methods.ts'
import { openReplicasOf, totalBytes } from '../compaction/plan.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import type { TopicService } from './topic-service.ts'

export function compactionRequester(
  topics: TopicService,
  records: RecordsApi,
  calls: PeerCalls,
): TopicsApi['compact'] {
  return async (context, ref, given) => {
    const topic = await topics.findFresh(ref)
    const { topicId, name, policy } = topic
    if (!isCompacted(policy)) {
      throw new EastGuardError('INVALID_POLICY', `the topic ${name} is not compacted`, {
        hint: isSystemTopic(name)
          ? 'the brokers trim system topics by themselves'
          : "set its cleanup_policy to 'compact' or 'compact,delete'",
      })
    }
    const first = given.length === 0
    const endOffsets = first ? await logEnds(records, context, topic) : given
    const leaders = new Set(topic.active.flatMap((range) => openReplicasOf(topic, range)[0] ?? []))
    const replies = await Promise.all(
      [...leaders].map((node) =>
        calls
          .call(node, REQUEST, { topicId, endOffsets, first }, STATUS_MS)
          .catch((error: unknown) => {
            if (needsOperator(toEastGuardError(error))) throw error
            return { phase: 'waiting', bytesRead: 0, bytesTotal: 0 }
          }),
      ),
    )
    const { ranges } = await topics.findFresh({ topicId })
    return {
      endOffsets,
      phase:
        COMPACTION_PHASES.find((phase) => replies.some((one) => one.phase === phase)) ?? 'waiting',
      bytesRead: replies.reduce((sum, { bytesRead }) => sum + bytesRead, 0),
      bytesTotal: replies.reduce((sum, { bytesTotal }) => sum + bytesTotal, 0),
      sealedBytes: totalBytes(ranges.flatMap(({ segments }) => segments)),
    }
  }
}

async function logEnds(
  records: RecordsApi,
  context: RequestContext,
  { topicId, logStartOffsets }: Topic,
): Promise<number[]> {
  const ends = await records.findOffsets(
    { ...context, routing: 'remote-reads' },
    logStartOffsets.map((_, partition) => ({ topicId, partition, at: 'latest' })),
  )
  return ends.map((end) => {
    if (end instanceof EastGuardError) throw end
    return end.offset
  })
}
