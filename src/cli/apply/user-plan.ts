// Compares the users of a file with the cluster's, and refuses to lock the caller out.

import { showGrant } from '../../model/access/grants.ts'
import { isOidcUser, isRole } from '../../model/access/oidc.ts'
import { GRANTS_PER_USER_MAX, type Grant, type UserInfo } from '../../model/access/types.ts'
import { accessOf } from '../commands/users.ts'
import type { Section } from './cluster-file.ts'
import { mayGrant, mayName } from './ownership.ts'
import { PASSWORD_CHECKS_AT_ONCE, passwordChecks } from './password-checks.ts'
import { type Extra, mapConcurrently, type Plan, type Planning } from './plan.ts'
import { grantsNotIn, subjectOf, userChange, userDeletion } from './user-changes.ts'
import type { UserEntry } from './user-entries.ts'

/** The cluster's entries that the file does not list. */
interface Surplus {
  readonly users: readonly UserInfo[]
  /** By name, for the other users. */
  readonly grants: ReadonlyMap<string, readonly Grant[]>
}

const NO_SURPLUS: Surplus = { users: [], grants: new Map() }

export async function planUsers(planning: Planning, section: Section<UserEntry>): Promise<Plan> {
  const { context, caller, prunes, faults } = planning
  if (caller.user === '') {
    if (caller.auth === 'off')
      faults.add(
        section.line,
        'the brokers have auth: off, and so no users; leave this section out',
        'AUTH_DISABLED',
      )
    else
      faults.add(
        section.line,
        'log in as an administrator to manage users',
        'AUTHENTICATION_REQUIRED',
      )
    return { changes: [], kept: [] }
  }
  const users = new Map((await accessOf(context).listUsers()).map((user) => [user.name, user]))
  const listed = new Map(section.entries.map((entry) => [entry.name, entry]))
  const lineOf = (name: string): number => listed.get(name)?.line ?? section.line
  const surplus = surplusOf(planning, users, listed)
  const removed = prunes ? surplus : NO_SURPLUS
  const unlisted = [...removed.grants.keys()].filter((name) => !listed.has(name))
  const checkPassword = passwordChecks(context)
  const updates = await mapConcurrently(
    [...section.entries, ...unlisted.map(emptyEntry)],
    PASSWORD_CHECKS_AT_ONCE,
    (entry) => {
      const user = users.get(entry.name)
      if (
        (user?.grants.length ?? 0) + grantsNotIn(entry.grants, user?.grants).length >
        GRANTS_PER_USER_MAX
      )
        faults.add(
          entry.line,
          `a user has at most ${GRANTS_PER_USER_MAX} grants; use prefixes, or revoke some first`,
        )
      return userChange(planning, entry, user, removed.grants.get(entry.name) ?? [], checkPassword)
    },
  )
  const changes = [...updates, ...removed.users.map((user) => userDeletion(planning, user))]
  if (caller.isAdmin) checkCallerStays(planning, users, listed, removed, lineOf)
  else
    for (const { name } of changes)
      faults.add(
        lineOf(name),
        `user '${caller.user}' needs the admin grant to manage '${name}'`,
        'NOT_AUTHORIZED',
      )
  return { changes, kept: prunes ? [] : extrasOf(surplus) }
}

function emptyEntry(name: string): UserEntry {
  return {
    name,
    line: 0,
    password: undefined,
    isPasswordInitial: false,
    quota: {},
    isLocked: undefined,
    grants: [],
  }
}

function surplusOf(
  { owned }: Planning,
  users: ReadonlyMap<string, UserInfo>,
  listed: ReadonlyMap<string, UserEntry>,
): Surplus {
  const surplus = { users: [] as UserInfo[], grants: new Map<string, Grant[]>() }
  for (const user of users.values()) {
    const { name } = user
    const entry = listed.get(name)
    if (entry === undefined && owned === undefined) continue
    // Deleting a locked OIDC user would let it log in through its roles.
    const holdsLock = user.isLocked === true && isOidcUser(name)
    const grants = grantsNotIn(user.grants, entry?.grants).filter((grant) =>
      mayGrant(owned, name, grant),
    )
    if (entry === undefined && mayName(owned, name) && !holdsLock) surplus.users.push(user)
    else if (grants.length > 0) surplus.grants.set(name, grants)
  }
  return surplus
}

function extrasOf({ users, grants }: Surplus): Extra[] {
  return [
    ...users.map(({ name }) => subjectOf(name)),
    ...[...grants].flatMap(([name, list]) =>
      list.map((grant) => ({ ...subjectOf(name), grant: showGrant(grant) })),
    ),
  ]
}

function checkCallerStays(
  { caller: { user: own }, faults }: Planning,
  users: ReadonlyMap<string, UserInfo>,
  listed: ReadonlyMap<string, UserEntry>,
  removed: Surplus,
  lineOf: (name: string) => number,
): void {
  const refuse = (name: string, what: string): undefined =>
    faults.add(
      lineOf(name),
      `this would ${what}, and you are logged in as '${own}'; change the file, or apply it as another administrator`,
    )
  const hasAdmin = (grants: readonly Grant[] = []): boolean =>
    grants.some(({ operation }) => operation === 'admin')
  const isDeleted = (name: string): boolean => removed.users.some((user) => user.name === name)
  const losesAdmin = ({ name, grants }: UserInfo): boolean =>
    hasAdmin(isDeleted(name) ? grants : removed.grants.get(name))
  if (listed.get(own)?.isLocked === true) refuse(own, `lock '${own}'`)
  if (isDeleted(own)) return refuse(own, `delete '${own}'`)
  // Brokers do not tell which roles the caller's token names, so any of them may be its own.
  const sources = hasAdmin(users.get(own)?.grants) ? [own] : [...users.keys()].filter(isRole)
  for (const user of sources.flatMap((name) => users.get(name) ?? []))
    if (losesAdmin(user)) refuse(user.name, `take admin from '${user.name}'`)
}
