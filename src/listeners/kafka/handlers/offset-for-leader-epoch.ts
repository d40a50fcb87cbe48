// Consumers check for log truncation with this after each leader change. An answer of -1 resets
// their position and a stale end offset rewinds it, so any doubt is a retriable error.

import type { TopicView } from '../../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../wire/kafka/messages/offset-for-leader-epoch.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { currentEpoch, endOfEpoch } from '../epochs.ts'
import { failureOf } from '../errors.ts'
import { findOffset } from '../find-offset.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { checkRole, findTopicAt } from '../leader-check.ts'
import { staleFetchesOf } from '../stale-fetches.ts'

type PartitionRequest = Item<
  Item<RequestOf<typeof OFFSET_FOR_LEADER_EPOCH>['topics']>['partitions']
>
type PartitionResponse = Item<
  Item<ResponseOf<typeof OFFSET_FOR_LEADER_EPOCH>['topics']>['partitions']
>

export const offsetForLeaderEpoch: Handler = handler(
  OFFSET_FOR_LEADER_EPOCH,
  async (request, session) => ({
    topics: await mapInChunks(session, request.topics, async ({ topic: name, partitions }) => {
      const topic = await findTopicAt(session, { name }, partitions)
      return {
        topic: name,
        partitions: await mapInChunks(session, partitions, async (requested) => ({
          partition: requested.partition,
          ...('errorCode' in topic ? topic : await lookUp(session, topic, requested)),
        })),
      }
    }),
  }),
)

async function lookUp(
  session: KafkaClientSession,
  topic: TopicView,
  { partition, currentLeaderEpoch, leaderEpoch }: PartitionRequest,
): Promise<PartitionResponse> {
  const errorCode = checkRole(session, topic, { partition, currentLeaderEpoch }, 'leader')
  if (errorCode !== KAFKA_ERROR.NONE || leaderEpoch < 0) return { errorCode }
  const endOffset = endOfEpoch(topic, partition, leaderEpoch)
  // Clients continue with the epoch in the answer, so it must not be lower than the one they saw.
  if (endOffset !== undefined) {
    return {
      leaderEpoch,
      endOffset: staleFetchesOf(session).extend(topic.topicId, partition, endOffset),
    }
  }
  try {
    const { offset } = await findOffset(session, {
      topicId: topic.topicId,
      partition,
      at: 'latest',
      isolation: 'uncommitted',
    })
    return { leaderEpoch: currentEpoch(topic, partition), endOffset: offset }
  } catch (error) {
    return failureOf(error, 'NOT_LEADER_OR_FOLLOWER')
  }
}
