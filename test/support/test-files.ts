// Finds and classifies test files. A name is a path below test/, such as `unit/base/bytes.test.ts`.
// Names come from the sources, so stale files in build/ never run.

import { readdirSync, readFileSync } from 'node:fs'
import { sep } from 'node:path'

const SLOW_FOLDER = /^(compat|sim|system)\//
const LEVEL = /^(unit|integration|system)\//

export function filesEndingIn(suffix: string): string[] {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .map((name) => name.replaceAll(sep, '/'))
    .filter((name) => name.endsWith(suffix))
    .sort()
}

export function compiled(name: string): string {
  return `build/test/${name.replace(/\.ts$/, '.js')}`
}

/** Quick tests are those of `make check`: unit, integration and tidy tests. */
export function isQuick(name: string): boolean {
  return !SLOW_FOLDER.test(name)
}

export function usesSeedCount(name: string): boolean {
  return source(name).includes("/seed-count.ts'")
}

/**
 * Accepts a source or build path too. A prefix without a level, such as `broker/range`, matches at
 * every level. A `.soak.ts` file matches only if the prefix names it.
 */
export function filesMatching(path: string): string[] {
  const prefix = path.replace(/^(\.\/)?(build\/)?(test(\/|$))?/, '').replace(/\.js$/, '.ts')
  const files = filesEndingIn(prefix.includes('.soak') ? '.soak.ts' : '.test.ts')
  return files.filter(
    (name) => name.startsWith(prefix) || name.replace(LEVEL, '').startsWith(prefix),
  )
}

function source(name: string): string {
  return readFileSync(`test/${name}`, 'utf8')
}
