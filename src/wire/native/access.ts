// Logins and user management. model/access/codec.ts defines change, action, grant and quota.
//
//   AUTHENTICATE  text mechanism │ blob SASL message   ->  blob SASL response │ bool done
//   ALTER_ACCESS  change                               ->  bool changed
//   LIST_USERS    text after                           ->  users │ bool more
//   WHOAMI                                             ->  u8 auth mode │ text user │ text method
//   CHECK_ACCESS  action │ text user ('' = caller)     ->  bool allowed │ text reason

import { type ByteReader, type ByteWriter, readList, writeList } from '../../base/cursor.ts'
import {
  readAction,
  readChange,
  readGrant,
  readQuota,
  readTokenInfo,
  writeAction,
  writeChange,
  writeGrant,
  writeQuota,
  writeTokenInfo,
} from '../../model/access/codec.ts'
import {
  type AccessChange,
  type Action,
  AUTH_MODES,
  type Identity,
  SCRAM_MECHANISMS,
  type UserInfo,
  type Verdict,
} from '../../model/access/types.ts'
import { type Message, readChoice } from './message.ts'
import { OPERATION } from './operations.ts'

export const authenticate: Message<
  { readonly mechanism: string; readonly message: Uint8Array },
  { readonly response: Uint8Array; readonly done: boolean }
> = {
  operation: OPERATION.AUTHENTICATE,
  writeRequest: (w, q) => void w.text(q.mechanism).blob(q.message),
  readRequest: (r) => ({ mechanism: r.text(), message: r.blob() }),
  writeResponse: (w, s) => void w.blob(s.response).bool(s.done),
  readResponse: (r) => ({ response: r.blob(), done: r.bool() }),
}

export const alterAccess: Message<AccessChange, boolean> = {
  operation: OPERATION.ALTER_ACCESS,
  writeRequest: writeChange,
  readRequest: readChange,
  writeResponse: (w, changed) => void w.bool(changed),
  readResponse: (r) => r.bool(),
}

export const listUsers: Message<
  { readonly after: string },
  { readonly users: readonly UserInfo[]; readonly more: boolean }
> = {
  operation: OPERATION.LIST_USERS,
  writeRequest: (w, q) => void w.text(q.after),
  readRequest: (r) => ({ after: r.text() }),
  writeResponse: (w, s) => {
    writeList(w, s.users, writeUser)
    w.bool(s.more)
  },
  readResponse: (r) => ({ users: readList(r, 1, readUser), more: r.bool() }),
}

function writeUser(w: ByteWriter, user: UserInfo): void {
  w.text(user.name)
  writeList(w, user.mechanisms, (_, { mechanism, iterations }) =>
    w.u8(SCRAM_MECHANISMS.indexOf(mechanism)).u32(iterations),
  )
  writeList(w, user.grants, writeGrant)
  writeQuota(w, user.quota)
  writeList(w, user.tokens, writeTokenInfo)
}
function readUser(r: ByteReader): UserInfo {
  return {
    name: r.text(),
    mechanisms: readList(r, 5, () => ({
      mechanism: readChoice(r, SCRAM_MECHANISMS, 'mechanism'),
      iterations: r.u32(),
    })),
    grants: readList(r, 5, readGrant),
    quota: readQuota(r),
    tokens: readList(r, 12, readTokenInfo),
  }
}

export const whoami: Message<object, Identity> = {
  operation: OPERATION.WHOAMI,
  writeRequest: () => {},
  readRequest: () => ({}),
  writeResponse: (w, s) => void w.u8(AUTH_MODES.indexOf(s.auth)).text(s.user).text(s.method),
  readResponse: (r) => ({
    auth: readChoice(r, AUTH_MODES, 'auth mode'),
    user: r.text(),
    method: r.text(),
  }),
}

export const checkAccess: Message<{ readonly action: Action; readonly user: string }, Verdict> = {
  operation: OPERATION.CHECK_ACCESS,
  writeRequest: (w, q) => {
    writeAction(w, q.action)
    w.text(q.user)
  },
  readRequest: (r) => ({ action: readAction(r), user: r.text() }),
  writeResponse: (w, s) => void w.bool(s.allowed).text(s.reason),
  readResponse: (r) => ({ allowed: r.bool(), reason: r.text() }),
}
