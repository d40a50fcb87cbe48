// Commands for users, their quotas and their tokens.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { Access } from '../../client/admin/access-api.ts'
import { isOidcUser, isRole, needsJwt } from '../../model/access/oidc.ts'
import type { UserInfo } from '../../model/access/types.ts'
import type { CommandContext } from '../context.ts'
import { secretFromFile } from '../credentials.ts'
import { UsageError } from '../failure.ts'
import type { Json, Output } from '../output.ts'
import { askSecret } from '../shell/ask-secret.ts'
import { duration } from './arguments.ts'
import { QUOTA_LIMITS } from './quota-limits.ts'

interface PasswordOptions {
  readonly newPasswordFile?: string
  readonly withoutPassword?: true
}

const PASSWORD_FILE = [
  '--new-password-file <path>',
  'default: a prompt, or standard input',
] as const
const STDIN_BYTES_MAX = 8192

export function accessOf({ client, call }: CommandContext): Access {
  return client.access(call)
}

export function report(out: Output, json: Json, text: string): Promise<void> {
  return out.json ? out.document(json) : out.line(text)
}

/** One user, or all that the caller may see. */
export async function usersNamed(
  context: CommandContext,
  name: string | undefined,
): Promise<readonly UserInfo[]> {
  const users = await accessOf(context).listUsers()
  if (name === undefined) return users
  const found = users.filter((user) => user.name === name)
  if (found.length > 0) return found
  throw new EastGuardError('UNKNOWN_USER', `there is no user '${name}' that you may see`)
}

async function newPassword({ stdin }: CommandContext, options: PasswordOptions): Promise<string> {
  if (options.newPasswordFile !== undefined)
    return secretFromFile('--new-password-file', options.newPasswordFile)
  if (process.stdin.isTTY) {
    const password = await askSecret('New password: ')
    if (password === (await askSecret('Repeat it: '))) return password
    throw new UsageError('the two passwords differ')
  }
  if (stdin === undefined) throw new UsageError('in a script, use --new-password-file')
  let bytes = Buffer.alloc(0)
  for await (const chunk of stdin) {
    bytes = Buffer.concat([bytes, chunk as Buffer])
    if (bytes.length > STDIN_BYTES_MAX) break
  }
  return new TextDecoder().decode(bytes).replace(/[\r\n]+$/, '')
}

export function addUserCommands(program: Command, context: () => CommandContext): void {
  program
    .command('create-user')
    .description('add a user, without any grants')
    .argument('<user>', 'oidc:NAME for a user of the OIDC issuer, which has no password')
    .option(...PASSWORD_FILE)
    .option('--without-password', 'for a user that logs in by certificate or token')
    .action(async (user: string, options: PasswordOptions) => {
      if (options.withoutPassword && options.newPasswordFile !== undefined) {
        throw new UsageError('give --without-password or --new-password-file, not both')
      }
      const hasNone =
        options.withoutPassword ?? (needsJwt(user) && options.newPasswordFile === undefined)
      const password = hasNone ? undefined : await newPassword(context(), options)
      await accessOf(context()).createUser(user, password)
      await report(context().out, { user }, `created user ${user}`)
    })
  program
    .command('set-password')
    .description("change a user's password")
    .argument('<user>')
    .option(...PASSWORD_FILE)
    .action(async (user: string, options: PasswordOptions) => {
      await accessOf(context()).setPassword(user, await newPassword(context(), options))
      await report(context().out, { user }, `changed the password of ${user}`)
    })
  program
    .command('delete-user')
    .description('remove a user or role with its grants and tokens')
    .argument('<user>')
    .action(async (user: string) => {
      const access = accessOf(context())
      const mayHaveRoles =
        isOidcUser(user) && (await access.listUsers()).some(({ name }) => isRole(name))
      const hint = 'a role in its token still lets it log in; lock-user prevents that'
      if (!(await access.deleteUser(user)))
        throw new EastGuardError(
          'UNKNOWN_USER',
          `there is no user '${user}'`,
          mayHaveRoles ? { hint } : {},
        )
      await report(context().out, { user }, `deleted user ${user}`)
      if (mayHaveRoles) context().out.warn(hint)
    })
  program
    .command('list-users')
    .description('list users and their quotas')
    .action(() => listUsers(context()))
  program
    .command('whoami')
    .description('show the logged-in user')
    .action(async () => {
      const { auth, user, method } = await accessOf(context()).whoami()
      const text = user === '' ? `anonymous (auth is ${auth})` : `${user} (${method})`
      await report(context().out, { user: user || null, method, auth }, text)
    })
  addLockCommands(program, context)
  addQuotaCommand(program, context)
  addTokenCommands(program, context)
}

