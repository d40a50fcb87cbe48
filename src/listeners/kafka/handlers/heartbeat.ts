import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { HEARTBEAT } from '../../../wire/kafka/messages/heartbeat.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const heartbeat: Handler = handler(HEARTBEAT, (request, { broker, context }) =>
  broker.kafkaGroups
    .heartbeat(context, { ...request, group: request.groupId })
    .then((status) => ({ errorCode: KAFKA_ERROR[status] }), groupFailure),
)
