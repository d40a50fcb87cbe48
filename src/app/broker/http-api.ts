// Maps the configuration to the settings of the HTTP API and finds the console's files.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ServerSettings } from '../../server/types.ts'
import type { ResolvedConfig } from '../config/key.ts'
import { packageRoot } from '../version.ts'

export function httpApiSettings(config: ResolvedConfig): ServerSettings['httpApi'] {
  if (config.httpApi !== 'true') return undefined
  const directory = join(packageRoot(), 'build', 'console')
  return {
    allowedHosts: [config.host, config.advertiseHost, ...config.httpAllowedHosts],
    readConsoleFile: (name) => readFile(join(directory, name)),
  }
}
