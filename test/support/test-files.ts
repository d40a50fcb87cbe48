// Finds and classifies test files. A name is a path below test/, such as `base/bytes.test.ts`.
// Names come from the sources, so stale files in build/ never run.

import { readdirSync, readFileSync } from 'node:fs'
import { sep } from 'node:path'

const SLOW_FOLDER = /^(cluster|compat|console|docs|faults|package|sim|torture)\//
const STARTS_PROCESSES = /from '.*(child_process|broker-process|faulty-broker|local-cluster)/

export function filesEndingIn(suffix: string): string[] {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .map((name) => name.replaceAll(sep, '/'))
    .filter((name) => name.endsWith(suffix))
    .sort()
}

export function compiled(name: string): string {
  return `build/test/${name.replace(/\.ts$/, '.js')}`
}

/** Quick tests are those of `make check`: no real processes and no simulation scenarios. */
export function isQuick(name: string): boolean {
  return !SLOW_FOLDER.test(name) && !STARTS_PROCESSES.test(source(name))
}

export function usesSeedCount(name: string): boolean {
  return source(name).includes("/seed-count.ts'")
}

/** Accepts a source or build path too. A `.soak.ts` file matches only if the prefix names it. */
export function filesMatching(path: string): string[] {
  const prefix = path.replace(/^(\.\/)?(build\/)?(test(\/|$))?/, '').replace(/\.js$/, '.ts')
  const files = filesEndingIn(prefix.includes('.soak') ? '.soak.ts' : '.test.ts')
  return files.filter((name) => name.startsWith(prefix))
}

function source(name: string): string {
  return readFileSync(`test/${name}`, 'utf8')
}
