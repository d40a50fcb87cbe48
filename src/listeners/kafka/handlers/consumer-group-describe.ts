import {
  type ConsumerGroupSnapshot,
  isConsumerGroup,
  phaseOf,
  selectAssignor,
  type TopicPartitions,
  topicNamer,
} from '../../../model/group/consumer-group.ts'
import { CONSUMER_GROUP_DESCRIBE } from '../../../wire/kafka/messages/consumer-group-describe.ts'
import type { Item, ResponseOf } from '../../../wire/kafka/schema.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { failure } from '../errors.ts'
import { groupFailure, javaAddress } from '../groups.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'

type Described = Item<ResponseOf<typeof CONSUMER_GROUP_DESCRIBE>['groups']>

const MEMBER_TYPE = { classic: 0, consumer: 1 }

/** After GROUP_ID_NOT_FOUND or UNSUPPORTED_VERSION, clients ask again with DescribeGroups. */
export const consumerGroupDescribe: Handler = handler(
  CONSUMER_GROUP_DESCRIBE,
  async (request, session) => ({
    groups: await mapInChunks(session, [...new Set(request.groupIds)], async (groupId) => {
      const group = await describe(session, groupId).catch(groupFailure)
      const showsOperations = request.includeAuthorizedOperations && group.errorCode === undefined
      return {
        ...group,
        groupId,
        authorizedOperations: showsOperations
          ? authorizedOperations(session, 'group', groupId)
          : undefined,
      }
    }),
  }),
)

async function describe(
  { broker, context }: KafkaClientSession,
  group: string,
): Promise<Described> {
  if (group === '') return failure('INVALID_GROUP_ID', 'the group id is empty')
  const found = await broker.kafkaGroups.describe(context, group)
  if (found === undefined || !isConsumerGroup(found))
    return failure('GROUP_ID_NOT_FOUND', `there is no consumer group named '${group}'`)
  const isHidden = ({ name }: { name: string }): boolean =>
    !broker.access.allows(context, { operation: 'describe', resource: 'topic', name })
  if (found.topics.some(isHidden))
    return failure(
      'TOPIC_AUTHORIZATION_FAILED',
      'the group reads a topic that the user may not describe',
    )
  return described(found)
}

function described(group: ConsumerGroupSnapshot): Described {
  const named = topicNamer(group)
  const assignmentOf = (list: readonly TopicPartitions[]) => ({
    topicPartitions: named(list).map(({ topic, ...each }) => ({ ...each, topicName: topic })),
  })
  return {
    groupState: phaseOf(group),
    groupEpoch: group.groupEpoch,
    assignmentEpoch: group.assignmentEpoch,
    assignorName: selectAssignor(group.members),
    members: group.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.groupInstanceId,
      rackId: member.rackId,
      memberEpoch: member.epoch,
      clientId: member.clientId,
      clientHost: javaAddress(member.clientHost),
      subscribedTopicNames: group.subscriptions[member.subscription]?.topics,
      subscribedTopicRegex: group.subscriptions[member.subscription]?.pattern,
      assignment: assignmentOf([...member.assigned, ...member.revoking]),
      targetAssignment: assignmentOf(member.target),
      memberType: member.protocols.length > 0 ? MEMBER_TYPE.classic : MEMBER_TYPE.consumer,
    })),
  }
}
