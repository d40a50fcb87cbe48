// Locates the Prometheus programs and the shipped configuration.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

export function projectFile(path: string): string {
  return fileURLToPath(new URL(`../../../../${path}`, import.meta.url))
}

/** The reason to skip a test, if any. */
export function missing(program: 'prometheus' | 'promtool'): string | false {
  return spawnSync(program, ['--version']).status !== 0 && `${program} is not on the PATH`
}
