// Loads cluster keys from the configuration or a key file. Messages never contain key material.

import { statSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { Log } from '../../ports/log.ts'
import type { ResolvedConfig } from './key.ts'
import { type KeyLine, mistakeIn, splitKeyFile } from './key-lines.ts'
import { secretFileName } from './paths.ts'
import { decodeText } from './text-file.ts'

const CHARACTERS_MIN = 16
/** Key rotation needs only two. */
const KEYS_MAX = 4

const TOO_SHORT = `has a key of less than ${CHARACTERS_MIN} characters: 'openssl rand -base64 32' generates a suitable key`
/** Release 0.5.0 encrypts with the first line, whatever it is, so skipping it would cut this broker off. */
const LEADING_COMMENT =
  'is a comment before the first key. If running brokers read this file, they may be encrypting with that line: rotate first, as docs/operate/security.md#rotate-the-key describes, until a real key is the first line. Otherwise delete the line, or move it below the key'

/** Appends to `faults` and `warnings`. */
export function readClusterKeys(
  config: ResolvedConfig,
  readFile: ((path: string) => string | undefined) | undefined,
  faults: string[],
  warnings: string[],
): readonly Uint8Array[] {
  const key = config.clusterKey
  const path = config.clusterKeyFile
  if (path === '') {
    if (key === '') return []
    if (key.length < CHARACTERS_MIN) faults.push(`cluster_key ${TOO_SHORT}`)
    return [utf8(key)]
  }
  if (key !== '') {
    faults.push('cluster_key and cluster_key_file are both set: set only one')
    return []
  }
  const source = secretFileName('cluster_key_file', path)
  if (readFile === undefined) {
    faults.push(`${source} is not read by an embedded broker: set cluster_key instead`)
    return []
  }
  let text: string | undefined
  try {
    text = readFile(path)
  } catch (error) {
    faults.push(
      `${source} cannot be read: ${(error as Error).message.replaceAll(`'${path}'`, '...')}`,
    )
    return []
  }
  if (text === undefined) {
    faults.push(`${source} does not exist`)
    return []
  }
  const file = splitKeyFile(text)
  const lines = file.keys
  faults.push(...faultsIn(source, file))
  warnings.push(...warningsAbout(source, lines))
  return lines.map((line) => utf8(line.key))
}

/**
 * Undefined unless the keys come from a regular file, because a pipe can be read only once.
 * The reader warns of a line when it first appears.
 */
export function clusterKeyReader(
  { clusterKeyFile: path }: ResolvedConfig,
  initial: readonly Uint8Array[],
  log: Pick<Log, 'warn'>,
): (() => Promise<readonly Uint8Array[]>) | undefined {
  if (path === '' || statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return undefined
  const source = secretFileName('cluster_key_file', path)
  let previous = initial.map((key) => fromUtf8(key))
  return async () => {
    const file = splitKeyFile(decodeText(await fs.readFile(path)))
    const lines = file.keys
    const faults = faultsIn(source, file)
    if (faults.length > 0) throw new Error(faults.join('; '))
    const added = lines.filter(({ key }) => !previous.includes(key))
    for (const warning of warningsAbout(source, added)) log.warn(warning)
    previous = lines.map(({ key }) => key)
    return previous.map(utf8)
  }
}

function faultsIn(source: string, file: ReturnType<typeof splitKeyFile>): string[] {
  const { keys: lines, leadingComment } = file
  if (leadingComment !== undefined) return [`${placeOf(source, leadingComment)} ${LEADING_COMMENT}`]
  if (lines.length === 0 || lines.length > KEYS_MAX)
    return [`${source} has ${lines.length} lines with keys: 1 to ${KEYS_MAX} are needed`]
  return lines
    .filter(({ key }) => key.length < CHARACTERS_MIN)
    .map((line) => {
      const mistake = mistakeIn(line)
      const fault = mistake === undefined ? TOO_SHORT : `${mistake}: correct or delete the line`
      return `${placeOf(source, line)} ${fault}`
    })
}

function warningsAbout(source: string, lines: readonly KeyLine[]): string[] {
  return lines.flatMap((line) => {
    const mistake = mistakeIn(line)
    if (mistake === undefined) return []
    return `${placeOf(source, line)} ${mistake}: correct or delete the line, or if brokers encrypt with it, follow docs/operate/security.md#rotate-the-key`
  })
}

function placeOf(source: string, { number }: KeyLine): string {
  return `line ${number} of ${source}`
}
