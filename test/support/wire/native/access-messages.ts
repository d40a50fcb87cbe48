// Arbitrary login and user management messages.

import {
  ACCESS_OPERATIONS,
  AUTH_MODES,
  RESOURCE_TYPES,
  SCRAM_MECHANISMS,
} from '../../../../src/model/access/types.ts'
import {
  alterAccess,
  authenticate,
  checkAccess,
  describeAccounts,
  whoami,
} from '../../../../src/wire/native/access.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

const few = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 2 })
const text = fc.string()
const bytes = fc.uint8Array()
const mechanism = fc.constantFrom(...SCRAM_MECHANISMS)
const action = {
  operation: fc.constantFrom(...ACCESS_OPERATIONS),
  resource: fc.constantFrom(...RESOURCE_TYPES),
  name: text,
}
const grants = few(fc.record({ ...action, prefix: fc.boolean() }))
const credential = fc.record({
  mechanism,
  iterations: fc.nat(),
  salt: bytes,
  storedKey: bytes,
  serverKey: bytes,
})
const quota = {
  produceBytesPerSecond: fc.nat(),
  consumeBytesPerSecond: fc.nat(),
  connections: fc.nat(),
}
const token = { id: text, label: text, expiresAtMs: fc.maxSafeNat() }
const changes = Object.entries({
  createUser: { credentials: few(credential) },
  deleteUser: {},
  setCredentials: { credentials: few(credential), remove: few(mechanism) },
  setQuota: { quota: fc.record(quota, { requiredKeys: [] }) },
  grant: { grants },
  revoke: { grants },
  createToken: { token: fc.record({ ...token, digest: bytes, credential }) },
  revokeToken: { id: text },
  lockUser: {},
  unlockUser: {},
}).map(([kind, fields]) => fc.record({ kind: fc.constant(kind), user: text, ...fields }))
const user = fc.record({
  name: text,
  mechanisms: few(fc.record({ mechanism, iterations: fc.nat() })),
  grants,
  quota: fc.record(quota),
  tokens: few(fc.record(token)),
})

export const ACCESS_MESSAGES: readonly MessageCase[] = [
  {
    name: 'AUTHENTICATE',
    message: authenticate,
    request: fc.record({ mechanism: text, message: bytes }),
    response: fc.record({ response: bytes, done: fc.boolean() }),
  },
  {
    name: 'ALTER_ACCESS',
    message: alterAccess,
    request: fc.oneof(...changes),
    response: fc.boolean(),
  },
  {
    name: 'DESCRIBE_ACCOUNTS',
    message: describeAccounts,
    request: fc.record({ after: text }),
    response: fc.record({
      users: few(
        fc.oneof(
          user,
          user.map((each) => ({ ...each, isLocked: true })),
        ),
      ),
      more: fc.boolean(),
    }),
  },
  {
    name: 'WHOAMI',
    message: whoami,
    request: fc.constant({}),
    response: fc.record({ auth: fc.constantFrom(...AUTH_MODES), user: text, method: text }),
  },
  {
    name: 'CHECK_ACCESS',
    message: checkAccess,
    request: fc.record({ action: fc.record(action), user: text }),
    response: fc.record({ allowed: fc.boolean(), reason: text }),
  },
]
