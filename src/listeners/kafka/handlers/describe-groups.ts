import { isConsumerGroup } from '../../../model/group/consumer-group.ts'
import { metadataFor } from '../../../model/group/kafka-group.ts'
import { DESCRIBE_GROUPS } from '../../../wire/kafka/messages/describe-groups.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { groupFailure, javaAddress } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const describeGroups: Handler = handler(DESCRIBE_GROUPS, async (request, session) => ({
  groups: await mapInChunks(session, [...new Set(request.groups)], async (groupId) => {
    try {
      const found = await session.broker.kafkaGroups.describe(session.context, groupId)
      const group = {
        groupId,
        authorizedOperations: request.includeAuthorizedOperations
          ? authorizedOperations(session, 'group', groupId)
          : undefined,
      }
      if (found === undefined || isConsumerGroup(found)) return { ...group, groupState: 'Dead' }
      const { phase, protocolType, protocolName, members } = found
      const isStable = phase === 'Stable'
      return {
        ...group,
        groupState: phase,
        protocolType,
        protocolData: isStable ? protocolName : '',
        members: members.map((member) => ({
          ...member,
          clientHost: javaAddress(member.clientHost),
          memberMetadata: isStable ? metadataFor(member, protocolName) : undefined,
          memberAssignment: member.assignment,
        })),
      }
    } catch (error) {
      return { groupId, ...groupFailure(error) }
    }
  }),
}))
