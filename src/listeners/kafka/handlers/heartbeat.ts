import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { HEARTBEAT } from '../../../wire/kafka/messages/heartbeat.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const heartbeat: Handler = handler(HEARTBEAT, async (request, session) => {
  const { broker, context } = session
  try {
    const status = await unlessStopping(session, { group: request.groupId }, () =>
      broker.kafkaGroups.heartbeat(context, {
        ...request,
        group: request.groupId,
      }),
    )
    return { errorCode: KAFKA_ERROR[status] }
  } catch (error) {
    return groupFailure(error)
  }
})
