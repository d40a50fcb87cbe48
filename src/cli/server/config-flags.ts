// Defines a flag for every configuration key and loads the configuration from parsed flags.

import { existsSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { CONFIG_KEYS, camelKey, flagOf, keySpec } from '../../app/config/key.ts'
import { type LoadedConfig, loadConfig } from '../../app/config/load.ts'
import { readTextFile } from '../../app/config/text-file.ts'

export function addConfigFlags(command: Command): Command {
  command.option(
    '-c, --config <path>',
    'configuration file (eastguard.yaml in the working directory)',
  )
  for (const key of CONFIG_KEYS) {
    const spec = keySpec(key)
    const normal = spec.derived ?? (spec.default === '' ? 'empty' : spec.default)
    command.addOption(new Option(`${flagOf(key)} <${spec.kind}>`, `${spec.what} [${normal}]`))
  }
  return command
}

/** Throws INVALID_CONFIG. */
export function configFromFlags(
  options: Readonly<Record<string, unknown>>,
  env: Readonly<Record<string, string | undefined>>,
): LoadedConfig {
  const flags: Record<string, string> = {}
  for (const key of CONFIG_KEYS) {
    const value = options[camelKey(key)]
    if (typeof value === 'string') flags[key] = value
  }
  const path = options['config']
  return loadConfig({
    flags,
    env,
    readFile: readTextFile,
    exists: existsSync,
    ...(typeof path === 'string' ? { configPath: path } : {}),
  })
}
