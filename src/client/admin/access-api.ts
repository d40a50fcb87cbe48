// The public types of authentication and user management.

import type {
  AccessOperation,
  Identity,
  Quota,
  ResourceType,
  ScramMechanism,
  TokenInfo,
  UserInfo,
  Verdict,
} from '../../model/access/types.ts'

/**
 * A password, or a token from `createToken`, logs in with SCRAM and does not cross the network. A JWT
 * is sent to the broker, so it needs TLS unless the broker is on loopback.
 */
export type Credentials =
  | {
      readonly user: string
      readonly password: string
      readonly mechanism?: 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
    }
  | {
      /**
       * A function is called for the first login, before a JWT's session ends, and after a broker
       * has refused the token. All connections share its result.
       */
      readonly token: string | (() => string | Promise<string>)
    }

export interface GrantSpec {
  readonly operation: AccessOperation
  readonly resource: ResourceType
  /** Omit it for the cluster. */
  readonly name?: string
  /** Matches every name that starts with `name`. Default false. */
  readonly prefix?: boolean
}

export interface CreatedToken extends TokenInfo {
  /** The secret. It cannot be retrieved again. */
  readonly token: string
}

/** Calls that resolve with a boolean report whether they changed anything. */
export interface Access {
  /** Without a password, the user logs in by certificate, token or JWT. Rejects with USER_EXISTS. */
  createUser(user: string, password?: string): Promise<void>
  /** Also removes its grants and tokens, and closes its connections unless their JWTs have a role. */
  deleteUser(user: string): Promise<boolean>
  /** Closes its connections and refuses its logins. An OIDC user need not have been created. */
  lockUser(user: string): Promise<boolean>
  unlockUser(user: string): Promise<boolean>
  /** Closes the connections that used the old password. Tokens stay valid. */
  setPassword(user: string, password: string): Promise<void>
  /**
   * Whether this is the user's password, even if the user is locked. It logs in as the user, so the
   * audit log shows it, and a wrong password counts towards LOGIN_THROTTLED.
   */
  checkPassword(
    user: string,
    password: string,
    options?: { readonly mechanism?: ScramMechanism },
  ): Promise<boolean>
  /** Omitted limits are unchanged, and 0 returns a limit to the broker's default. */
  setQuota(user: string, quota: Partial<Quota>): Promise<void>
  /** `user` may be `role:NAME`, for all whose JWTs name that role. Its first grant creates it. */
  grant(user: string, grants: readonly GrantSpec[]): Promise<boolean>
  /** Removes exactly these grants, not others that overlap them. */
  revoke(user: string, grants: readonly GrantSpec[]): Promise<boolean>
  /** The token has the user's grants. `ttlMs` defaults to 30 days. */
  createToken(
    user: string,
    options?: { readonly ttlMs?: number; readonly label?: string },
  ): Promise<CreatedToken>
  revokeToken(user: string, id: string): Promise<boolean>
  /** All users and roles for an administrator, otherwise only the caller and its roles. */
  listUsers(): Promise<readonly UserInfo[]>
  whoami(): Promise<Identity>
  /** Explains whether the caller, or `user`, may perform the action. */
  check(action: Omit<GrantSpec, 'prefix'>, user?: string): Promise<Verdict>
}
