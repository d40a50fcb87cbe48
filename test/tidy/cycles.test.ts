import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'

type Imports = ReadonlyMap<string, readonly string[]>

/** The relative imports and re-exports of each file in a folder, type imports included. */
function importsIn(folder: string): Imports {
  const names = readdirSync(folder, { recursive: true }) as string[]
  const files = names.filter((name) => /\.tsx?$/.test(name)).map((name) => join(folder, name))
  return new Map(
    files.map((file) => {
      const found = readFileSync(file, 'utf8').matchAll(/(?:from|import\(?)\s*'(\.[^']+)'/g)
      return [file, Array.from(found, ([, path = '']) => join(dirname(file), path))]
    }),
  )
}

/** At least one cycle for each set of files that import each other. */
function cyclesOf(imports: Imports): string[] {
  const cycles: string[] = []
  const visited = new Set<string>()
  const visit = (file: string, path: readonly string[]): void => {
    if (path.includes(file)) cycles.push([...path.slice(path.indexOf(file)), file].join(' -> '))
    if (visited.has(file)) return
    visited.add(file)
    for (const imported of imports.get(file) ?? []) visit(imported, [...path, file])
  }
  for (const file of imports.keys()) visit(file, [])
  return cycles
}

test('the cycle check finds an indirect import cycle and accepts a shared import', () => {
  const imports = { a: ['b', 'c'], b: ['c'], c: ['d'] }
  assert.deepEqual(cyclesOf(new Map(Object.entries(imports))), [])
  assert.deepEqual(cyclesOf(new Map(Object.entries({ ...imports, d: ['b'] }))), [
    'b -> c -> d -> b',
  ])
})

test('src has no import cycle, even through type imports', () => {
  assert.deepEqual(cyclesOf(importsIn('src')), [])
})
