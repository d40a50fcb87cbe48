import { utf8 } from '../../../base/bytes.ts'
import { COMMIT_METADATA_BYTES_MAX, withLeaderEpoch } from '../../../model/group/offsets.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { OFFSET_COMMIT } from '../../../wire/kafka/messages/offset-commit.ts'
import { groupFailure, partitionError } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { findTopic } from '../topics.ts'

/** Invalid partitions fail individually. The others are committed in one atomic write. */
export const offsetCommit: Handler = handler(OFFSET_COMMIT, async (request, session) => {
  const topics = await mapInChunks(session, request.topics, async ({ name, partitions }) => {
    const topic = await findTopic(session, { name })
    const checked = partitions.map(
      ({
        partitionIndex: partition,
        committedOffset: offset,
        committedMetadata,
        committedLeaderEpoch,
      }) => {
        const metadata = committedMetadata ?? ''
        const errorCode = partitionError(topic, partition)
        if (errorCode !== undefined || 'errorCode' in topic) return { partition, errorCode }
        if (metadata !== '' && utf8(metadata).length > COMMIT_METADATA_BYTES_MAX)
          return { partition, isTooLarge: true }
        const commit = { topicId: topic.topicId, partition, offset, metadata }
        return { partition, commit: withLeaderEpoch(commit, committedLeaderEpoch) }
      },
    )
    return { name, checked }
  })
  const offsets = topics.flatMap(({ checked }) => checked.flatMap(({ commit }) => commit ?? []))
  const {
    groupId: group,
    generationIdOrMemberEpoch: generationId,
    memberId,
    groupInstanceId,
  } = request
  const outcome = topics.every(({ checked }) =>
    checked.every(({ errorCode }) => errorCode !== undefined),
  )
    ? KAFKA_ERROR.NONE
    : await session.broker.kafkaGroups
        .commit(session.context, { group, generationId, memberId, groupInstanceId, offsets })
        .then(
          (status) => KAFKA_ERROR[status],
          (error: unknown) =>
            groupFailure(error, { OFFSETS_TOO_LARGE: 'INVALID_COMMIT_OFFSET_SIZE' }).errorCode,
        )
  return {
    topics: topics.map(({ name, checked }) => ({
      name,
      partitions: checked.map(({ partition, errorCode, isTooLarge }) => ({
        partitionIndex: partition,
        errorCode:
          errorCode ??
          (isTooLarge && outcome === KAFKA_ERROR.NONE
            ? KAFKA_ERROR.OFFSET_METADATA_TOO_LARGE
            : outcome),
      })),
    })),
  }
})
