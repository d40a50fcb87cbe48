// The passwords that a cluster file refers to. Messages quote neither a password nor the path or
// name that stands for it, which may be the password by mistake.

import { resolve } from 'node:path'
import { passwordFault } from '../../model/access/validate.ts'
import { secretFromFile } from '../credentials.ts'
import { UsageError } from '../failure.ts'
import type { Faults } from './faults.ts'
import type { Value } from './yaml-tree.ts'

export interface SecretSources {
  readonly env: Readonly<Record<string, string | undefined>>
  /** Relative paths start here. */
  readonly directory: string
}

/** Returns undefined after it has added a fault. A function, so that no plan holds the password. */
export type Secret = () => string | undefined

export function secretOf(
  { line, entries }: Value,
  what: string,
  { env, directory }: SecretSources,
  faults: Faults,
): Secret | undefined {
  const [variable, path] = [entries?.get('env')?.text, entries?.get('file')?.text]
  if (entries?.size !== 1 || (variable ?? path) === undefined)
    return faults.add(
      line,
      `${what} must be { env: VARIABLE } or { file: PATH }, and never the password itself`,
    )
  const read = (): string => {
    const password =
      variable === undefined
        ? secretFromFile(what, resolve(directory, path ?? ''))
        : fromVariable(variable)
    const fault = passwordFault(password)
    if (fault !== undefined) throw new UsageError(`${what}: ${fault}`)
    return password
  }
  const fromVariable = (name: string): string => {
    const text = Object.hasOwn(env, name) ? env[name] : undefined
    if (text) return text.replace(/[\r\n]+$/, '')
    const shown = /^[A-Z][A-Z\d]*(_[A-Z\d]*)+$/.test(name) ? ` ${name}` : ''
    throw new UsageError(`${what}: the environment variable${shown} is not set`)
  }
  return () => faults.attempt(line, read)
}
