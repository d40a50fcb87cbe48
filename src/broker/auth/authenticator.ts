// Verifies passwords, SCRAM proofs, tokens and JWTs, and throttles failures. An unknown user gets the
// same responses as a wrong password.

import { toHex, utf8 } from '../../base/bytes.ts'
import { showClaim } from '../../base/claim-path.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import { unverifiedIssuer } from '../../model/access/claims.ts'
import {
  deriveCredential,
  ITERATIONS,
  SALT_BYTES,
  TOKEN_USER_PREFIX,
  tokenIdOf,
  WRONG_PASSWORD,
} from '../../model/access/credentials.ts'
import { OIDC_USER_PREFIX, prefixOf } from '../../model/access/oidc.ts'
import { type ClientFirst, serverChallenge } from '../../model/access/scram.ts'
import type { ScramCredential, ScramMechanism } from '../../model/access/types.ts'
import { type Account, unrecordedUser } from './account.ts'
import type { JwtVerifier } from './oidc/jwt-verifier.ts'
import { type AuthDependencies, catchUp } from './options.ts'
import { FailureLimit } from './rate-limit.ts'

const DERIVATIONS_QUEUED_MAX = 1000
const JWT_HINT = "get a new token from the issuer, or check the broker's oidc settings"

export interface ScramExchange {
  readonly challenge: string
  finish(message: string): { readonly account: Account; readonly response: string }
}

/** Methods fail with AUTHENTICATION_FAILED or LOGIN_THROTTLED. `host` is the client's. */
export class Authenticator {
  private readonly deps: AuthDependencies
  // There is no limit per user alone, because it would let anyone lock a user out.
  private readonly byHostAndUser = new FailureLimit(10, 5000)
  private readonly byHost = new FailureLimit(100, 500)
  // JWTs that no known key verifies while no refresh is possible. They may be valid, so the refusal
  // beyond these limits is retriable.
  private readonly undecidedByToken = new FailureLimit(10, 1000)
  private readonly undecidedByHost = new FailureLimit(100, 500)
  /** Key derivation shares the thread pool with disk IO, so it gets one thread. */
  private readonly derivations = new PrioritySemaphore(1)
  private queued = 0

  constructor(deps: AuthDependencies) {
    this.deps = deps
  }

  async scram(host: string, mechanism: ScramMechanism, first: ClientFirst): Promise<ScramExchange> {
    const name = first.user
    this.checkThrottle(host, name)
    await catchUp(this.deps)
    const account = this.find(name, mechanism)
    const credential = verifierOf(account) ?? this.decoy(name, mechanism)
    const nonce = toHex(this.deps.ports.random.bytes(18))
    const challenge = serverChallenge(this.deps.auth.hashes, first, credential, nonce)
    return {
      challenge: challenge.message,
      finish: (message) => {
        const response = challenge.verify(message) ?? ''
        return { account: this.decide(host, name, account, response !== ''), response }
      },
    }
  }

  async password(host: string, name: string, password: string): Promise<Account> {
    this.checkThrottle(host, name)
    if (this.queued >= DERIVATIONS_QUEUED_MAX) {
      throw new EastGuardError('LOGIN_THROTTLED', 'too many logins are waiting on this broker')
    }
    this.queued++
    try {
      await catchUp(this.deps)
      return await this.derivations.run(() => this.verifyPassword(host, name, password))
    } finally {
      this.queued--
    }
  }

  private async verifyPassword(host: string, name: string, password: string): Promise<Account> {
    this.checkThrottle(host, name)
    const { hashes } = this.deps.auth
    const account = this.find(name, 'SCRAM-SHA-256') ?? this.find(name, 'SCRAM-SHA-512')
    const stored = verifierOf(account) ?? this.decoy(name, 'SCRAM-SHA-256')
    const supplied = await deriveCredential(hashes, stored, password)
    return this.decide(host, name, account, hashes.equal(supplied.storedKey, stored.storedKey))
  }

  async token(host: string, secret: string): Promise<Account> {
    const { hashes } = this.deps.auth
    const name = TOKEN_USER_PREFIX + (tokenIdOf(secret) ?? '')
    this.checkThrottle(host, name)
    // HTTP logs in for every request, so a known token does not wait for the shard leader.
    if (this.find(name, 'SCRAM-SHA-256') === undefined) await catchUp(this.deps)
    const account = this.find(name, 'SCRAM-SHA-256')
    const digest = account?.token?.digest
    const isProven =
      digest !== undefined && hashes.equal(digest, hashes.hash('sha256', utf8(secret)))
    return this.decide(host, name, account, isProven)
  }

