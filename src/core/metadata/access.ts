// Commands for users, tokens and grants. Only shard 0 receives them. Users are immutable values.

import { equalBytes } from '../../base/bytes.ts'
import type { AccessChange } from '../../model/access/codec.ts'
import { ADMINISTER, findGrant, grantKey } from '../../model/access/grants.ts'
import { isOidcUser, isRole } from '../../model/access/oidc.ts'
import {
  GRANTS_PER_USER_MAX,
  type Grant,
  NO_QUOTA,
  OPERATIONS_OF,
  type ScramCredential,
  type Token,
  type User,
} from '../../model/access/types.ts'
import { changeFault } from '../../model/access/validate.ts'
import type { CommandOf, Refusal, ResultOf } from './commands.ts'
import { refuse } from './topic.ts'
import type { AccessState } from './types.ts'

const USERS_MAX = 10_000
const TOKENS_PER_USER_MAX = 100
const FIRST_USER = 'admin'

/** Fixed, because a stored BootstrapAdmin must always give the same grants. */
const FIRST_RESOURCES = ['topic', 'group', 'cluster'] as const
/** Wildcards, so even the first user has to name a critical topic before changing it. */
const FIRST_GRANTS: readonly Grant[] = FIRST_RESOURCES.flatMap((resource) =>
  OPERATIONS_OF[resource].map((operation) => ({
    operation,
    resource,
    name: '',
    prefix: resource !== 'cluster',
  })),
)

type Outcome = ResultOf<'AlterAccess'>
const UNCHANGED: Outcome = { ok: true, answer: { changed: false } }

export function emptyAccess(): AccessState {
  return { version: 0, decoySeed: '', users: new Map(), tokenOwners: new Map() }
}

export function bootstrapAdmin(state: AccessState, command: CommandOf<'BootstrapAdmin'>): Outcome {
  if (state.users.size > 0 && !command.reset) return UNCHANGED
  state.decoySeed ||= command.decoySeed
  const user = newUser(state, FIRST_USER, command.credentials)
  return replace(state, FIRST_USER, { ...user, grants: FIRST_GRANTS })
}

export function alterAccess(
  state: AccessState,
  { change, timeMs }: CommandOf<'AlterAccess'>,
): Outcome {
  const fault = changeFault(change, timeMs)
  if (fault !== undefined) return refuse('INVALID_ARGUMENT', fault)
  const name = change.user
  if (change.kind === 'createUser') return createUser(state, name, change.credentials)
  if (change.kind === 'deleteUser') return deleteUser(state, name)
  if (change.kind === 'unlockUser') return unlockUser(state, name)
  // Roles and their users exist at the issuer, so they need not be created here first.
  const creates =
    change.kind === 'grant' ? isRole(name) : change.kind === 'lockUser' && isOidcUser(name)
  const user = state.users.get(name) ?? (creates ? newUser(state, name, []) : undefined)
  if (user === undefined) return refuse('UNKNOWN_USER', `there is no user '${name}'`)
  const next =
    change.kind === 'createToken'
      ? withToken(state, user, change.token, timeMs)
      : updated(user, change)
  if ('ok' in next) return next
  return next === user ? UNCHANGED : store(state, next)
}

function deleteUser(state: AccessState, name: string): Outcome {
  const user = state.users.get(name)
  if (user === undefined) return UNCHANGED
  if (!user.isLocked || !isOidcUser(name)) return replace(state, name, undefined)
  const message = `user '${name}' is locked, and deleting it would let it log in through its roles: leave it locked, or unlock it first`
  return refuse('INVALID_ARGUMENT', message)
}

function unlockUser(state: AccessState, name: string): Outcome {
  const found = state.users.get(name)
  if (found?.isLocked !== true) return UNCHANGED
  const { isLocked: _, ...user } = found
  // A record that only held the lock would let the user log in without a role.
  const isEmpty =
    user.grants.length === 0 && Object.values(user.quota).every((limit) => limit === 0)
  return replace(state, name, isEmpty && isOidcUser(name) ? undefined : user)
}

