// Binary encodings shared by the metadata log, snapshots and the native protocol. Enums are u8
// indexes into the lists of types.ts. Readers throw Truncated.
//
//   grant       u8 operation, u8 resource, text name, bool prefix
//   credential  u8 mechanism, u32 iterations, blob salt, blob stored key, blob server key
//   quota       i64 produce rate, i64 consume rate, i64 connections (-1: unchanged)
//   token       text id, text label, i64 expiry, blob digest, credential
//   change      u8 kind, text user, the fields of that kind

import {
  type ByteReader,
  type ByteWriter,
  readItems,
  Truncated,
  writeList,
} from '../../base/cursor.ts'
import {
  ACCESS_OPERATIONS,
  type AccessChange,
  type Action,
  GRANTS_PER_USER_MAX,
  type Grant,
  type Quota,
  RESOURCE_TYPES,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type Token,
  type TokenInfo,
} from './types.ts'

const KINDS: readonly AccessChange['kind'][] = [
  'createUser',
  'deleteUser',
  'setCredentials',
  'setQuota',
  'grant',
  'revoke',
  'createToken',
  'revokeToken',
]
const QUOTA_KEYS = ['produceBytesPerSecond', 'consumeBytesPerSecond', 'connections'] as const

function readEnum<T>(r: ByteReader, values: readonly T[]): T {
  const value = values[r.u8()]
  if (value === undefined) throw new Truncated(`expected one of ${values.join(', ')}`)
  return value
}

/** No list in a change is longer than a user's grants. */
function readShortList<T>(r: ByteReader, read: (r: ByteReader) => T): readonly T[] {
  const count = r.count(1)
  if (count > GRANTS_PER_USER_MAX) {
    throw new Truncated(`a list has ${count} items, at most ${GRANTS_PER_USER_MAX} are allowed`)
  }
  return readItems(r, count, read)
}

/** Copies, so that the metadata does not retain the input buffer. */
function readBytes(r: ByteReader): Uint8Array {
  return new Uint8Array(r.blob())
}

export function writeAction(w: ByteWriter, { operation, resource, name }: Action): void {
  w.u8(ACCESS_OPERATIONS.indexOf(operation)).u8(RESOURCE_TYPES.indexOf(resource)).text(name)
}
export function readAction(r: ByteReader): Action {
  return {
    operation: readEnum(r, ACCESS_OPERATIONS),
    resource: readEnum(r, RESOURCE_TYPES),
    name: r.text(),
  }
}

export function writeGrant(w: ByteWriter, grant: Grant): void {
  writeAction(w, grant)
  w.bool(grant.prefix)
}
export function readGrant(r: ByteReader): Grant {
  return { ...readAction(r), prefix: r.bool() }
}

export function writeCredential(w: ByteWriter, credential: ScramCredential): void {
  w.u8(SCRAM_MECHANISMS.indexOf(credential.mechanism)).u32(credential.iterations)
  w.blob(credential.salt).blob(credential.storedKey).blob(credential.serverKey)
}
export function readCredential(r: ByteReader): ScramCredential {
  return {
    mechanism: readEnum(r, SCRAM_MECHANISMS),
    iterations: r.u32(),
    salt: readBytes(r),
    storedKey: readBytes(r),
    serverKey: readBytes(r),
  }
}

export function writeQuota(w: ByteWriter, quota: Partial<Quota>): void {
  for (const key of QUOTA_KEYS) w.i64(quota[key] ?? -1)
}
export function readQuota(r: ByteReader): Quota {
  return { produceBytesPerSecond: r.u53(), consumeBytesPerSecond: r.u53(), connections: r.u53() }
}
function readQuotaChanges(r: ByteReader): Partial<Quota> {
  const values = QUOTA_KEYS.map((key) => [key, r.i64()] as const)
  if (values.some(([, value]) => value < -1)) throw new Truncated('a quota is negative')
  return Object.fromEntries(values.filter(([, value]) => value >= 0))
}

export function writeTokenInfo(w: ByteWriter, { id, label, expiresAtMs }: TokenInfo): void {
  w.text(id).text(label).i64(expiresAtMs)
}
export function readTokenInfo(r: ByteReader): TokenInfo {
  return { id: r.text(), label: r.text(), expiresAtMs: r.u53() }
}

export function writeToken(w: ByteWriter, token: Token): void {
  writeTokenInfo(w, token)
  writeCredential(w.blob(token.digest), token.credential)
}
export function readToken(r: ByteReader): Token {
  return { ...readTokenInfo(r), digest: readBytes(r), credential: readCredential(r) }
}

export function writeChange(w: ByteWriter, change: AccessChange): void {
  w.u8(KINDS.indexOf(change.kind)).text(change.user)
  if ('credentials' in change) writeList(w, change.credentials, writeCredential)
  if ('remove' in change)
    writeList(w, change.remove, (_, name) => w.u8(SCRAM_MECHANISMS.indexOf(name)))
  if ('quota' in change) writeQuota(w, change.quota)
  if ('grants' in change) writeList(w, change.grants, writeGrant)
  if ('token' in change) writeToken(w, change.token)
  if ('id' in change) w.text(change.id)
}
export function readChange(r: ByteReader): AccessChange {
  const kind = readEnum(r, KINDS)
  const user = r.text()
  switch (kind) {
    case 'createUser':
      return { kind, user, credentials: readShortList(r, readCredential) }
    case 'deleteUser':
      return { kind, user }
    case 'setCredentials':
      return {
        kind,
        user,
        credentials: readShortList(r, readCredential),
        remove: readShortList(r, () => readEnum(r, SCRAM_MECHANISMS)),
      }
    case 'setQuota':
      return { kind, user, quota: readQuotaChanges(r) }
    case 'grant':
    case 'revoke':
      return { kind, user, grants: readShortList(r, readGrant) }
    case 'createToken':
      return { kind, user, token: readToken(r) }
    case 'revokeToken':
      return { kind, user, id: r.text() }
  }
}
