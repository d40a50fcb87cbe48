import { SYNC_GROUP } from '../../../wire/kafka/messages/sync-group.ts'
import { awaitRebalance } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const syncGroup: Handler = handler(SYNC_GROUP, (request, session) => {
  const { broker, context } = session
  return awaitRebalance(
    session,
    broker.kafkaGroups.sync(context, { ...request, group: request.groupId }),
  )
})
