import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { OFFSET_COMMIT } from '../../../wire/kafka/messages/offset-commit.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { commitValid } from '../offset-commits.ts'

const MEMBER_EPOCH_VERSION = 9

export const offsetCommit: Handler = handler(OFFSET_COMMIT, (request, session, { version }) => {
  const {
    groupId: group,
    generationIdOrMemberEpoch: generationId,
    memberId,
    groupInstanceId,
  } = request
  return commitValid(session, request.topics, (offsets) =>
    session.broker.kafkaGroups
      .commit(session.context, {
        group,
        generationId,
        memberId,
        groupInstanceId,
        offsets,
        mayHaveMemberEpoch: version >= MEMBER_EPOCH_VERSION,
      })
      .then(
        (status) => KAFKA_ERROR[status],
        (error: unknown) =>
          groupFailure(error, { OFFSETS_TOO_LARGE: 'INVALID_COMMIT_OFFSET_SIZE' }).errorCode,
      ),
  )
})
