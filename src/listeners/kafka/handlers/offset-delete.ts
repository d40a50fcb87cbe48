import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { OFFSET_DELETE } from '../../../wire/kafka/messages/offset-delete.ts'
import { groupFailure, partitionError } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { findTopic } from '../topics.ts'

export const offsetDelete: Handler = handler(
  OFFSET_DELETE,
  async ({ groupId, topics }, session) => {
    const { broker, context } = session
    try {
      return {
        topics: await mapInChunks(session, topics, async ({ name, partitions }) => {
          const topic = await findTopic(session, { name })
          const valid = partitions.flatMap(({ partitionIndex: partition }) =>
            'errorCode' in topic || partitionError(topic, partition) !== undefined
              ? []
              : { topicId: topic.topicId, partition },
          )
          const outcome = await broker.offsets
            .deleteOffsets(context, groupId, valid)
            .then(() => KAFKA_ERROR.NONE, topicErrorCode)
          return {
            name,
            partitions: partitions.map(({ partitionIndex }) => ({
              partitionIndex,
              errorCode: partitionError(topic, partitionIndex) ?? outcome,
            })),
          }
        }),
      }
    } catch (error) {
      return groupFailure(error)
    }
  },
)

/** Rethrows errors that concern the whole group. */
function topicErrorCode(error: unknown): number {
  const { errorCode } = groupFailure(error, { GROUP_ACTIVE: 'GROUP_SUBSCRIBED_TO_TOPIC' })
  if (errorCode !== KAFKA_ERROR.GROUP_SUBSCRIBED_TO_TOPIC) throw error
  return errorCode
}