function newUser(state: AccessState, name: string, credentials: readonly ScramCredential[]): User {
  return { name, generation: state.version, credentials, quota: NO_QUOTA, grants: [], tokens: [] }
}

function createUser(
  state: AccessState,
  name: string,
  credentials: readonly ScramCredential[],
): Outcome {
  const existing = state.users.get(name)?.credentials
  if (existing !== undefined) {
    // Salts are random, so equal keys mean a retry.
    const isRetry =
      existing.length === credentials.length &&
      existing.every((old) => credentials.some((each) => equalBytes(each.storedKey, old.storedKey)))
    return isRetry ? UNCHANGED : refuse('USER_EXISTS', `user '${name}' already exists`)
  }
  return store(state, newUser(state, name, credentials))
}

function store(state: AccessState, user: User): Outcome {
  if (state.users.size >= USERS_MAX && !state.users.has(user.name))
    return refuse('INVALID_ARGUMENT', `a cluster has at most ${USERS_MAX} users`)
  return replace(state, user.name, user)
}

function withToken(state: AccessState, user: User, token: Token, nowMs: number): User | Refusal {
  if (user.tokens.some(({ digest }) => equalBytes(digest, token.digest))) return user
  if (state.tokenOwners.has(token.id)) return refuse('INVALID_ARGUMENT', 'the token id is in use')
  const tokens = [...user.tokens.filter(({ expiresAtMs }) => expiresAtMs > nowMs), token]
  if (tokens.length <= TOKENS_PER_USER_MAX) return { ...user, tokens }
  return refuse('INVALID_ARGUMENT', `a user has at most ${TOKENS_PER_USER_MAX} tokens: revoke one`)
}

function updated(
  user: User,
  change: Exclude<
    AccessChange,
    { kind: 'createUser' | 'deleteUser' | 'unlockUser' | 'createToken' }
  >,
): User | Refusal {
  switch (change.kind) {
    case 'setCredentials': {
      const removed = new Set([
        ...change.remove,
        ...change.credentials.map((each) => each.mechanism),
      ])
      const kept = user.credentials.filter(({ mechanism }) => !removed.has(mechanism))
      return { ...user, credentials: [...kept, ...change.credentials] }
    }
    case 'lockUser':
      return user.isLocked ? user : { isLocked: true, ...user }
    case 'setQuota':
      return { ...user, quota: { ...user.quota, ...change.quota } }
    case 'grant':
    case 'revoke': {
      const grants = new Map(user.grants.map((grant) => [grantKey(grant), grant]))
      for (const grant of change.grants) {
        if (change.kind === 'grant') grants.set(grantKey(grant), grant)
        else grants.delete(grantKey(grant))
      }
      if (grants.size > GRANTS_PER_USER_MAX) {
        return refuse('INVALID_ARGUMENT', `a user has at most ${GRANTS_PER_USER_MAX} grants`)
      }
      return grants.size === user.grants.length ? user : { ...user, grants: [...grants.values()] }
    }
    case 'revokeToken': {
      const tokens = user.tokens.filter(({ id }) => id !== change.id)
      return tokens.length === user.tokens.length ? user : { ...user, tokens }
    }
  }
}

/** A role does not count, because it may have no users. */
function isAdmin(user: User | undefined): boolean {
  if (user === undefined || user.isLocked || isRole(user.name)) return false
  return findGrant(user, ADMINISTER) !== undefined
}

function replace(state: AccessState, name: string, next: User | undefined): Outcome {
  const before = state.users.get(name)
  if (isAdmin(before) && !isAdmin(next) && [...state.users.values()].filter(isAdmin).length === 1) {
    const message = `user '${name}' is the last administrator: grant admin to another user first`
    return refuse('INVALID_ARGUMENT', message)
  }
  for (const { id } of before?.tokens ?? []) state.tokenOwners.delete(id)
  if (next === undefined) state.users.delete(name)
  else putUser(state, next)
  state.version++
  return { ok: true, answer: { changed: true } }
}

export function putUser(state: AccessState, user: User): void {
  state.users.set(user.name, user)
  for (const { id } of user.tokens) state.tokenOwners.set(id, user.name)
}
