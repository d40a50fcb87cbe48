import { CREATE_ACLS } from '../../../wire/kafka/messages/create-acls.ts'
import { accessFailure } from '../access.ts'
import { grantsOf } from '../acls.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const createAcls: Handler = handler(CREATE_ACLS, async ({ creations }, session) => {
  const { broker, context } = session
  const denied = await broker.access.requireAdmin(context).then(() => undefined, accessFailure)
  const results = await mapInChunks(session, creations, async (acl) => {
    if (denied !== undefined) return denied
    try {
      await broker.access.alter(context, { kind: 'grant', ...grantsOf(acl) })
      return {}
    } catch (error) {
      return accessFailure(error)
    }
  })
  return { results }
})
