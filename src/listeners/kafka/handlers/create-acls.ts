import { CREATE_ACLS } from '../../../wire/kafka/messages/create-acls.ts'
import { accessFailure, allUsers, alterOrCreateUser } from '../access.ts'
import { grantsOf } from '../acls.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const createAcls: Handler = handler(CREATE_ACLS, async ({ creations }, session) => {
  const users = await allUsers(session).catch(accessFailure)
  if ('errorCode' in users) return { results: creations.map(() => users) }
  const known = new Set(users.map(({ name }) => name))
  const results = await mapInChunks(session, creations, async (acl) => {
    try {
      const { user, grants } = grantsOf(acl)
      await alterOrCreateUser(session, { kind: 'grant', user, grants }, known.has(user))
      known.add(user)
      return {}
    } catch (error) {
      return accessFailure(error)
    }
  })
  return { results }
})
