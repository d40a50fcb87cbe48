import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { LEAVE_GROUP } from '../../../wire/kafka/messages/leave-group.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const leaveGroup: Handler = handler(
  LEAVE_GROUP,
  async (request, { broker, context }, { version }) => {
    const isBatch = version >= 3
    const members = isBatch
      ? request.members
      : [{ memberId: request.memberId, groupInstanceId: null }]
    try {
      const statuses = await broker.kafkaGroups.leave(context, { group: request.groupId, members })
      const results = statuses.map((status, index) => ({
        ...members[index],
        errorCode: KAFKA_ERROR[status],
      }))
      return isBatch ? { members: results } : { errorCode: results[0]?.errorCode }
    } catch (error) {
      return groupFailure(error)
    }
  },
)