function addLockCommands(program: Command, context: () => CommandContext): void {
  program
    .command('lock-user')
    .description("close a user's connections and refuse its logins")
    .argument(
      '<user>',
      'as whoami or the audit log shows it; an OIDC user need not have been created',
    )
    .action(async (user: string) => {
      const changed = await accessOf(context()).lockUser(user)
      await report(context().out, { user, changed }, `locked user ${user}`)
    })
  program
    .command('unlock-user')
    .description('let a locked user log in again')
    .argument('<user>')
    .action(async (user: string) => {
      const changed = await accessOf(context()).unlockUser(user)
      await report(
        context().out,
        { user, changed },
        changed ? `unlocked user ${user}` : `there is no locked user ${user}`,
      )
    })
}

async function listUsers(context: CommandContext): Promise<void> {
  const users = (await accessOf(context).listUsers()).map(
    ({ name, mechanisms, grants, tokens, quota, isLocked = false }) => ({
      user: name,
      has_password: mechanisms.length > 0,
      grants: grants.length,
      tokens: tokens.length,
      produce_bytes_per_second: quota.produceBytesPerSecond,
      consume_bytes_per_second: quota.consumeBytesPerSecond,
      connections: quota.connections,
      locked: isLocked,
    }),
  )
  if (context.out.json) return await context.out.document({ users })
  await context.out.table(
    ['user', 'password', 'grants', 'tokens', 'produce', 'consume', 'connections'],
    users.map((each) => [
      each.locked ? `${each.user} (locked)` : each.user,
      each.has_password ? 'yes' : 'no',
      each.grants,
      each.tokens,
      QUOTA_LIMITS.produce.show(each.produce_bytes_per_second),
      QUOTA_LIMITS.consume.show(each.consume_bytes_per_second),
      QUOTA_LIMITS.connections.show(each.connections),
    ]),
  )
}

function addQuotaCommand(program: Command, context: () => CommandContext): void {
  const { produce: rate, connections: count } = QUOTA_LIMITS
  program
    .command('set-quota')
    .description(
      "limit a user's traffic on each broker; 0 returns to the default, and exempt lifts that too",
    )
    .argument('<user>')
    .option('--produce <size>', 'bytes per second, such as 10MiB', rate.read)
    .option('--consume <size>', 'bytes per second', rate.read)
    .option('--connections <count>', 'open connections', count.read)
    .action(
      async (user: string, { produce, consume, connections }: Partial<Record<string, number>>) => {
        if ((produce ?? consume ?? connections) === undefined)
          throw new UsageError('give --produce, --consume or --connections')
        await accessOf(context()).setQuota(user, {
          ...(produce !== undefined && { produceBytesPerSecond: produce }),
          ...(consume !== undefined && { consumeBytesPerSecond: consume }),
          ...(connections !== undefined && { connections }),
        })
        await report(context().out, { user }, `changed the quota of ${user}`)
      },
    )
}

function addTokenCommands(program: Command, context: () => CommandContext): void {
  program
    .command('create-token')
    .description("print a new token with a user's grants")
    .argument('[user]', 'default: you')
    .option('--ttl <duration>', 'time until it expires, at most 366d (default: 30d)', duration)
    .option('--label <text>', 'what the token is for')
    .action(
      async (given: string | undefined, { ttl, label = '' }: { ttl?: number; label?: string }) => {
        const { out } = context()
        const access = accessOf(context())
        const user = given ?? (await access.whoami()).user
        if (user === '')
          throw new EastGuardError('AUTHENTICATION_REQUIRED', 'log in to create a token')
        const { id, token, expiresAtMs } = await access.createToken(user, {
          label,
          ...(ttl !== undefined && { ttlMs: ttl }),
        })
        out.note(
          `token ${id} of ${user} expires at ${new Date(expiresAtMs).toISOString()}; it is shown only once`,
        )
        await report(out, { user, id, token, expires_at_ms: expiresAtMs }, token)
      },
    )
  program
    .command('list-tokens')
    .description('list tokens, without their secrets')
    .argument('[user]')
    .action(async (name: string | undefined) => {
      const { out } = context()
      const tokens = (await usersNamed(context(), name)).flatMap((user) =>
        user.tokens.map(({ id, label, expiresAtMs }) => ({
          id,
          user: user.name,
          label,
          expires_at_ms: expiresAtMs,
        })),
      )
      if (out.json) return await out.document({ tokens })
      await out.table(
        ['id', 'user', 'label', 'expires'],
        tokens.map(({ id, user, label, expires_at_ms: at }) => [
          id,
          user,
          label,
          new Date(at).toISOString(),
        ]),
      )
    })
  program
    .command('revoke-token')
    .description('revoke a token and close its connections')
    .argument('<id>', 'from list-tokens')
    .action(async (given: string) => {
      const id = /^egt_([0-9a-f]+)/.exec(given)?.[1] ?? given
      const access = accessOf(context())
      const owner = (await access.listUsers()).find(({ tokens }) =>
        tokens.some((token) => token.id === id),
      )
      if (owner === undefined)
        throw new EastGuardError('INVALID_ARGUMENT', 'there is no such token', {
          hint: 'list-tokens shows the ids',
        })
      await access.revokeToken(owner.name, id)
      await report(context().out, { user: owner.name, id }, `revoked token ${id} of ${owner.name}`)
    })
}
