// The files on which a job's result depends. The result is kept until one of them changes.
//
// Every tracked file is an input, except other jobs' test files and the areas below. A job depends
// on an area if one of the test sources that it imports refers to it.

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { getOrAdd } from '../../../src/base/collections/maps.ts'

const AREAS = [
  { files: /^docs\/|\.md$/, reference: /['"`]docs['"/]|['"`][\w/${}.-]+\.md['"`]/ },
  { files: /^src\/console\//, reference: /\/console\b|chromium/ },
  { files: /^deploy\//, reference: /['"`/]deploy['"/]/ },
  { files: /^examples\//, reference: /['"`/]examples['"/]/ },
  { files: /^bench\//, reference: /['"`/]bench['"/]/ },
  { files: /^test\/mutations\//, reference: /\/mutations\// },
] as const
/** These matter only to a job that runs or imports them. */
const ON_DEMAND = /\.(test|soak)\.ts$|^test\/soak\/|^test\/durations\.json$/
const IMPORT = /(?<=(?:from |import |import\()')\.[^']+\.ts(?=')/g
const COMMENT = /^\s*(\/\/|\/?\*).*/gm

/** Files below test/ that a job runs, or `all` for a job that reads the whole repository. */
export type Entries = readonly string[] | 'all'

interface Source {
  /** Other files below test/. */
  readonly imports: readonly string[]
  readonly areas: readonly (typeof AREAS)[number][]
}

const parsed = new Map<string, Source>()

function sourceAt(path: string): Source {
  return getOrAdd(parsed, path, () => {
    const code = readFileSync(path, 'utf8').replace(COMMENT, '')
    return {
      imports: (code.match(IMPORT) ?? [])
        .map((relative) => posix.join(posix.dirname(path), relative))
        .filter((imported) => imported.startsWith('test/')),
      areas: AREAS.filter(({ reference }) => reference.test(path) || reference.test(code)),
    }
  })
}

/** The entries, and the files below test/ that they import directly or indirectly. */
function sourcesOf(entries: readonly string[]): ReadonlySet<string> {
  const sources = new Set(entries.map((name) => `test/${name}`))
  for (const path of sources) for (const imported of sourceAt(path).imports) sources.add(imported)
  return sources
}

function unreadAreas(sources: ReadonlySet<string>): readonly RegExp[] {
  const read = new Set([...sources].flatMap((path) => sourceAt(path).areas))
  return AREAS.filter((area) => !read.has(area)).map(({ files }) => files)
}

export function readsAnArea(entry: string): boolean {
  return unreadAreas(sourcesOf([entry])).length < AREAS.length
}

/** Tells whether a path from the repository's root is an input. */
export function inputsOf(entries: Entries): (path: string) => boolean {
  if (entries === 'all') return () => true
  const sources = sourcesOf(entries)
  const others = [ON_DEMAND, ...unreadAreas(sources)]
  return (path) => sources.has(path) || !others.some((files) => files.test(path))
}

/** Returns a function that hashes a job's command, this Node.js version and the committed inputs. */
export function fingerprinter(): (entries: Entries, command: readonly string[]) => string {
  const files = execFileSync('git', ['ls-tree', '-rz', 'HEAD'], { encoding: 'utf8' }).split('\0')
  return (entries, command) => {
    const isInput = inputsOf(entries)
    const inputs = files.filter((line) => isInput(line.slice(line.indexOf('\t') + 1)))
    return createHash('sha256')
      .update(JSON.stringify([process.version, command, inputs]))
      .digest('hex')
  }
}
