// Checks a caller's grants against the local metadata, and audits denials.

import { EastGuardError } from '../../base/errors.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { explain, findGrant, showApplied } from '../../model/access/grants.ts'
import type { AccessOperation, Action, User } from '../../model/access/types.ts'
import { GROUP_NAME_MAX } from '../../model/group/name.ts'
import type { TopicId } from '../../model/ids.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { Tier } from '../../model/topic/policy.ts'
import type { Clock } from '../../ports/clock.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { TransactionsApi } from '../api/transactions.ts'
import { ifPresent, missingTopic, type TopicRef } from '../metadata/topic-lookup.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { AuditLog } from './audit.ts'
import { type AuthDependencies, allowsAnonymous, catchUp } from './options.ts'
import { credentialEnded, LoginSession } from './sessions.ts'

/** An action that a call needs, where a topic may be given by id. */
export type Permission = Action | { readonly operation: AccessOperation; readonly topicId: TopicId }

/** The last two are lookups of the topic, without which there is no decision. */
type Decision = 'allowed' | 'denied' | 'absent' | 'unknown'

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

  /** An anonymous client of a listener that allows them. */
  isExempt(context: RequestContext): boolean {
    return context.principal === undefined && allowsAnonymous(this.deps.auth, context)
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

  /**
   * Writes no audit record, so it suits filtering a list. False while it depends on a topic that is
   * unknown here, unless the caller has the topic's `tier`.
   */
  allows(context: RequestContext, permission: Permission, tier?: Tier): boolean {
    if (this.isExempt(context)) return true
    const user = sessionOf(context)?.currentUser()
    return user !== undefined && this.decide(user, permission, tier) === 'allowed'
  }

  private decide(user: User, permission: Permission, tier?: Tier): Decision {
    if ('topicId' in permission) {
      const topic = this.deps.metadata.watch(permission)
      if (typeof topic === 'string') return topic
      return this.decide(user, actionOn(topic, permission), tierOf(topic))
    }
    if (findGrant(user, permission, tier) === undefined) return 'denied'
    if (tier !== undefined || findGrant(user, permission, 'critical') !== undefined)
      return 'allowed'
    const topic = this.deps.metadata.watch({ name: permission.name })
    if (topic === 'unknown') return topic
    return topic === 'absent' ? 'allowed' : this.decide(user, permission, tierOf(topic))
  }

  /** Waits for the topics that `allows` needs and this broker lacks. Undefined if there are none. */
  loadTopics(
    context: RequestContext,
    permissions: readonly Permission[],
  ): Promise<unknown> | undefined {
    const user = sessionOf(context)?.currentUser()
    if (user === undefined) return undefined
    const refs = permissions.flatMap((permission) =>
      this.decide(user, permission) === 'unknown' ? (topicOf(permission) ?? []) : [],
    )
    if (refs.length === 0) return undefined
    return Promise.all(refs.map((ref) => this.deps.metadata.load(ref)))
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
  async catchUp(
    context: RequestContext,
    missing: Permission,
    all: readonly Permission[],
  ): Promise<void> {
    const ref = topicOf(missing)
    await Promise.all([catchUp(this.deps), ref && catchUp(this.deps, ref)])
    await this.loadTopics(context, all)
  }

  /** Makes the tier of each topic current. Rejects with METADATA_UNAVAILABLE. */
  async refreshTiers(context: RequestContext, permissions: readonly Permission[]): Promise<void> {
    const refs = permissions
      .filter(({ operation }) => operation === 'reshape' || operation === 'delete')
      .flatMap((permission) => topicOf(permission) ?? [])
    await Promise.all([
      catchUp(this.deps),
      ...refs.map((ref) => this.deps.metadata.readBarrier(ref)),
    ])
    await this.loadTopics(context, permissions)
  }

  /** The error for a permission that `allows` has refused. */
  denial(context: RequestContext, call: string, permission: Permission): EastGuardError {
    const user = sessionOf(context)?.currentUser()
    if (user === undefined) return this.loginDenial(context, call)
    const found = this.actionOf(permission)
    const decision = this.decide(user, permission)
    if (found === undefined || decision === 'unknown')
      return missingTopic(
        topicOf(permission) as TopicRef,
        decision === 'unknown' ? decision : 'absent',
      )
    // No valid name is longer.
    const action = { ...found, name: found.name.slice(0, GROUP_NAME_MAX) }
    const tier = ifPresent(this.deps.metadata.topicNamed(action.name))?.policy.tier
    const denial = this.deny(context, call, action, explain(user, action, tier).reason)
    if (!('topicId' in permission) || this.allows(context, { ...action, operation: 'describe' }))
      return denial
    // The audit log has the name, which a caller who knows only the id must not learn.
    const { operation, topicId } = permission
    const message = `user '${user.name}' has no grant for ${operation} on topic id ${topicId}`
    return new EastGuardError('NOT_AUTHORIZED', message, {
      detail: { operation, resource: 'topic', topicId },
    })
  }

  /** The caller's grants that allow the permissions, for the audit log. */
  appliedGrants(context: RequestContext, permissions: readonly Permission[]): string[] {
    const user = sessionOf(context)?.currentUser()
    if (user === undefined) return []
    const grants = permissions.flatMap((permission) => {
      const action = this.actionOf(permission)
      if (action === undefined) return []
      const topic =
        action.resource === 'topic'
          ? ifPresent(this.deps.metadata.topicNamed(action.name))
          : undefined
      return findGrant(user, action, topic?.policy.tier) ?? []
    })
    return Array.from(new Set(grants), (grant) => showApplied(user, grant))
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
        : credentialEnded(this.deps, context.principal.name)
    this.audit.record('denied', context, { call, reason: error.message })
    return error
  }

  /** Undefined for the id of a topic that is absent or unknown. */
  actionOf(permission: Permission): Action | undefined {
    if (!('topicId' in permission)) return permission
    const topic = ifPresent(this.deps.metadata.topic(permission.topicId))
    return topic && actionOn(topic, permission)
  }

  /** System topics are critical too, but brokers write them. Rejects with METADATA_UNAVAILABLE. */
  async isCritical(topicId: TopicId): Promise<boolean> {
    const topic = await this.deps.metadata.load({ topicId })
    return topic?.policy.tier === 'critical' && !isSystemTopic(topic.name)
  }
}

function actionOn({ name }: Topic, { operation }: Permission): Action {
  return { operation, resource: 'topic', name }
}

function tierOf({ policy }: Topic): Tier {
  return policy.tier ?? 'standard'
}

function topicOf(permission: Permission): TopicRef | undefined {
  if ('topicId' in permission) return { topicId: permission.topicId }
  return permission.resource === 'topic' ? { name: permission.name } : undefined
}
