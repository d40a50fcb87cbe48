// The TLS flags of eg-cli. They apply to the whole session, so they are taken out of the command
// line before it is parsed.

import type { Command } from 'commander'
import { checkClientCredentials } from '../app/client-tls.ts'
import { readTextFile } from '../app/config/text-file.ts'
import type { TlsOptions } from '../client/tls-options.ts'
import { UsageError } from './failure.ts'
import { unreadableFile } from './secret-file.ts'
import { addSessionFlags, type TakenFlags, takeSessionFlags } from './session-flags.ts'

const FLAGS = [
  ['--tls', '', 'connect with TLS; implied by the other --tls flags'],
  ['--tls-ca-file', ' <path>', 'certificate authorities to trust, in PEM'],
  ['--tls-cert-file', ' <path>', 'client certificate, in PEM'],
  ['--tls-key-file', ' <path>', 'private key of the client certificate'],
  ['--tls-server-name', ' <name>', "name to expect in the brokers' certificates"],
  ['--tls-insecure', '', "do not verify the brokers' certificates"],
] as const

type Flag = (typeof FLAGS)[number][0]
type TlsFlags = Partial<Record<Flag, string>>

/** Not EASTGUARD_TLS_*: a broker in the same environment reads its own files from those. */
function variableOf(flag: Flag): string {
  return `EASTGUARD_CLIENT_${flag.slice(2).replaceAll('-', '_').toUpperCase()}`
}

export function addTlsFlags(program: Command): void {
  addSessionFlags(program, FLAGS, variableOf)
}

export function takeTlsFlags(words: readonly string[]): TakenFlags<Flag> {
  return takeSessionFlags(words, FLAGS)
}

/** Reads the files. Returns false if TLS is off. */
export function tlsFromFlags(
  flags: TlsFlags,
  env: Readonly<Record<string, string | undefined>>,
): TlsOptions | false {
  const get = (flag: Flag): string | undefined => {
    const variable = env[variableOf(flag)]
    return flags[flag] ?? (variable === '' ? undefined : variable)
  }
  const nameOf = (flag: Flag): string =>
    flag in flags || get(flag) === undefined ? flag : variableOf(flag)
  const isOn = (flag: Flag): boolean => parseSwitch(nameOf(flag), get(flag) ?? 'false')
  const read = (flag: Flag): string | undefined => readPem(nameOf(flag), get(flag))
  if (!FLAGS.some(([flag, value]) => (value === '' ? isOn(flag) : get(flag) !== undefined))) {
    return false
  }
  const pem = {
    ca: read('--tls-ca-file'),
    cert: read('--tls-cert-file'),
    key: read('--tls-key-file'),
  }
  checkClientCredentials(pem, {
    ca: nameOf('--tls-ca-file'),
    cert: nameOf('--tls-cert-file'),
    key: nameOf('--tls-key-file'),
  })
  return {
    ...pem,
    servername: get('--tls-server-name'),
    rejectUnauthorized: !isOn('--tls-insecure'),
  }
}

function parseSwitch(name: string, value: string): boolean {
  if (/^(true|yes|on|1)$/i.test(value)) return true
  if (/^(false|no|off|0)$/i.test(value)) return false
  throw new UsageError(`${name} must be true or false`)
}

function readPem(name: string, path: string | undefined): string | undefined {
  if (path === undefined) return undefined
  if (path.includes('-----BEGIN')) throw new UsageError(`${name} takes a file name, not PEM text`)
  let text: string | undefined
  try {
    text = readTextFile(path)
  } catch (error) {
    throw unreadableFile(name, path, error)
  }
  if (text === undefined) throw unreadableFile(name, path)
  return text
}
