// The authorisation decision. Everything is denied unless a grant allows it.

import { isSystemTopic } from '../topic/name.ts'
import type { Tier } from '../topic/policy.ts'
import type { AccessOperation, Action, Grant, User, Verdict } from './types.ts'

export const ADMINISTER: Action = { operation: 'admin', resource: 'cluster', name: '' }

const DAMAGING: ReadonlySet<AccessOperation> = new Set(['produce', 'reshape', 'delete'])

/** Any grant on a resource also allows describing it. */
function matches(grant: Grant, { operation, resource, name }: Action): boolean {
  if (grant.resource !== resource) return false
  if (grant.operation !== operation && operation !== 'describe') return false
  return grant.prefix ? name.startsWith(grant.name) : name === grant.name
}

/** System topics hold the offsets and heartbeats of all groups, so reading them counts too. */
function mustBeNamed({ operation, resource, name }: Action, tier: Tier | undefined): boolean {
  if (resource !== 'topic') return false
  if (isSystemTopic(name)) return operation !== 'describe'
  return tier === 'critical' && DAMAGING.has(operation)
}

/** The grant that allows the action, if any. `tier` is that of the topic, if it exists. */
export function findGrant(user: User, action: Action, tier?: Tier): Grant | undefined {
  const named = mustBeNamed(action, tier)
  return user.grants.find((grant) => matches(grant, action) && !(named && grant.prefix))
}

export function explain(user: User, action: Action, tier?: Tier): Verdict {
  const grant = findGrant(user, action, tier)
  if (grant !== undefined) {
    return { allowed: true, reason: `user '${user.name}' has the grant ${showGrant(grant)}` }
  }
  const broad = user.grants.find((each) => matches(each, action))
  const kind = isSystemTopic(action.name) ? 'system' : 'critical'
  const reason =
    broad === undefined
      ? ''
      : `: ${showGrant(broad)} does not apply, because a ${kind} topic must be named`
  return {
    allowed: false,
    reason: `user '${user.name}' has no grant for ${showGrant(action)}${reason}`,
  }
}

export function showGrant(grant: Action & { readonly prefix?: boolean }): string {
  const { operation, resource, name, prefix } = grant
  if (resource === 'cluster') return `${operation} on the cluster`
  return `${operation} on ${resource} '${name}${prefix === true ? '*' : ''}'`
}
