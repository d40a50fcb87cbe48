// The authorisation decision. Everything is denied unless a grant allows it.

import { targetName } from '../schedule/log.ts'
import { isScheduleLog, isSystemTopic } from '../topic/name.ts'
import type { Tier } from '../topic/policy.ts'
import { isRole } from './oidc.ts'
import { showPattern } from './pattern.ts'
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

function ownGrant(user: User, action: Action, named: boolean): Grant | undefined {
  return user.grants.find((grant) => matches(grant, action) && !(named && grant.prefix))
}

function anyGrant(user: User, action: Action, named: boolean): Grant | undefined {
  let grant = ownGrant(user, action, named)
  for (const role of user.roles ?? []) grant ??= ownGrant(role, action, named)
  return grant
}

/** A schedule log has the grants of its target. */
function onTarget(action: Action): Action {
  const isOnLog = action.resource === 'topic' && isScheduleLog(action.name)
  return isOnLog ? { ...action, name: targetName(action.name) } : action
}

/** The grant that allows the action, if any. `tier` is that of the topic, if it exists. */
export function findGrant(user: User, asked: Action, tier?: Tier): Grant | undefined {
  const action = onTarget(asked)
  return anyGrant(user, action, mustBeNamed(action, tier))
}

/** Shows a result of `findGrant`, with the role that it comes from. */
export function showApplied(user: User, grant: Grant): string {
  const role = user.roles?.find(({ grants }) => grants.includes(grant))
  return showGrant(grant) + (role === undefined ? '' : ` through '${role.name}'`)
}

export function explain(user: User, asked: Action, tier?: Tier): Verdict {
  const action = onTarget(asked)
  if (user.isLocked) return { allowed: false, reason: `user '${user.name}' is locked` }
  const subject = `${isRole(user.name) ? 'role' : 'user'} '${user.name}'`
  const grant = findGrant(user, action, tier)
  if (grant !== undefined) {
    return {
      allowed: true,
      reason: `${subject} has the grant ${showApplied(user, grant)}`,
    }
  }
  const broad = anyGrant(user, action, false)
  const kind = isSystemTopic(action.name) ? 'system' : 'critical'
  const reason =
    broad === undefined
      ? ''
      : `: ${showApplied(user, broad)} does not apply, because a ${kind} topic must be named`
  return {
    allowed: false,
    reason: `${subject} has no grant for ${showGrant(action)}${reason}`,
  }
}

/** Equal for equal grants. */
export function grantKey({ operation, resource, prefix, name }: Grant): string {
  return `${operation} ${resource} ${prefix} ${name}`
}

export function showGrant(grant: Action & { readonly prefix?: boolean }): string {
  const { operation, resource, name, prefix } = grant
  if (resource === 'cluster') return `${operation} on the cluster`
  return `${operation} on ${resource} '${showPattern({ name, prefix: prefix === true })}'`
}
