import { sleep } from '../../../base/timing.ts'
import { ASSIGNORS, JOIN_EPOCH, STATIC_LEAVE_EPOCH } from '../../../model/group/consumer-group.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../wire/kafka/messages/consumer-group-heartbeat.ts'
import type { RequestOf } from '../../../wire/kafka/schema.ts'
import { timingOf } from '../configs/group.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { failure } from '../errors.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { onTopicsAssigned, unknownSuccessors } from '../recreated-topics.ts'
import { WAITING_HEARTBEAT_INTERVAL_MS } from '../timings.ts'

export const consumerGroupHeartbeat: Handler = handler(
  CONSUMER_GROUP_HEARTBEAT,
  async (request, session, { version, clientId }) => {
    const { broker, context, settings } = session
    const fault = faultOf(request, version)
    if (fault !== undefined) return failure('INVALID_REQUEST', fault)
    const { serverAssignor } = request
    const assignor = ASSIGNORS.find((name) => name === serverAssignor) ?? null
    if (assignor !== serverAssignor)
      return failure(
        'UNSUPPORTED_ASSIGNOR',
        `the assignors are ${ASSIGNORS.join(' and ')}; change group.remote.assignor`,
      )
    const config = broker.groupConfigs.local(request.groupId)
    const { sessionTimeoutMs, heartbeatIntervalMs } = timingOf(settings, config)
    if (
      session.client.missesRecreation &&
      request.memberEpoch > 0 &&
      request.topicPartitions !== null
    ) {
      // The member keeps its epoch meanwhile, so the commits of its last fetches are accepted.
      const [unknown] = await unknownSuccessors(session, request.topicPartitions)
      const { memberId, memberEpoch } = request
      if (unknown !== undefined)
        return { memberId, memberEpoch, heartbeatIntervalMs: unknown.forMs, assignment: null }
    }
    try {
      const result = await unlessStopping(session, { group: request.groupId }, () =>
        broker.kafkaGroups.consumerHeartbeat(context, {
          group: request.groupId,
          memberId: request.memberId,
          memberEpoch: request.memberEpoch,
          groupInstanceId: request.instanceId,
          clientId: clientId ?? '',
          clientHost: context.remote?.host ?? '',
          sessionTimeoutMs,
          rebalanceTimeoutMs: request.rebalanceTimeoutMs,
          rackId: request.rackId,
          topics: request.subscribedTopicNames,
          pattern: request.subscribedTopicRegex,
          assignor,
          owned: request.topicPartitions,
        }),
      )
      if (result.status !== 'NONE') return failure(result.status, result.message)
      const { memberId, memberEpoch, assignment, isWaiting } = result
      if (assignment !== null && session.client.missesRecreation)
        await untilKnown(session, assignment)
      const intervalMs = Math.min(
        heartbeatIntervalMs,
        isWaiting ? WAITING_HEARTBEAT_INTERVAL_MS : Infinity,
      )
      return {
        memberId,
        memberEpoch,
        heartbeatIntervalMs: memberEpoch < 0 ? 0 : intervalMs,
        assignment: assignment && { topicPartitions: assignment },
      }
    } catch (error) {
      return groupFailure(error, {
        GROUP_ACTIVE: 'GROUP_ID_NOT_FOUND',
        INVALID_GROUP_NAME: 'INVALID_REQUEST',
        UNSUPPORTED_VERSION: 'UNSUPPORTED_VERSION',
      })
    }
  },
)

/** The coordinator may have learnt of a recreated topic before this broker did. */
async function untilKnown(
  session: KafkaClientSession,
  assignment: readonly { readonly topicId: string }[],
): Promise<void> {
  await onTopicsAssigned(session, assignment)
  const unknown = (await unknownSuccessors(session, assignment)).filter(({ topicId }) =>
    assignment.some((each) => each.topicId === topicId),
  )
  const waitMs = unknown.reduce((longest, { forMs }) => Math.max(longest, forMs), 0)
  if (waitMs > 0) await sleep(session.ports.clock, waitMs)
}

function faultOf(
  request: RequestOf<typeof CONSUMER_GROUP_HEARTBEAT>,
  version: number,
): string | undefined {
  const { memberId, memberEpoch, instanceId, rackId, topicPartitions } = request
  const mayOmitId =
    version === 0 && (memberEpoch === JOIN_EPOCH || memberEpoch === STATIC_LEAVE_EPOCH)
  if (memberId.trim() === '' && !mayOmitId) return 'the member id is empty'
  if ([request.groupId, instanceId, rackId].some((id) => id?.trim() === ''))
    return 'the group id, the instance id or the rack id is empty'
  if (memberEpoch < STATIC_LEAVE_EPOCH) return `the member epoch is ${memberEpoch}`
  if (memberEpoch === STATIC_LEAVE_EPOCH && instanceId === null)
    return 'a member without an instance id cannot leave temporarily'
  if (memberEpoch !== JOIN_EPOCH) return undefined
  if (request.rebalanceTimeoutMs === -1) return 'a joining member needs a rebalance time-out'
  if (topicPartitions?.length !== 0)
    return 'a joining member must report that it owns no partitions'
  if ((request.subscribedTopicNames ?? request.subscribedTopicRegex) === null)
    return 'a joining member needs topics or a pattern'
  return undefined
}
