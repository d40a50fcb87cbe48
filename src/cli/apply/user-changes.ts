// Plans the change of one user or role.

import { grantKey, showGrant } from '../../model/access/grants.ts'
import { isOidcUser, isRole } from '../../model/access/oidc.ts'
import { type Grant, NO_QUOTA, type Quota, type UserInfo } from '../../model/access/types.ts'
import { QUOTA_LIMITS } from '../commands/quota-limits.ts'
import { accessOf } from '../commands/users.ts'
import { plural } from '../output.ts'
import type { PasswordCheck } from './password-checks.ts'
import type { Change, Planning, Subject } from './plan.ts'
import type { UserEntry } from './user-entries.ts'

export function subjectOf(name: string): Subject {
  return { kind: isRole(name) ? 'role' : 'user', name }
}

export function grantsNotIn(grants: readonly Grant[], others: readonly Grant[] = []): Grant[] {
  const keys = new Set(others.map(grantKey))
  return grants.filter((grant) => !keys.has(grantKey(grant)))
}

/** Undefined if the user matches its entry. */
export async function userChange(
  { context, caller }: Planning,
  entry: UserEntry,
  user: UserInfo | undefined,
  revoked: readonly Grant[],
  checkPassword: PasswordCheck,
): Promise<Change | undefined> {
  const { name } = entry
  const access = accessOf(context)
  const granted = grantsNotIn(entry.grants, user?.grants)
  const quota = quotaChanges(user?.quota ?? NO_QUOTA, entry.quota)
  const locks = entry.isLocked === (user?.isLocked ?? false) ? undefined : entry.isLocked
  const keepsPassword = entry.isPasswordInitial && (user?.mechanisms.length ?? 0) > 0
  const wanted = keepsPassword ? undefined : entry.password?.()
  const comparison =
    wanted === undefined || user === undefined ? 'different' : await checkPassword(user, wanted)
  const password = comparison === 'same' ? undefined : wanted
  const isOwnPassword = password !== undefined && name === caller.user
  const lines = [
    password !== undefined && 'set the password',
    comparison === 'unknown' &&
      'this listener takes no passwords, so the present one could not be compared',
    isOwnPassword && 'this is your own user: your present password stops working',
    locks !== undefined && (locks ? 'lock' : 'unlock'),
    ...quota.map(({ limit, from, to }) => `${limit} quota: ${from} -> ${to}`),
    ...granted.map((grant) => `grant ${showGrant(grant)}`),
    ...revoked.map((grant) => `revoke ${showGrant(grant)}`),
    revoked.length > 0 && name === caller.user && 'this is your own user: you lose these grants',
  ].filter((line) => line !== false)
  if (user !== undefined && lines.length === 0) return undefined
  const update = async (): Promise<void> => {
    if (user === undefined) await access.createUser(name, password)
    else if (password !== undefined && !isOwnPassword) await access.setPassword(name, password)
    if (locks === true) await access.lockUser(name)
    if (quota.length > 0) await access.setQuota(name, entry.quota)
    if (granted.length > 0) await access.grant(name, granted)
  }
  // A user is unlocked only once it has lost the grants that it should not have.
  const finish = async (): Promise<void> => {
    if (revoked.length > 0) await access.revoke(name, revoked)
    if (locks !== false) return
    await access.unlockUser(name)
    // Unlocking deletes an OIDC user that has no grants and no quota.
    if (isOidcUser(name)) await access.createUser(name)
  }
  return {
    action: user === undefined ? 'create' : 'change',
    ...subjectOf(name),
    lines,
    fields: {
      sets_password: password !== undefined,
      ...(locks !== undefined && { locked: locks }),
      quota: Object.fromEntries(quota.map(({ limit, value }) => [limit, value])),
      granted: granted.map((grant) => ({ ...grant })),
      revoked: revoked.map((grant) => ({ ...grant })),
    },
    asks: revoked.length > 0 || isOwnPassword,
    work: {
      users: update,
      ...((revoked.length > 0 || locks === false) && { revocations: finish }),
      ...(isOwnPassword && { 'own password': () => access.setPassword(name, password) }),
    },
  }
}

export function userDeletion({ context }: Planning, { name, grants, tokens }: UserInfo): Change {
  return {
    action: 'delete',
    ...subjectOf(name),
    lines: [
      ...grants.map((grant) => `revoke ${showGrant(grant)}`),
      ...(tokens.length > 0 ? [`revoke ${plural(tokens.length, 'token')}`] : []),
      ...(isOidcUser(name) ? ['a role in its token still lets it log in'] : []),
    ],
    fields: { revoked: grants.map((grant) => ({ ...grant })), tokens: tokens.length },
    asks: true,
    work: { revocations: () => accessOf(context).deleteUser(name) },
  }
}

interface QuotaChange {
  readonly limit: string
  readonly value: number
  readonly from: number | string
  readonly to: number | string
}

function quotaChanges(present: Quota, wanted: Partial<Quota>): QuotaChange[] {
  return Object.entries(QUOTA_LIMITS).flatMap(([limit, { property, show }]) => {
    const value = wanted[property] ?? present[property]
    const shown = (each: number): number | string => (each === 0 ? 'default' : show(each))
    return value === present[property]
      ? []
      : { limit, value, from: shown(present[property]), to: shown(value) }
  })
}
