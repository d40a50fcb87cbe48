// Implements AccessApi and its rules.

import { EastGuardError } from '../../base/errors.ts'
import type { AccessChange } from '../../model/access/codec.ts'
import { ADMINISTER, explain, showGrant } from '../../model/access/grants.ts'
import { isRole, prefixOf } from '../../model/access/oidc.ts'
import type { Token, TokenInfo, User, UserInfo } from '../../model/access/types.ts'
import { changeFault, TOKEN_DAYS_MAX } from '../../model/access/validate.ts'
import type { AccessApi } from '../api/access.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import { IN_CLUSTER_SHARD } from '../metadata/topic-lookup.ts'
import { unrecordedUser } from './account.ts'
import { audited } from './change-rules.ts'
import { sessionOf } from './guard.ts'
import { unknownIssuer, unknownUserToLock } from './issuer-names.ts'
import { type AuthDependencies, catchUp } from './options.ts'
import { type Rules, requires } from './rule.ts'
import { credentialEnded } from './sessions.ts'

export function accessApi(deps: AuthDependencies, wallClocks: WallClocks): AccessApi {
  const { auth, metadata, ports } = deps
  return {
    async alter(_context, change) {
      const wallMs = ports.clock.wall()
      // The state machine validates too, but oversized input must stay out of the log.
      const fault = changeFault(change, wallMs)
      if (fault !== undefined) throw new EastGuardError('INVALID_ARGUMENT', fault)
      const refusal = unknownIssuer(auth, change)
      if (refusal !== undefined) {
        await metadata.readBarrier(IN_CLUSTER_SHARD)
        if (!metadata.state.access.users.has(change.user)) throw refusal
      }
      // A new token removes the user's expired ones, so take the earliest time at which it is valid.
      const validFromMs =
        'token' in change ? change.token.expiresAtMs - TOKEN_DAYS_MAX * 86_400_000 : 0
      const timeMs = Math.min(wallMs, Math.max(validFromMs, wallClocks.earliest(true)))
      const result = await metadata.propose({ kind: 'AlterAccess', change, timeMs })
      if (result.ok) return result.answer.changed
      if (result.code === 'UNKNOWN_USER' && change.kind === 'lockUser')
        throw unknownUserToLock(auth, result.message)
      throw new EastGuardError(result.code, result.message)
    },
    // Their rules do the checks.
    requireAdmin: () => Promise.resolve(),
    require: () => Promise.resolve(),
    allows: () => true,
    async listUsers() {
      await metadata.readBarrier(IN_CLUSTER_SHARD)
      const users = Array.from(metadata.state.access.users.values(), userInfo)
      return users.sort((a, b) => (a.name < b.name ? -1 : 1))
    },
    whoami: async ({ principal }) => ({
      auth: auth.mode,
      user: principal?.name ?? '',
      method: principal?.method ?? 'none',
    }),
    async check(context, action, supplied) {
      const { principal } = context
      const name = supplied || principal?.name
      if (name === undefined)
        return { allowed: true, reason: 'auth is optional, so anonymous clients need no grants' }
      await Promise.all([catchUp(deps), catchUp(deps, { name: action.name })])
      const topic = action.resource === 'topic' ? await metadata.load(action) : undefined
      if (name === principal?.name) {
        const caller = sessionOf(context)?.currentUser()
        if (caller === undefined) throw credentialEnded(deps, name)
        return explain(caller, action, topic?.policy.tier)
      }
      const mayHaveRoles = auth.oidc?.some(
        (issuer) =>
          issuer.rolesClaim !== undefined && name.startsWith(prefixOf('oidc', issuer.name)),
      )
      const user = metadata.state.access.users.get(name) ?? (mayHaveRoles && unrecordedUser(name))
      if (!user && isRole(name)) {
        const hint = 'list-grants shows the roles, and grant adds one'
        throw new EastGuardError('UNKNOWN_USER', `there is no role '${name}'`, { hint })
      }
      if (!user) throw new EastGuardError('UNKNOWN_USER', `there is no user '${name}'`)
      const verdict = explain(user, action, topic?.policy.tier)
      if (verdict.allowed || user.isLocked || !mayHaveRoles) return verdict
      return { allowed: false, reason: `${verdict.reason}; a role in its token may still allow it` }
    },
  }
}

export const ACCESS_RULES: Rules<AccessApi> = {
  alter: (call, guard, name) => async (context, change) => {
    guard.checkLogin(context, name)
    const needs = isSelfService(context, change) ? [] : [ADMINISTER]
    const rule = audited<[AccessChange], boolean>(
      () => needs,
      () => withoutVerifiers(change),
    )
    return await rule(call, guard, name)(context, change)
  },
  requireAdmin: (call, guard, name) => async (context) => {
    guard.checkLogin(context, name)
    await requires<[], void>(() => [ADMINISTER])(call, guard, name)(context)
  },
  require: requires(([action]) => [action]),
  allows: (_call, guard) => (context, action, tier) => guard.allows(context, action, tier),
  listUsers: (call, guard, name) => async (context) => {
    guard.checkLogin(context, name)
    const users = await call(context)
    if (guard.allows(context, ADMINISTER)) return users
    const roles = new Set(
      sessionOf(context)
        ?.currentUser()
        ?.roles?.map((role) => role.name),
    )
    return users.filter((user) => user.name === context.principal?.name || roles.has(user.name))
  },
  whoami: requires(() => []),
  check: (call, guard, name) => async (context, action, user) => {
    const isOther = user !== '' && user !== context.principal?.name
    if (isOther) guard.checkLogin(context, name)
    guard.check(context, name, isOther ? [ADMINISTER] : [])
    return await call(context, action, user)
  },
}

/** Only a password creates credentials. Otherwise a token or certificate could outlive its expiry. */
function isSelfService({ principal }: RequestContext, { kind, user }: AccessChange): boolean {
  if (principal?.name !== user) return false
  if (kind === 'revokeToken') return true
  return (kind === 'createToken' || kind === 'setCredentials') && principal.usedPassword
}

function withoutVerifiers(change: AccessChange): object {
  const { kind, user } = change
  if ('credentials' in change) return { kind, user }
  if ('token' in change) return { kind, user, ...tokenInfo(change.token) }
  // Without repeats, which could push a grant past the end of what is logged.
  return 'grants' in change
    ? { kind, user, grants: [...new Set(change.grants.map(showGrant))] }
    : change
}

function tokenInfo({ id, label, expiresAtMs }: Token): TokenInfo {
  return { id, label, expiresAtMs }
}

function userInfo({ name, credentials, grants, quota, tokens, isLocked }: User): UserInfo {
  const mechanisms = credentials.map(({ mechanism, iterations }) => ({ mechanism, iterations }))
  return {
    name,
    mechanisms,
    grants,
    quota,
    tokens: tokens.map(tokenInfo),
    ...(isLocked && { isLocked }),
  }
}
