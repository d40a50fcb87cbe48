// A user's first credential creates it. Deleting the last one keeps the user and its grants.

import { groupBy } from '../../../base/collections/maps.ts'
import {
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  type UserInfo,
} from '../../../model/access/types.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../wire/kafka/messages/alter-user-scram-credentials.ts'
import type { Item, RequestOf } from '../../../wire/kafka/schema.ts'
import { accessFailure, allUsers, MECHANISM_CODE, tryCreateUser } from '../access.ts'
import { type Failure, failure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'

type Alteration = Item<RequestOf<typeof ALTER_USER_SCRAM_CREDENTIALS>['deletions' | 'upsertions']>

export const alterUserScramCredentials: Handler = handler(
  ALTER_USER_SCRAM_CREDENTIALS,
  async ({ deletions, upsertions }, session) => {
    const byUser = groupBy([...deletions, ...upsertions], (alteration) => alteration.name)
    const users = await allUsers(session).catch(accessFailure)
    if ('errorCode' in users)
      return { results: Array.from(byUser.keys(), (user) => ({ user, ...users })) }
    const known = new Map(users.map((user) => [user.name, user]))
    const results = await mapInChunks(session, [...byUser], async ([user, alterations]) => {
      try {
        return { user, ...(await alter(session, user, known.get(user), alterations)) }
      } catch (error) {
        return { user, ...accessFailure(error, { INVALID_ARGUMENT: 'UNACCEPTABLE_CREDENTIAL' }) }
      }
    })
    return { results }
  },
)

/** Applies all of a user's alterations or none. */
async function alter(
  session: KafkaClientSession,
  user: string,
  current: UserInfo | undefined,
  alterations: readonly Alteration[],
): Promise<Failure | undefined> {
  const { broker, context } = session
  if (new Set(alterations.map(({ mechanism }) => mechanism)).size < alterations.length) {
    return failure('DUPLICATE_RESOURCE', 'the request alters a credential twice')
  }
  const credentials: ScramCredential[] = []
  const remove: ScramMechanism[] = []
  for (const alteration of alterations) {
    const mechanism = SCRAM_MECHANISMS.find((each) => MECHANISM_CODE[each] === alteration.mechanism)
    if (mechanism === undefined)
      return failure('UNSUPPORTED_SASL_MECHANISM', `use ${SCRAM_MECHANISMS.join(' or ')}`)
    if ('salt' in alteration) {
      const { iterations, salt, saltedPassword } = alteration
      const credential = broker.login.credentialOf(
        { mechanism, iterations, salt: new Uint8Array(salt) },
        saltedPassword,
      )
      const { length } = credential.storedKey
      if (saltedPassword.length !== length)
        return failure('UNACCEPTABLE_CREDENTIAL', `the salted password must have ${length} bytes`)
      credentials.push(credential)
    } else if (current?.mechanisms.some((each) => each.mechanism === mechanism) === true) {
      remove.push(mechanism)
    } else {
      return failure('RESOURCE_NOT_FOUND', `the user has no ${mechanism} credential`)
    }
  }
  if (current === undefined && (await tryCreateUser(session, user, credentials))) return undefined
  await broker.access.alter(context, { kind: 'setCredentials', user, credentials, remove })
  return undefined
}
