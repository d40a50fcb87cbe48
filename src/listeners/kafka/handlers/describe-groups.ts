import { metadataFor } from '../../../model/group/kafka-group.ts'
import { DESCRIBE_GROUPS } from '../../../wire/kafka/messages/describe-groups.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const describeGroups: Handler = handler(DESCRIBE_GROUPS, async (request, session) => ({
  groups: await mapInChunks(session, [...new Set(request.groups)], async (groupId) => {
    try {
      const found = await session.broker.kafkaGroups.describe(session.context, groupId)
      if (found === undefined) return { groupId, groupState: 'Dead' }
      const { phase, protocolType, protocolName, members } = found
      const summary = { groupId, groupState: phase, protocolType, members }
      if (phase !== 'Stable') return summary
      return {
        ...summary,
        protocolData: protocolName,
        members: members.map((member) => ({
          ...member,
          memberMetadata: metadataFor(member, protocolName),
          memberAssignment: member.assignment,
        })),
      }
    } catch (error) {
      return { groupId, ...groupFailure(error) }
    }
  }),
}))
