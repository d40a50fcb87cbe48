// Finds and classifies test files. A name is a path below test/, such as `unit/base/bytes.test.ts`.
// Names come from the sources, so stale files in build/ never run.

import { readdirSync, readFileSync } from 'node:fs'
import { dirname, sep } from 'node:path'
import { LONG_FILES } from './long-tests.ts'

const SLOW_FOLDER = /^(compat|sim|system)\//
const LEVEL = /^(unit|integration|system)\//
/** Hooks at the top level apply to every test of a process, as do changes to it or its modules. */
const NEEDS_OWN_PROCESS =
  /^(before|after)(Each)?\(|process\.(env\S* = |on\(|once\(|chdir|seteuid)|setFlagsFromString|memoryUsage|Instrumentation/m

/** Starts the title of the test with which run-files.ts ends each file. */
export const END_OF_FILE = 'end of'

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

/** `short` and `long` divide the tests between them. */
export type Part = 'all' | 'short' | 'long'

export function hasTestsIn(part: Part, name: string): boolean {
  if (part === 'all') return true
  if (LONG_FILES.includes(name)) return part === 'long'
  return part === 'short' || source(name).includes(' [long]')
}

/** The flags with which Node runs only that part of a file's tests. */
export function flagsFor(part: Part, name: string): string[] {
  if (part === 'all' || LONG_FILES.includes(name)) return []
  const long = String.raw`.* \[long\]$`
  // Later versions match the name pattern against more than a test's own title.
  if (part === 'short' && !process.version.startsWith('v20.'))
    return [`--test-skip-pattern=${long}`]
  // A test also runs if its suite or the root matches.
  const pattern = part === 'long' ? `^(${long}|${END_OF_FILE} \\S+$)` : `^(?!<root>$|${long})`
  return [`--test-name-pattern=${pattern}`]
}

/** Whether `make test` runs only a sample of the file's seeds. */
export function isRandomized(name: string): boolean {
  return /\/(seed-count|fast-check)\.ts'/.test(source(name))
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

/**
 * Groups the files into those that may share a process: those of one folder, such as `unit/core`,
 * that run with the same flags.
 */
export function batchesOf(names: readonly string[], part: Part = 'all'): string[][] {
  const batches = new Map<string, string[]>()
  for (const name of names) {
    const folder = dirname(name).split('/').slice(0, 2).join('/')
    const isApart = /^(compat|system)\//.test(name) || NEEDS_OWN_PROCESS.test(source(name))
    const key = isApart ? name : [folder, ...flagsFor(part, name)].join(' ')
    batches.set(key, [...(batches.get(key) ?? []), name])
  }
  return [...batches.values()].sort((a, b) => b.length - a.length)
}

function source(name: string): string {
  return readFileSync(`test/${name}`, 'utf8')
}
