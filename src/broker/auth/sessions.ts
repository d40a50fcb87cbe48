// Logged-in connections. Every call checks its session against the current metadata; a periodic
// sweep also reaches idle connections and streams.
//
// The end of a JWT is routine, so it fails no request that has started. The listeners start no
// further ones, and the sweep has them end streams and long polls.

import { EastGuardError } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { AccessState } from '../../core/metadata/types.ts'
import { lockedMessage } from '../../model/access/credentials.ts'
import { ADMINISTER, findGrant } from '../../model/access/grants.ts'
import type { Quota, User } from '../../model/access/types.ts'
import type { Principal } from '../api/request-context.ts'
import type { Watcher } from '../common/sinks.ts'
import type { PartitionReader } from '../read/partition-reader.ts'
import { type Account, recordsOf } from './account.ts'
import type { JwtLease } from './oidc/jwt-verifier.ts'
import type { AuthDependencies } from './options.ts'
import { ByteRate } from './rate-limit.ts'
import { SESSION_SWEEP_MS } from './timings.ts'

interface SessionEvents {
  onRevoked(): void
  /**
   * Each sweep calls this once the session's JWT has ended, until the session is renewed or
   * removed.
   */
  onExpired(): void
}

/** Shared by a user's connections to this broker, and kept between them. */
interface Usage {
  connections: number
  readonly produced: ByteRate
  readonly consumed: ByteRate
}

export class LoginSession implements Principal {
  readonly name: string
  readonly method: string
  readonly tokenId: string | undefined
  readonly usedPassword: boolean
  readonly usage: Usage
  /** Fetches and streams to wake when the user's grants change. */
  readonly watchers: Map<Watcher, PartitionReader> = new Map()
  private readonly deps: AuthDependencies
  private account: Account
  /**
   * The user with its roles. It stays the same object until one of `records` changes, because
   * cached authorisation decisions depend on that.
   */
  private user: User | undefined
  private records: readonly User[] = []
  /** The state that `records` come from, and its version at that time. */
  private access: AccessState | undefined
  private version = 0

  constructor(deps: AuthDependencies, account: Account, method: string, usage: Usage) {
    this.deps = deps
    this.account = account
    this.name = account.user.name
    this.method = method
    this.tokenId = account.token?.id
    this.usedPassword = account.password !== undefined
    this.usage = usage
  }

  /** Set for a login with a JWT. */
  get lease(): JwtLease | undefined {
    return this.account.lease
  }

  /** Replaces the lease and the roles with those of a new JWT. */
  renew(account: Account): void {
    this.account = account
    this.access = undefined
  }

  /** The user's own limit, or else the default. 0 is no limit. */
  limitOf(user: User, limit: keyof Quota): number {
    return user.quota[limit] || this.deps.defaultQuota()[limit]
  }

  /** Undefined once the user is locked, has neither a record nor a role, or its credential has ended. */
  currentUser(): User | undefined {
    const { token } = this.account
    if (token !== undefined && token.expiresAtMs <= this.deps.ports.clock.wall()) return undefined
    const { access } = this.deps.metadata.state
    if (access !== this.access || access.version !== this.version) this.update(access)
    return this.user
  }

  private update(access: AccessState): void {
    const before = this.records
    const records = recordsOf(this.account, access.users)
    this.access = access
    this.version = access.version
    if (records.length === before.length && records.every((each, i) => each === before[i])) return
    const [user, ...roles] = records
    this.records = records
    this.user = user !== undefined && roles.length > 0 ? { roles, ...user } : user
  }
}

export function userLocked(name: string): EastGuardError {
  const hint = 'an administrator can unlock it with eg-cli unlock-user'
  return new EastGuardError('AUTHENTICATION_FAILED', lockedMessage(name), { hint })
}

export function credentialEnded({ metadata }: AuthDependencies, name: string): EastGuardError {
  if (metadata.state.access.users.get(name)?.isLocked) return userLocked(name)
  const message = `the credential of user '${name}' has expired or was revoked`
  return new EastGuardError('AUTHENTICATION_FAILED', message)
}

export class LoginSessions {
  private readonly deps: AuthDependencies
  private readonly open = new Map<LoginSession, { swept: User; readonly events: SessionEvents }>()
  private readonly usage = new Map<string, Usage>()
  private readonly sweeper: PeriodicTask

  constructor(deps: AuthDependencies) {
    this.deps = deps
    const schedule = { intervalMs: SESSION_SWEEP_MS, repeatWhile: () => this.open.size > 0 }
    this.sweeper = new PeriodicTask(deps.scope, schedule, () => this.sweep())
  }

  /** Throws CONNECTION_QUOTA, or AUTHENTICATION_FAILED if the credential is no longer valid. */
  add(account: Account, method: string, events: SessionEvents): LoginSession {
    const { name } = account.user
    const usage = this.usage.get(name) ?? {
      connections: 0,
      produced: new ByteRate(),
      consumed: new ByteRate(),
    }
    const session = new LoginSession(this.deps, account, method, usage)
    const user = session.currentUser()
    if (user === undefined) throw credentialEnded(this.deps, name)
    // The default connection quota does not apply to administrators, who must be able to connect in
    // order to raise it.
    const isAdmin = findGrant(user, ADMINISTER) !== undefined
    const limit = isAdmin ? user.quota.connections : session.limitOf(user, 'connections')
    if (limit > 0 && usage.connections >= limit) {
      const message = `user '${name}' has reached its connection limit of ${limit} on this broker`
      throw new EastGuardError('CONNECTION_QUOTA', message)
    }
    usage.connections++
    this.usage.set(name, usage)
    this.open.set(session, { swept: user, events })
    this.sweeper.start()
    return session
  }

  remove(session: LoginSession): void {
    if (this.open.delete(session)) session.usage.connections--
  }

  private sweep(): void {
    for (const [session, entry] of this.open) {
      const user = session.currentUser()
      if (user !== undefined && session.lease?.hasEnded() === true) entry.events.onExpired()
      if (user === entry.swept) continue
      for (const [watcher, reader] of Array.from(session.watchers)) {
        reader.unwatch(watcher)
        watcher.wake()
      }
      if (user !== undefined) entry.swept = user
      else {
        this.remove(session)
        entry.events.onRevoked()
      }
    }
    const { users } = this.deps.metadata.state.access
    const nowMs = this.deps.ports.clock.monotonic()
    // The usage of a user that the metadata does not list is kept until its rates are idle, so that
    // the user cannot escape its quota by reconnecting.
    for (const [name, { connections, produced, consumed }] of this.usage) {
      if (connections === 0 && !users.has(name) && produced.isIdle(nowMs) && consumed.isIdle(nowMs))
        this.usage.delete(name)
    }
  }
}
