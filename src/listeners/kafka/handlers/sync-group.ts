import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { SYNC_GROUP } from '../../../wire/kafka/messages/sync-group.ts'
import { awaitRebalance } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const syncGroup: Handler = handler(SYNC_GROUP, async (request, session, { version }) => {
  const { broker, context } = session
  if (version >= 5 && (request.protocolType === null || request.protocolName === null))
    return { errorCode: KAFKA_ERROR.INCONSISTENT_GROUP_PROTOCOL }
  const response = await awaitRebalance(
    session,
    broker.kafkaGroups.sync(context, { ...request, group: request.groupId }),
  )
  if (response.errorCode === KAFKA_ERROR.NONE)
    session.rebalancedAtMs = session.ports.clock.monotonic()
  return response
})
