// Reads the users and roles of a cluster file, and checks all that does not depend on the cluster.

import type { AccessChange } from '../../model/access/codec.ts'
import { grantKey, showGrant } from '../../model/access/grants.ts'
import { needsJwt } from '../../model/access/oidc.ts'
import type { Grant, Quota } from '../../model/access/types.ts'
import { changeFault, grantFault } from '../../model/access/validate.ts'
import { grantsOf } from '../commands/grants.ts'
import { QUOTA_LIMITS } from '../commands/quota-limits.ts'
import type { Faults } from './faults.ts'
import { mayGrant, mayName, type Owned } from './ownership.ts'
import { type Secret, type SecretSources, secretOf } from './secrets.ts'
import {
  type Entries,
  entriesOf,
  fieldsOf,
  listOf,
  textOf,
  textsOf,
  type Value,
} from './yaml-tree.ts'

export interface UserEntry {
  readonly name: string
  readonly line: number
  readonly password: Secret | undefined
  /** The password is only for a user that has none. */
  readonly isPasswordInitial: boolean
  /** Only the limits that the file sets. */
  readonly quota: Partial<Quota>
  readonly isLocked: boolean | undefined
  readonly grants: readonly Grant[]
}

const OWNER_KEYS = ['password', 'initial_password', 'quota', 'locked']
const TARGET_KEYS = ['topic', 'group', 'transactional_id']

export function readUsers(
  users: Value | undefined,
  owned: Owned,
  sources: SecretSources,
  faults: Faults,
): UserEntry[] {
  return Array.from(entriesOf(users, 'users', faults), ([name, value]) => {
    const fields = fieldsOf(value, 'a user', [...OWNER_KEYS, 'grants'], faults)
    for (const [key, { line }] of fields)
      if (key !== 'grants' && !mayName(owned, name))
        faults.add(
          line,
          `the user '${name}' matches nothing in owns, so this file can only give it grants`,
        )
    const entry = {
      name,
      line: value.line,
      ...readPassword(name, fields, sources, faults),
      quota: readQuota(fields.get('quota'), faults),
      isLocked: readFlag(fields.get('locked'), faults),
      grants: readGrants(name, fields.get('grants'), owned, faults),
    }
    const changes: AccessChange[] = [{ kind: 'setQuota', user: name, quota: entry.quota }]
    if (entry.isLocked) changes.push({ kind: 'lockUser', user: name })
    for (const fault of changes.flatMap((change) => changeFault(change, 0) ?? []))
      faults.add(value.line, fault)
    return entry
  })
}

function readPassword(
  user: string,
  fields: Entries,
  sources: SecretSources,
  faults: Faults,
): Pick<UserEntry, 'password' | 'isPasswordInitial'> {
  const isPasswordInitial = fields.has('initial_password')
  const key = isPasswordInitial ? 'initial_password' : 'password'
  const value = fields.get(key)
  if (value === undefined) return { password: undefined, isPasswordInitial }
  if (needsJwt(user)) faults.add(value.line, 'a role or an OIDC user cannot have a password')
  if (isPasswordInitial && fields.has('password'))
    faults.add(value.line, 'give password or initial_password, not both')
  const secret = secretOf(value, key, sources, faults)
  if (isPasswordInitial) return { password: secret, isPasswordInitial }
  const password = secret?.()
  return { password: () => password, isPasswordInitial }
}

function readQuota(value: Value | undefined, faults: Faults): Partial<Quota> {
  const fields = fieldsOf(value, 'a quota', Object.keys(QUOTA_LIMITS), faults)
  const quota: Partial<Record<keyof Quota, number>> = {}
  for (const [name, { property, read }] of Object.entries(QUOTA_LIMITS)) {
    const field = fields.get(name)
    const text = field && textOf(field, name, faults)
    if (field === undefined || text === undefined) continue
    quota[property] = faults.attempt(field.line, () => read(text), `${name}: `) ?? 0
  }
  return quota
}

function readFlag(value: Value | undefined, faults: Faults): boolean | undefined {
  if (value === undefined) return undefined
  if (/^(true|yes|on)$/i.test(value.text ?? '')) return true
  return /^(false|no|off)$/i.test(value.text ?? '')
    ? false
    : faults.add(value.line, 'locked must be true or false')
}

function readGrants(user: string, list: Value | undefined, owned: Owned, faults: Faults): Grant[] {
  const grants = new Map<string, Grant>()
  for (const item of listOf(list)) {
    for (const grant of readGrant(item, faults)) {
      const fault = grantFault(grant)
      if (fault !== undefined) faults.add(item.line, fault)
      else if (!mayGrant(owned, user, grant))
        faults.add(
          item.line,
          `${showGrant(grant)} is outside owns; put it in its owner's file, or add the name to owns`,
        )
      grants.set(grantKey(grant), grant)
    }
  }
  return [...grants.values()]
}

function readGrant(item: Value, faults: Faults): Grant[] {
  const fields = fieldsOf(item, 'a grant', ['allow', ...TARGET_KEYS], faults)
  // Without its misspelled key, the grant would give further, misleading faults.
  if (fields.size < (item.entries?.size ?? 0)) return []
  const operations = textsOf(fields.get('allow'), 'allow', faults).join()
  const [topic = [], group = [], transactionalId = []] = TARGET_KEYS.map((key) =>
    textsOf(fields.get(key), key, faults),
  )
  const hasTarget = TARGET_KEYS.some((key) => fields.has(key))
  if (operations === '' || (operations !== 'admin' && !hasTarget)) {
    faults.add(
      item.line,
      "a grant needs allow, and topic, group or transactional_id; only 'allow: admin' stands alone",
    )
    return []
  }
  if (hasTarget && topic.length + group.length + transactionalId.length === 0) return []
  return (
    faults.attempt(item.line, () => grantsOf(operations, { topic, group, transactionalId })) ?? []
  )
}