  /**
   * Also fails with NOT_READY. `renewing` identifies the connection if it has a session to renew.
   *
   * One client's bad tokens must not lock out the others on its host. So a failure counts for its
   * token, and for the host only if the issuer has not signed it. A renewal counts for its
   * connection alone, and no other limit applies to it.
   */
  async jwt(
    host: string,
    verifier: JwtVerifier,
    token: string,
    renewing?: string,
  ): Promise<Account> {
    const { auth, metadata, ports } = this.deps
    const now = (): number => ports.clock.monotonic()
    const isLogin = renewing === undefined
    const name = isLogin ? toHex(auth.hashes.hash('sha256', utf8(token))) : `renewal ${renewing}`
    const key = keyOf(host, OIDC_USER_PREFIX + name)
    const issuer = verifier.issuerOf(token)
    // An issuer that is down must not stop the logins of the others.
    const hostAndIssuer = keyOf(host, issuer?.options.name ?? '')
    const admit = (): void => {
      if (this.byHostAndUser.isExceeded(key, now()) || (isLogin && this.isThrottled(host)))
        throw throttled(host)
      if (
        this.undecidedByToken.isExceeded(key, now()) ||
        (isLogin && this.undecidedByHost.isExceeded(hostAndIssuer, now()))
      ) {
        const message = `too many tokens from ${host} could not be verified with the known keys`
        throw new EastGuardError('NOT_READY', message, { hint: 'retry with a new token' })
      }
    }
    const refusal = (message: string, hint: string, subject?: string): EastGuardError => {
      if (this.lacksUsers) return noUsers()
      this.byHostAndUser.addUnlessExceeded(key, now())
      if (isLogin && subject === undefined) this.byHost.addUnlessExceeded(host, now())
      else if (isLogin) {
        // Only the subject's bad tokens are throttled, because a signature cannot be guessed.
        const subjectKey = keyOf(host, `${OIDC_USER_PREFIX}subject ${subject}`)
        if (this.byHostAndUser.isExceeded(subjectKey, now())) return throttled(host)
        this.byHostAndUser.add(subjectKey, now())
      }
      return new EastGuardError('AUTHENTICATION_FAILED', message, { hint })
    }

    admit()
    if (issuer === undefined)
      throw refusal(
        `the token is from another issuer: ${showClaim(unverifiedIssuer(token))} equals none that this broker accepts`,
        JWT_HINT,
      )
    const outcome = await verifier.verify(issuer, token, admit)
    if ('undecided' in outcome) {
      this.undecidedByToken.addUnlessExceeded(key, now())
      if (isLogin) this.undecidedByHost.addUnlessExceeded(hostAndIssuer, now())
      throw outcome.undecided
    }
    if ('fault' in outcome) throw refusal(outcome.fault, outcome.hint ?? JWT_HINT, outcome.subject)
    const { user, roles, lease } = outcome
    const exists = (each: string): boolean => metadata.state.access.users.has(each)
    const isKnown = (): boolean => exists(user) || roles?.names.some(exists) === true
    // The record may just have been created or unlocked through another broker.
    if (!isKnown() || metadata.state.access.users.get(user)?.isLocked) await catchUp(this.deps)
    if (isKnown())
      return { user: metadata.state.access.users.get(user) ?? unrecordedUser(user), roles, lease }
    const missing = `the token is valid, but its user '${user}' does not exist`
    if (roles === undefined)
      throw refusal(missing, 'an administrator can add it with eg-cli create-user', user)
    // The roles are not listed, because some are those that every user of the issuer has.
    throw refusal(
      `${missing}, and ${roles.fault ?? 'none of its roles has a grant'}`,
      `run eg-cli grant ${prefixOf('role', issuer.options.name)}NAME, where NAME is a value of the token's claim '${issuer.options.rolesClaim}', or add the user with eg-cli create-user`,
      user,
    )
  }

  private find(name: string, mechanism: ScramMechanism): Account | undefined {
    const { users, tokenOwners } = this.deps.metadata.state.access
    if (name.startsWith(TOKEN_USER_PREFIX)) {
      const id = name.slice(TOKEN_USER_PREFIX.length)
      const user = users.get(tokenOwners.get(id) ?? '')
      const token = user?.tokens.find(
        (each) => each.id === id && each.credential.mechanism === mechanism,
      )
      return user && token && { user, token }
    }
    const user = users.get(name)
    const password = user?.credentials.find((each) => each.mechanism === mechanism)
    return user && password && { user, password }
  }

  private decoy(name: string, mechanism: ScramMechanism): ScramCredential {
    const seed = utf8(this.deps.metadata.state.access.decoySeed)
    const key = this.deps.auth.hashes.hmac('sha256', seed, utf8(`${mechanism} ${name}`))
    const salt = key.subarray(0, SALT_BYTES)
    return { mechanism, iterations: ITERATIONS, salt, storedKey: key, serverKey: key }
  }

  private decide(
    host: string,
    name: string,
    account: Account | undefined,
    isProven: boolean,
  ): Account {
    // Checked again here, so that parallel attempts cannot all pass before the first one fails.
    this.checkThrottle(host, name)
    if (account !== undefined && isProven) return account
    const message = name.startsWith(TOKEN_USER_PREFIX)
      ? 'the token is wrong, expired or revoked'
      : WRONG_PASSWORD
    throw this.failure(host, name, message)
  }

  /** After a start for a recovery. Clients then try another broker. */
  private get lacksUsers(): boolean {
    const { cluster, access } = this.deps.metadata.state
    return cluster === undefined && access.users.size === 0
  }

  /** Counts a failed login and returns its error. */
  private failure(host: string, name: string, message: string): EastGuardError {
    if (this.lacksUsers) return noUsers()
    const now = this.deps.ports.clock.monotonic()
    this.byHostAndUser.add(keyOf(host, name), now)
    this.byHost.add(host, now)
    return new EastGuardError('AUTHENTICATION_FAILED', message)
  }

  /** Whether logins from the address are throttled for every user. */
  isThrottled(host: string): boolean {
    return this.byHost.isExceeded(host, this.deps.ports.clock.monotonic())
  }

  private checkThrottle(host: string, name: string): void {
    const now = this.deps.ports.clock.monotonic()
    if (
      this.byHost.isExceeded(host, now) ||
      this.byHostAndUser.isExceeded(keyOf(host, name), now)
    ) {
      throw throttled(host)
    }
  }
}

function throttled(host: string): EastGuardError {
  return new EastGuardError('LOGIN_THROTTLED', `too many logins from ${host} have failed`)
}

function noUsers(): EastGuardError {
  return new EastGuardError('NOT_READY', 'this broker has no copy of the users')
}

function keyOf(host: string, name: string): string {
  return `${host} ${name.slice(0, 256)}`
}

function verifierOf(account: Account | undefined): ScramCredential | undefined {
  return account?.password ?? account?.token?.credential
}
