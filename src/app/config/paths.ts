// Expands paths as a shell would have. A configuration file, systemd and `--flag=~/x` do not.

import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Environment } from './environment.ts'

export interface PathInputs {
  readonly env?: Environment
  /** Whether a file or directory exists. Without it, paths are taken literally. */
  readonly exists?: (path: string) => boolean
}

export type ExpandedPath =
  | { readonly path: string; readonly warning?: string }
  | { readonly path?: undefined; readonly expected: string }

const VARIABLE = /\$\{(\w+)\}|\$([A-Za-z_]\w*)/g

/** A path that exists as it is written is kept, because a broker may have stored data there. */
export function expandPath(written: string, { env = {}, exists }: PathInputs): ExpandedPath {
  if (exists === undefined) return { path: written }
  const expanded = expand(written, env)
  if (expanded.path === written || !exists(written)) return expanded
  const instead = expanded.path === undefined ? '' : ` instead of ${JSON.stringify(expanded.path)}`
  return {
    path: written,
    warning: `using ${JSON.stringify(written)}${instead}, because it exists under that literal name. To change that, stop the broker and move it`,
  }
}

function expand(written: string, env: Environment): ExpandedPath {
  // Docker's --env-file keeps quotes and carriage returns.
  const path = written.trim().replace(/^(["'])(.*)\1$/, '$2')
  if (path === '') return { expected: 'a path' }
  if (/^~[^/]/.test(path)) return { expected: "a full path, because only '~/' is expanded" }
  if (/\$[{(]|%\w+%/.test(path.replace(VARIABLE, '')))
    return { expected: 'a path in which variables are written as ${NAME}' }
  const valueOf = (name: string): string => (env[name] ?? (name === 'HOME' ? homedir() : '')).trim()
  const home = path.replace(/^~/, () => '${HOME}')
  const unset = Array.from(home.matchAll(VARIABLE), (match) => match[1] ?? match[2] ?? '').find(
    (name) => valueOf(name) === '',
  )
  if (unset !== undefined) return { expected: `a path, but the variable ${unset} is not set` }
  return { path: home.replace(VARIABLE, (_, a?: string, b?: string) => valueOf(a ?? b ?? '')) }
}

/** Whether the key names a file with a secret, which people may give in place of the name. */
export function isSecretFile(key: string): boolean {
  return /(key|password|token)_file$/.test(key)
}

/** Shows the path only as far as it exists, because the rest may be the secret itself. */
export function shownPath(key: string, path: string): string {
  if (!isSecretFile(key) || path === '' || existsSync(path)) return path
  const directory = dirname(path)
  return `${directory !== '.' && existsSync(directory) ? join(directory, '/') : ''}********`
}

export function secretFileName(key: string, path: string): string {
  return `the file ${shownPath(key, path)} (${key})`
}

/** Some programs take a private key itself where this one takes its path. */
export function isFileContent(key: string, raw: unknown): boolean {
  return key.endsWith('_file') && typeof raw === 'string' && /-----BEGIN |\n./.test(raw)
}
