import { DELETE_GROUPS } from '../../../wire/kafka/messages/delete-groups.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const deleteGroups: Handler = handler(DELETE_GROUPS, async (request, session) => ({
  results: await mapInChunks(session, [...new Set(request.groupsNames)], async (groupId) => {
    try {
      await session.broker.offsets.delete(session.context, groupId)
      return { groupId }
    } catch (error) {
      return { groupId, ...groupFailure(error, { GROUP_ACTIVE: 'NON_EMPTY_GROUP' }) }
    }
  }),
}))
