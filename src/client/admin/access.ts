// The user management client. Each call goes to any broker and is retried until its deadline.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import type { AccessChange } from '../../model/access/codec.ts'
import { newCredentials, newToken } from '../../model/access/credentials.ts'
import {
  ACCESS_OPERATIONS,
  type Grant,
  RESOURCE_TYPES,
  type ScramCredential,
  type UserInfo,
} from '../../model/access/types.ts'
import { changeFault, grantFault, passwordFault } from '../../model/access/validate.ts'
import { alterAccess, checkAccess, describeAccounts, whoami } from '../../wire/native/access.ts'
import type { CallOptions } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { hashesOf, loginOf } from '../network/login.ts'
import { invalidArgument, optionalObject } from '../validation/arguments.ts'
import { checkNoOptions, signalOption, timeoutOption } from '../validation/call-options.ts'
import { checkNames } from '../validation/names.ts'
import { checkOptions, flag, oneOf, text, whole } from '../validation/options.ts'
import type { Access } from './access-api.ts'
import { tryLogin } from './trial-login.ts'

const GRANT = z.object({
  operation: oneOf(ACCESS_OPERATIONS),
  resource: oneOf(RESOURCE_TYPES),
  name: text().default(''),
  prefix: flag().default(false),
})
const LIMIT = whole(0, Number.MAX_SAFE_INTEGER).exactOptional()
const QUOTA = z.object({
  produceBytesPerSecond: LIMIT,
  consumeBytesPerSecond: LIMIT,
  connections: LIMIT,
})
const TOKEN = z.object({
  ttlMs: whole(1, Number.MAX_SAFE_INTEGER).default(30 * 86_400_000),
  label: text().default(''),
})

export function clusterAccess(cluster: Cluster, options: CallOptions): Access {
  const { ports, settings } = cluster
  const input = cluster.callOptions.check('access', options, ['timeoutMs', 'signal'])
  const deadline = (): Deadline =>
    deadlineIn(ports.clock, timeoutOption(input) ?? settings.requestTimeoutMs, signalOption(input))
  const alter = async (
    change: AccessChange,
    further: readonly unknown[] = [],
  ): Promise<boolean> => {
    checkNoOptions(change.kind, further)
    const what = `changing user '${shortText('user', change.user)}'`
    refuseIf(changeFault(change, ports.clock.wall()))
    const until = deadline()
    await cluster.checkSeeds(what, until)
    return await cluster.call(what, alterAccess, change, until)
  }
  const verifiers = (password: string): Promise<ScramCredential[]> => {
    refuseIf(typeof password === 'string' ? passwordFault(password) : 'a password must be a string')
    return newCredentials(hashesOf(ports), ports.random, password)
  }
  return {
    async createUser(user, password, ...further) {
      checkNoOptions('createUser', further)
      const credentials = password === undefined ? [] : await verifiers(password)
      await alter({ kind: 'createUser', user, credentials })
    },
    deleteUser: (user, ...further) => alter({ kind: 'deleteUser', user }, further),
    lockUser: (user, ...further) => alter({ kind: 'lockUser', user }, further),
    unlockUser: (user, ...further) => alter({ kind: 'unlockUser', user }, further),
    async setPassword(user, password, ...further) {
      checkNoOptions('setPassword', further)
      await alter({
        kind: 'setCredentials',
        user,
        credentials: await verifiers(password),
        remove: [],
      })
    },
    async checkPassword(user, password, loginOptions) {
      const given = optionalObject('the options argument of checkPassword', loginOptions)
      checkNames('checkPassword', given, ['mechanism'])
      const logIn = loginOf(ports, { ...given, user: shortText('user', user), password })
      return await tryLogin(cluster, user, logIn, deadline())
    },
    async setQuota(user, quota, ...further) {
      await alter(
        { kind: 'setQuota', user, quota: checkOptions('setQuota', QUOTA, quota) },
        further,
      )
    },
    grant: async (user, grants, ...further) =>
      await alter({ kind: 'grant', user, grants: grantsOf(grants) }, further),
    revoke: async (user, grants, ...further) =>
      await alter({ kind: 'revoke', user, grants: grantsOf(grants) }, further),
    async createToken(user, tokenOptions) {
      const { ttlMs, label } = checkOptions('createToken', TOKEN, tokenOptions)
      const expiresAtMs = ports.clock.wall() + ttlMs
      const { secret, token } = await newToken(hashesOf(ports), ports.random, label, expiresAtMs)
      await alter({ kind: 'createToken', user, token })
      return { id: token.id, label, expiresAtMs, token: secret }
    },
    revokeToken: async (user, id, ...further) =>
      await alter({ kind: 'revokeToken', user, id }, further),
    async listUsers() {
      const until = deadline()
      const users: UserInfo[] = []
      for (;;) {
        const after = users.at(-1)?.name ?? ''
        const page = await cluster.call('listing users', describeAccounts, { after }, until)
        users.push(...page.users)
        if (!page.more || page.users.length === 0) return users
      }
    },
    whoami: async () => await cluster.call('logging in', whoami, {}, deadline()),
    async check(action, user = '') {
      const request = { action: grantOf(action), user: shortText('user', user) }
      return await cluster.call('checking access', checkAccess, request, deadline())
    },
  }
}

function refuseIf(fault: string | undefined): void {
  if (fault !== undefined) throw new EastGuardError('INVALID_ARGUMENT', fault)
}

function shortText(name: string, value: unknown): string {
  if (typeof value === 'string' && value.length <= 600) return value
  throw invalidArgument(name, value, 'a short string is needed')
}

function grantOf(input: unknown): Grant {
  const grant = checkOptions('a grant', GRANT, input)
  // Otherwise an unset variable would turn a prefix into the wildcard.
  if (grant.prefix && (input as Partial<Grant>).name === undefined)
    refuseIf("a prefix grant needs a name; '' matches everything")
  refuseIf(grantFault(grant))
  return grant
}

function grantsOf(input: unknown): Grant[] {
  if (Array.isArray(input)) return input.map(grantOf)
  throw invalidArgument('grants', input, 'a list is needed')
}
