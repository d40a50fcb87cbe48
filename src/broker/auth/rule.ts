// The building blocks of rules.ts.

import type { AccessOperation, Action } from '../../model/access/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { Guard, Permission } from './guard.ts'

/** Wraps one call of BrokerApi. `name` is its name in the audit log, such as "topics.delete". */
export type Rule<Call> = (call: Call, guard: Guard, name: string) => Call

/** One rule for each call of an area. */
export type Rules<Area> = { readonly [Name in keyof Area]-?: Rule<Area[Name]> }

export type AsyncCall<Args extends unknown[], Result> = (
  context: RequestContext,
  ...args: Args
) => Promise<Result>
export type Needs<Args extends unknown[]> = NoInfer<(args: Args) => readonly Permission[]>

export function onTopic(
  operation: AccessOperation,
  topic: string | { readonly name?: string | undefined; readonly topicId?: TopicId | undefined },
): Permission {
  const { name, topicId } = typeof topic === 'string' ? { name: topic, topicId: undefined } : topic
  if (name === undefined && topicId !== undefined) return { operation, topicId }
  return { operation, resource: 'topic', name: name ?? '' }
}

export function onGroup(operation: AccessOperation, name: string): Action {
  return { operation, resource: 'group', name }
}

export function onTransactionalId(operation: AccessOperation, name: string): Action {
  return { operation, resource: 'transactional-id', name }
}

/** For calls that reveal nothing and change nothing of another client. */
export function unrestricted<Call>(call: Call): Call {
  return call
}

/** Needs a login and the permissions. An allowed call starts in the same event loop turn. */
export function requires<Args extends unknown[], Result>(
  needs: Needs<Args>,
): Rule<AsyncCall<Args, Result>> {
  return (call, guard, name) =>
    async (context, ...args) => {
      guard.check(context, name, [])
      const permissions = needs(args)
      const missing = permissions.find((permission) => !guard.allows(context, permission))
      if (missing !== undefined) {
        await guard.catchUp(context, missing, permissions)
        guard.check(context, name, permissions)
      }
      return await call(context, ...args)
    }
}

/** `requires` for a synchronous call, which throws the denial. */
export function requiresSync<Args extends unknown[], Result>(
  needs: Needs<Args>,
): Rule<(context: RequestContext, ...args: Args) => Result> {
  return (call, guard, name) =>
    (context, ...args) => {
      guard.check(context, name, needs(args))
      return call(context, ...args)
    }
}

/** Like `requires`, but against current metadata. */
export function requiresCurrent<Args extends unknown[], Result>(
  needs: Needs<Args>,
): Rule<AsyncCall<Args, Result>> {
  return (call, guard, name) =>
    async (context, ...args) => {
      guard.check(context, name, [])
      const permissions = needs(args)
      await guard.refreshTiers(context, permissions)
      guard.check(context, name, permissions)
      return await call(context, ...args)
    }
}

/** Applies the rules in order. */
export function inOrder<Call>(...rules: NoInfer<Rule<Call>>[]): Rule<Call> {
  return (call, guard, name) => rules.reduceRight((inner, rule) => rule(inner, guard, name), call)
}

/** Needs a login, and returns only the items for which the caller has the permission. */
export function filtered<Args extends unknown[], Item>(
  needs: NoInfer<(item: Item) => Permission>,
): Rule<AsyncCall<Args, readonly Item[]>> {
  return (call, guard, name) =>
    async (context, ...args) => {
      guard.check(context, name, [])
      return (await call(context, ...args)).filter((item) => guard.allows(context, needs(item)))
    }
}
