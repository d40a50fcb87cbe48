import { DESCRIBE_ACLS } from '../../../wire/kafka/messages/describe-acls.ts'
import { accessFailure, allUsers } from '../access.ts'
import { type Acl, aclOf, matchesFilter } from '../acls.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const describeAcls: Handler = handler(DESCRIBE_ACLS, async (filter, session) => {
  const users = await allUsers(session).catch(accessFailure)
  if ('errorCode' in users) return users
  const matching = await mapInChunks(session, users, async ({ name, grants }) =>
    grants.filter((grant) => matchesFilter(filter, name, grant)).map((grant) => aclOf(name, grant)),
  )
  const resources = new Map<string, Acl & { readonly acls: Acl[] }>()
  for (const acl of matching.flat()) {
    const key = `${acl.resourceType} ${acl.patternType} ${acl.resourceName}`
    const resource = resources.get(key)
    if (resource === undefined) resources.set(key, { ...acl, acls: [acl] })
    else resource.acls.push(acl)
  }
  return { resources: [...resources.values()] }
})
