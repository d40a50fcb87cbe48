// Checks the issuer in the name of a new user or role. A lock or grant for a misspelt issuer would
// match no token. The metadata state machine cannot check issuers, because they are configured per broker.

import { EastGuardError } from '../../base/errors.ts'
import type { AccessChange } from '../../model/access/codec.ts'
import { isRole, needsJwt, prefixOf } from '../../model/access/oidc.ts'
import type { AuthOptions } from './options.ts'

function nameForms({ oidc = [] }: AuthOptions, kind: 'oidc' | 'role'): string {
  return oidc.map(({ name }) => `${prefixOf(kind, name)}NAME`).join(' or ')
}

/** The error for a change that would add a user or role of an issuer that this broker lacks. */
export function unknownIssuer(auth: AuthOptions, change: AccessChange): EastGuardError | undefined {
  const { user } = change
  if (!needsJwt(user) || !['createUser', 'grant', 'lockUser'].includes(change.kind))
    return undefined
  const issuers = auth.oidc ?? []
  const kind = isRole(user) ? 'role' : 'oidc'
  if (issuers.some(({ name }) => user.startsWith(prefixOf(kind, name)))) return undefined
  const isUnnamed = user.startsWith(prefixOf(kind, undefined))
  // An administrator may prepare users before `oidc_issuer` is set.
  if (isUnnamed && (issuers.length === 0 || (kind === 'oidc' && change.kind !== 'lockUser')))
    return undefined
  const setUp = isUnnamed ? 'set oidc_issuer' : 'add the issuer to oidc_issuers'
  const forms = issuers.length === 0 ? '' : `use ${nameForms(auth, kind)}, or `
  return new EastGuardError(
    'INVALID_ARGUMENT',
    `the issuer of '${user}' is not configured on this broker`,
    { hint: `${forms}first ${setUp} on every broker` },
  )
}

/** The error of `lock-user` for an unknown name. Its hint lists the OIDC prefixes, not `create-user`. */
export function unknownUserToLock(auth: AuthOptions, message: string): EastGuardError {
  const forms = nameForms(auth, 'oidc')
  const ofIssuers = forms === '' ? '' : `; an OIDC user needs its prefix, as in ${forms}`
  return new EastGuardError('UNKNOWN_USER', message, {
    hint: `list-users shows the users${ofIssuers}`,
  })
}
