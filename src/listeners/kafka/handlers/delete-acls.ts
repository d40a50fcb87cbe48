import { nextTurn } from '../../../base/timing.ts'
import type { UserInfo } from '../../../model/access/types.ts'
import { DELETE_ACLS } from '../../../wire/kafka/messages/delete-acls.ts'
import { accessFailure, allUsers } from '../access.ts'
import { type Acl, type AclFilter, aclOf, matchesFilter } from '../acls.ts'
import type { Failure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const deleteAcls: Handler = handler(DELETE_ACLS, async ({ filters }, session) => {
  const users = await allUsers(session).catch(accessFailure)
  if ('errorCode' in users) return { filterResults: filters.map(() => users) }
  const filterResults = []
  for (const filter of filters) {
    const revoked = await mapInChunks(session, users, (user) => revoke(session, filter, user))
    filterResults.push({ matchingAcls: revoked.flat() })
    await nextTurn(session.ports.clock)
  }
  return { filterResults }
})

async function revoke(
  { broker, context }: KafkaClientSession,
  filter: AclFilter,
  { name: user, grants: existing }: UserInfo,
): Promise<(Acl & Partial<Failure>)[]> {
  const grants = existing.filter((grant) => matchesFilter(filter, user, grant))
  if (grants.length === 0) return []
  const failed = await broker.access
    .alter(context, { kind: 'revoke', user, grants })
    .then(() => undefined, accessFailure)
  return grants.map((grant) => ({ ...aclOf(user, grant), ...failed }))
}
