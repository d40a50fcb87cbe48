// Checks a caller's grants against the local metadata, and audits denials.

import { EastGuardError } from '../../base/errors.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { explain, findGrant } from '../../model/access/grants.ts'
import type { AccessOperation, Action, User } from '../../model/access/types.ts'
import { GROUP_NAME_MAX } from '../../model/group/name.ts'
import type { TopicId } from '../../model/ids.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { Tier } from '../../model/topic/policy.ts'
import type { Clock } from '../../ports/clock.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { TransactionsApi } from '../api/transactions.ts'
import type { TopicRef } from '../metadata/types.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { AuditLog } from './audit.ts'
import { type AuthDependencies, catchUp } from './options.ts'
import { credentialEnded, LoginSession } from './sessions.ts'

/** An action that a call needs, where a topic may be given by id. */
export type Permission = Action | { readonly operation: AccessOperation; readonly topicId: TopicId }

export function sessionOf({ principal }: RequestContext): LoginSession | undefined {
  return principal instanceof LoginSession ? principal : undefined
}

export class Guard {
  readonly audit: AuditLog
  readonly clock: Clock
  readonly runtimes: TopicRuntimes
  /** Without authorisation. */
  readonly offsets: OffsetsApi
  readonly transactions: TransactionsApi
  private readonly deps: AuthDependencies
  /** Users and topics are immutable, so a change to either one misses this cache. */
  private readonly allowed = {
    produce: new WeakMap<User, WeakSet<Topic>>(),
    consume: new WeakMap<User, WeakSet<Topic>>(),
  }

  constructor(
    deps: AuthDependencies,
    runtimes: TopicRuntimes,
    services: Pick<Guard, 'offsets' | 'transactions'>,
    audit: AuditLog,
  ) {
    this.offsets = services.offsets
    this.transactions = services.transactions
    this.deps = deps
    this.runtimes = runtimes
    this.audit = audit
    this.clock = deps.ports.clock
  }

  /** An anonymous client with `auth: optional`. */
  isExempt(context: RequestContext): boolean {
    return context.principal === undefined && this.deps.auth.mode === 'optional'
  }

  /** The check for each batch. */
  mayTransfer(user: User, operation: 'produce' | 'consume', topic: Topic): boolean {
    const cache = this.allowed[operation]
    const topics = cache.get(user)
    if (topics?.has(topic) === true) return true
    const action: Action = { operation, resource: 'topic', name: topic.name }
    if (findGrant(user, action, topic.policy.tier) === undefined) return false
    cache.set(user, (topics ?? new WeakSet<Topic>()).add(topic))
    return true
  }

  /** Writes no audit record, so it suits filtering a list. */
  allows(context: RequestContext, permission: Permission): boolean {
    if (this.isExempt(context)) return true
    const user = sessionOf(context)?.currentUser()
    const action = this.actionOf(permission)
    if (user === undefined || action === undefined) return false
    return findGrant(user, action, this.tierOf(action)) !== undefined
  }

  /** Throws unless the caller is logged in and has all the permissions. */
  check(context: RequestContext, call: string, permissions: readonly Permission[]): void {
    if (this.isExempt(context)) return
    this.checkLogin(context, call)
    const missing = permissions.find((permission) => !this.allows(context, permission))
    if (missing !== undefined) throw this.denial(context, call, missing)
  }

  /** Also throws for an anonymous client with `auth: optional`. */
  checkLogin(context: RequestContext, call: string): void {
    if (sessionOf(context)?.currentUser() === undefined) throw this.loginDenial(context, call)
  }

  /** Waits briefly for a grant or topic that may just have been created through another broker. */
  async catchUp(permission: Permission): Promise<void> {
    const ref = topicOf(permission)
    await Promise.all([catchUp(this.deps), ref && catchUp(this.deps, ref)])
  }

  /** Makes the tier of each topic current. Rejects with METADATA_UNAVAILABLE. */
  async refreshTiers(permissions: readonly Permission[]): Promise<void> {
    const refs = permissions
      .filter(({ operation }) => operation === 'reshape' || operation === 'delete')
      .flatMap((permission) => topicOf(permission) ?? [])
    await Promise.all([
      catchUp(this.deps),
      ...refs.map((ref) => this.deps.metadata.readBarrier(ref)),
    ])
  }

  /** The error for a permission that `allows` has refused. */
  denial(context: RequestContext, call: string, permission: Permission): EastGuardError {
    const user = sessionOf(context)?.currentUser()
    if (user === undefined) return this.loginDenial(context, call)
    const found = this.actionOf(permission)
    if (found === undefined) {
      return 'topicId' in permission && this.deps.metadata.isDeferred(permission.topicId)
        ? new EastGuardError('METADATA_UNAVAILABLE', "the topic's metadata shard has no quorum")
        : new EastGuardError(
            'UNKNOWN_TOPIC',
            'there is no topic with this id; it may have been deleted',
          )
    }
    // No valid name is longer.
    const action = { ...found, name: found.name.slice(0, GROUP_NAME_MAX) }
    return this.deny(context, call, action, explain(user, action, this.tierOf(action)).reason)
  }

  /** Audits a denial and returns its error. */
  deny(context: RequestContext, call: string, action: Action, reason: string): EastGuardError {
    this.audit.record('denied', context, { call, action, reason })
    return new EastGuardError('NOT_AUTHORIZED', reason, { detail: { ...action } })
  }

  private loginDenial(context: RequestContext, call: string): EastGuardError {
    const error =
      context.principal === undefined
        ? new EastGuardError('AUTHENTICATION_REQUIRED', 'this request requires a login')
        : credentialEnded(context.principal.name)
    this.audit.record('denied', context, { call, reason: error.message })
    return error
  }

  /** Undefined for an unknown topic id. */
  actionOf(permission: Permission): Action | undefined {
    if (!('topicId' in permission)) return permission
    const topic = this.deps.metadata.state.topics.get(permission.topicId)
    return topic && { operation: permission.operation, resource: 'topic', name: topic.name }
  }

  /** System topics are critical too, but brokers write them. */
  isCritical(topicId: TopicId): boolean {
    const topic = this.deps.metadata.state.topics.get(topicId)
    return topic?.policy.tier === 'critical' && !isSystemTopic(topic.name)
  }

  private tierOf({ name }: Action): Tier | undefined {
    return this.deps.metadata.state.topicsByName.get(name)?.policy.tier
  }
}

function topicOf(permission: Permission): TopicRef | undefined {
  if ('topicId' in permission) return { topicId: permission.topicId }
  return permission.resource === 'topic' ? { name: permission.name } : undefined
}
