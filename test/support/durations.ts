// How long each test file took, so that the runner can start the longest first. A run that ends with
// one of them leaves the other cores idle. `npm test -- --short --record` renews the figures.

import { readFileSync, writeFileSync } from 'node:fs'

const PATH = 'test/durations.json'
/** Shorter files are left out, because their order does not matter. */
const SECONDS_MIN = 5

type Part = 'short' | 'long'
type Durations = Record<Part, Record<string, number>>

function read(): Durations {
  return JSON.parse(readFileSync(PATH, 'utf8')) as Durations
}

export function longestFirst(batches: string[][], part: Part | 'all'): string[][] {
  const durations = read()
  const tables = part === 'all' ? Object.values(durations) : [durations[part]]
  const secondsOf = (batch: readonly string[]): number =>
    batch.flatMap((name) => tables.map((table) => table[name] ?? 0)).reduce((a, b) => a + b, 0)
  return batches.toSorted((a, b) => secondsOf(b) - secondsOf(a))
}

export function recordDurations(part: Part, secondsByFile: ReadonlyMap<string, number>): void {
  const rows = [...secondsByFile]
    .filter(([, seconds]) => seconds >= SECONDS_MIN)
    .map(([name, seconds]) => [name, Math.round(seconds)] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  const durations = { ...read(), [part]: Object.fromEntries(rows) }
  writeFileSync(PATH, `${JSON.stringify(durations, null, 2)}\n`)
}
