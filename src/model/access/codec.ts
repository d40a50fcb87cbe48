// Encodings shared by the metadata log, snapshots and the native protocol.

import * as s from '../../base/schema.ts'
import {
  ACCESS_OPERATIONS,
  GRANTS_PER_USER_MAX,
  type Grant,
  type Quota,
  RESOURCE_TYPES,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type Token,
  type UserInfo,
} from './types.ts'

export const ACTION = {
  operation: s.choice(ACCESS_OPERATIONS),
  resource: s.choice(RESOURCE_TYPES),
  name: s.text,
}

export const GRANT: s.Schema<Grant> = s.struct({ ...ACTION, prefix: s.bool })

const MECHANISM = s.choice(SCRAM_MECHANISMS)

export const CREDENTIAL: s.Schema<ScramCredential> = s.struct({
  mechanism: MECHANISM,
  iterations: s.u32,
  salt: s.blobCopy,
  storedKey: s.blobCopy,
  serverKey: s.blobCopy,
})

export const QUOTA: s.Schema<Quota> = s.struct({
  produceBytesPerSecond: s.u53,
  consumeBytesPerSecond: s.u53,
  connections: s.u53,
})

const TOKEN_INFO = { id: s.text, label: s.text, expiresAtMs: s.u53 }

export const TOKEN: s.Schema<Token> = s.struct({
  ...TOKEN_INFO,
  digest: s.blobCopy,
  credential: CREDENTIAL,
})

export const USER_INFO: s.Schema<UserInfo> = s.struct({
  name: s.text,
  mechanisms: s.list(s.struct({ mechanism: MECHANISM, iterations: s.u32 })),
  grants: s.list(GRANT),
  quota: QUOTA,
  tokens: s.list(s.struct(TOKEN_INFO)),
  isLocked: s.omittable(s.undefinedAs(false, s.bool)),
})

/** -1 leaves the limit unchanged. */
const NEW_LIMIT = s.omittable(
  s.undefinedAs(
    -1,
    s.checked(s.i64, (limit) => (limit < -1 ? 'a quota is negative' : undefined)),
  ),
)

/** No list in a change is longer than a user's grants. */
const SHORT = { max: [GRANTS_PER_USER_MAX, 'items'] } as const

/** Every change is idempotent, so clients can retry it. */
export const ACCESS_CHANGE = s.union('kind', {
  createUser: s.variant(0, { user: s.text, credentials: s.list(CREDENTIAL, SHORT) }),
  deleteUser: s.variant(1, { user: s.text }),
  setCredentials: s.variant(2, {
    user: s.text,
    /** Each replaces the credential of its mechanism. */
    credentials: s.list(CREDENTIAL, SHORT),
    remove: s.list(MECHANISM, SHORT),
  }),
  setQuota: s.variant(3, {
    user: s.text,
    quota: s.struct({
      produceBytesPerSecond: NEW_LIMIT,
      consumeBytesPerSecond: NEW_LIMIT,
      connections: NEW_LIMIT,
    }),
  }),
  grant: s.variant(4, { user: s.text, grants: s.list(GRANT, SHORT) }),
  revoke: s.variant(5, { user: s.text, grants: s.list(GRANT, SHORT) }),
  createToken: s.variant(6, { user: s.text, token: TOKEN }),
  revokeToken: s.variant(7, { user: s.text, id: s.text }),
  lockUser: s.variant(8, { user: s.text }),
  unlockUser: s.variant(9, { user: s.text }),
})
export type AccessChange = s.ValueOf<typeof ACCESS_CHANGE>
