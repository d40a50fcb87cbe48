import { DESCRIBE_USER_SCRAM_CREDENTIALS } from '../../../wire/kafka/messages/describe-user-scram-credentials.ts'
import { accessFailure, allUsers, MECHANISM_CODE } from '../access.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

const NOT_FOUND = failure('RESOURCE_NOT_FOUND', 'the user has no SCRAM credential')

export const describeUserScramCredentials: Handler = handler(
  DESCRIBE_USER_SCRAM_CREDENTIALS,
  async (request, session) => {
    const users = await allUsers(session).catch(accessFailure)
    if ('errorCode' in users) return users
    const known = new Map(
      users.filter((user) => user.mechanisms.length > 0).map((user) => [user.name, user]),
    )
    const named = new Set(request.users?.map(({ name }) => name))
    const results = Array.from(named.size > 0 ? named : known.keys(), (user) => {
      const credentialInfos = known.get(user)?.mechanisms.map(({ mechanism, iterations }) => ({
        mechanism: MECHANISM_CODE[mechanism],
        iterations,
      }))
      return credentialInfos === undefined ? { user, ...NOT_FOUND } : { user, credentialInfos }
    })
    return { results }
  },
)
