// Connection profiles: named sets of the connection variables, read from a YAML file.

import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import type { Command } from 'commander'
import type { Environment } from '../app/config/environment.ts'
import { readTextFile } from '../app/config/text-file.ts'
import { UsageError } from './failure.ts'
import { addSessionFlags, type TakenFlags, takeSessionFlags } from './session-flags.ts'

const FLAGS = [
  ['--profile', ' <name>', 'connect with a profile from ~/.config/eastguard/profiles.yaml'],
] as const

const KEYS = [
  'seeds',
  'user',
  'password_file',
  'token_file',
  'tls',
  'tls_ca_file',
  'tls_cert_file',
  'tls_key_file',
  'tls_server_name',
  'tls_insecure',
]

function variableOf(key: string): string {
  return `EASTGUARD_${key.startsWith('tls') ? 'CLIENT_' : ''}${key.toUpperCase()}`
}

export function addProfileFlag(program: Command): void {
  addSessionFlags(program, FLAGS, () => 'EASTGUARD_PROFILE')
}

export function takeProfileFlag(words: readonly string[]): TakenFlags<'--profile'> {
  return takeSessionFlags(words, FLAGS)
}

/**
 * Replaces all connection variables with those of the chosen profile, if any, so that the
 * credentials of one cluster are not sent to another.
 */
export async function withProfile(
  flag: string | undefined,
  env: Environment,
): Promise<Environment> {
  const name = flag ?? (env['EASTGUARD_PROFILE'] || undefined)
  if (name === undefined) return env
  const configHome = env['XDG_CONFIG_HOME'] || join(homedir(), '.config')
  const path = env['EASTGUARD_PROFILES_FILE'] || join(configHome, 'eastguard', 'profiles.yaml')
  // Loaded here, so that a command without a profile starts without the YAML parser.
  const { readConfigFile, shownKey } = await import('../app/config/file.ts')
  const faults: string[] = []
  const file = readConfigFile({ configPath: path, readFile: readTextFile }, faults, [])
  const [fault] = faults
  if (fault !== undefined) throw new UsageError(fault.replace('(--config)', '(--profile)'))
  const result: Record<string, string | undefined> = { ...env }
  for (const key of [...KEYS, 'password', 'token']) result[variableOf(key)] = undefined
  const where = `profile '${name}' in ${path}`
  for (const [typed, value] of Object.entries(profileIn(file?.values ?? {}, path, name))) {
    const key = typed.replaceAll('-', '_')
    if (!KEYS.includes(key)) {
      throw new UsageError(`${where}: unknown key '${shownKey(typed)}'; use ${KEYS.join(', ')}`)
    }
    const items: unknown[] = key === 'seeds' ? [value].flat() : [value]
    const text = items.map((item) => textOf(item, `${where}: ${key}`)).join(',')
    result[variableOf(key)] = key.endsWith('_file')
      ? resolve(dirname(path), text.replace(/^~(?=\/)/, homedir))
      : text
  }
  if (!result['EASTGUARD_SEEDS']) throw new UsageError(`${where} has no seeds`)
  return result
}

function profileIn(
  profiles: Readonly<Record<string, unknown>>,
  path: string,
  name: string,
): object {
  if (!Object.hasOwn(profiles, name)) {
    const names = Object.keys(profiles).join(', ') || 'none'
    throw new UsageError(`there is no profile '${name}' in ${path}; it has: ${names}`)
  }
  const profile = profiles[name]
  if (typeof profile === 'object' && profile !== null && !Array.isArray(profile)) return profile
  throw new UsageError(
    `profile '${name}' in ${path} must hold 'key: value' lines, indented with ordinary spaces`,
  )
}

function textOf(value: unknown, what: string): string {
  if (typeof value === 'boolean') return `${value}`
  if (value === null || value === '') throw new UsageError(`${what} is empty`)
  if (typeof value !== 'string') throw new UsageError(`${what} must be text: put it in quotes`)
  if (value.includes('\uFFFD')) throw new UsageError(`${what} is not UTF-8: save the file as UTF-8`)
  if (/^[“”„‘’]/.test(value)) throw new UsageError(`${what} has curly quotes: use straight ones`)
  return value.trim()
}
