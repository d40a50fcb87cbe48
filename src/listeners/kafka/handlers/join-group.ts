import { JOIN_GROUP } from '../../../wire/kafka/messages/join-group.ts'
import { awaitRebalance } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const joinGroup: Handler = handler(
  JOIN_GROUP,
  async (request, session, { version, clientId }) => {
    const { broker, context, settings } = session
    const { memberId, sessionTimeoutMs, rebalanceTimeoutMs } = request
    const joined = broker.kafkaGroups.join(context, {
      group: request.groupId,
      memberId,
      groupInstanceId: request.groupInstanceId,
      clientId: clientId ?? '',
      clientHost: context.remote?.host ?? '',
      sessionTimeoutMs,
      rebalanceTimeoutMs: rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs,
      protocolType: request.protocolType,
      protocols: request.protocols,
      initialDelayMs: settings.initialRebalanceDelayMs ?? 0,
      requiresMemberId: version >= 4,
      canSkipAssignment: version >= 9,
    })
    return { memberId, ...(await awaitRebalance(session, joined)) }
  },
)
