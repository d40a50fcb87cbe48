// The user, token and grant calls of BrokerApi.

import type { AccessChange } from '../../model/access/codec.ts'
import type { Action, Identity, UserInfo, Verdict } from '../../model/access/types.ts'
import type { Tier } from '../../model/topic/policy.ts'
import type { RequestContext } from './request-context.ts'

/** `alter`, `requireAdmin` and `listUsers` reject with AUTH_DISABLED if `auth` is off. */
export interface AccessApi {
  /**
   * Resolves with whether anything changed. Users may manage their own password and tokens; the
   * rest needs admin. Rejects with UNKNOWN_USER, USER_EXISTS or INVALID_ARGUMENT.
   */
  alter(context: RequestContext, change: AccessChange): Promise<boolean>
  /** Rejects, and audits the denial, unless the caller is a logged-in administrator. */
  requireAdmin(context: RequestContext): Promise<void>
  /** Rejects, and audits the denial, unless the caller may perform the action. */
  require(context: RequestContext, action: Action): Promise<void>
  /**
   * Whether the caller may perform the action, by the local metadata. Writes no audit record. With
   * the `tier` of the action's topic, it does not look the topic up.
   */
  allows(context: RequestContext, action: Action, tier?: Tier): boolean
  /** All users sorted by name for an administrator, otherwise only the caller. */
  listUsers(context: RequestContext): Promise<readonly UserInfo[]>
  whoami(context: RequestContext): Promise<Identity>
  /** Explains whether `user` may perform the action. An empty `user` means the caller. */
  check(context: RequestContext, action: Action, user: string): Promise<Verdict>
}
