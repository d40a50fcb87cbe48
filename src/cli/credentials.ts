// The credentials of an eg-cli session. Secrets come from the environment, a file or a prompt, and
// never from the command line, which other users and the shell history can see.

import { type Command, Option } from 'commander'
import { readSecretFile } from '../app/config/text-file.ts'
import type { Credentials } from '../client/admin/access-api.ts'
import { isOidcUser, looksLikeJwt } from '../model/access/oidc.ts'
import { UsageError } from './failure.ts'
import { isRegularFile, unreadableFile } from './secret-file.ts'
import { addSessionFlags, type TakenFlags, takeSessionFlags } from './session-flags.ts'
import { askSecret } from './shell/ask-secret.ts'

const FLAGS = [
  ['--user', ' <name>', 'log in as this user, with EASTGUARD_PASSWORD or a prompt'],
  ['--password-file', ' <path>', 'read the password from a file'],
  ['--token-file', ' <path>', 'log in with the token or JWT in a file, or set EASTGUARD_TOKEN'],
] as const
type Flag = (typeof FLAGS)[number][0]

export function addCredentialFlags(program: Command): void {
  addSessionFlags(
    program,
    FLAGS,
    (flag) => `EASTGUARD_${flag.slice(2).replace('-', '_').toUpperCase()}`,
  )
  // Without these, the error for an unknown option would print the secret.
  for (const name of ['password', 'new-password', 'token']) {
    program.addOption(new Option(`--${name} [secret]`).hideHelp()).on(`option:${name}`, () => {
      throw new UsageError(
        'secrets are not accepted on the command line: use --password-file, --token-file or --new-password-file',
      )
    })
  }
}

export function takeCredentialFlags(words: readonly string[]): TakenFlags<Flag> {
  return takeSessionFlags(words, FLAGS)
}

/** Flags win over the environment. */
export async function readCredentials(
  flags: TakenFlags<Flag>['flags'],
  env: Readonly<Record<string, string | undefined>>,
  mayPrompt: boolean,
): Promise<Credentials | undefined> {
  const secret = (flag: Flag, variable: string): string | undefined => {
    const file = flags[flag] ?? (env[`${variable}_FILE`] || undefined)
    if (file === undefined) return env[variable] || undefined
    return secretFromFile(flag in flags ? flag : `${variable}_FILE`, file)
  }
  const tokenFile = flags['--token-file']
  const user = flags['--user'] ?? (tokenFile === undefined ? env['EASTGUARD_USER'] : undefined)
  const token =
    flags['--user'] && !tokenFile ? undefined : secret('--token-file', 'EASTGUARD_TOKEN')
  if (token !== undefined) {
    if (user) throw new UsageError('both a user and a token are set: use only one of them')
    const path = tokenFile ?? (env['EASTGUARD_TOKEN_FILE'] || undefined)
    // A JWT is short-lived, and whatever wrote the file replaces it.
    if (path === undefined || !looksLikeJwt(token.trim()) || !isRegularFile(path)) return { token }
    const source = tokenFile === undefined ? 'EASTGUARD_TOKEN_FILE' : '--token-file'
    return { token: () => secretFromFile(source, path) }
  }
  if (user !== undefined && isOidcUser(user))
    throw new UsageError('an OIDC user logs in with a JWT: use --token-file instead of --user')
  if (user?.includes(':') || (user?.startsWith('egt_') && /_[0-9a-f]{64}$/.test(user))) {
    throw new UsageError(
      'the user is only a name: use --password-file or --token-file for a secret',
    )
  }
  const password = secret('--password-file', 'EASTGUARD_PASSWORD')
  if (!user) {
    if (password === undefined) return undefined
    throw new UsageError('a password is set, but no user: add --user or EASTGUARD_USER')
  }
  if (password !== undefined) return { user, password }
  if (mayPrompt) return { user, password: await askSecret(`Password for ${user}: `) }
  throw new UsageError('a user is set, but no password: add --password-file or EASTGUARD_PASSWORD')
}

/** `source` is the flag or variable that named the file. */
export function secretFromFile(source: string, path: string): string {
  try {
    return readSecretFile(path)
  } catch (error) {
    throw unreadableFile(source, path, error)
  }
}

/** Whether a REPL line may hold a secret that was typed by mistake. */
export function mayHoldSecret(line: string): boolean {
  return /egt_[0-9a-f]|:\/\/[^\s:]*:\S*@|\beyJ[\w-]*\.|--(new-)?(password|token)[ =]|(create-user|set-password)\s+\S+\s+\S/.test(
    line,
  )
}
