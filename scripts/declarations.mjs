import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export const ENTRIES = ['index', 'testing', 'nestjs']

/** Copies the declarations that the entry points reach from build/src, and returns their paths. */
export function copyDeclarations(to) {
  const files = new Set(ENTRIES.map((name) => `${name}.d.ts`))
  for (const file of files) {
    const text = readFileSync(join('build/src', file), 'utf8')
    mkdirSync(dirname(join(to, file)), { recursive: true })
    // The maps are not shipped, and point to sources that are not shipped either.
    writeFileSync(join(to, file), text.replace(/^\/\/# sourceMappingURL=.*/m, ''))
    for (const [, path] of text.matchAll(/['"](\.\.?\/[^'"]+)\.[jt]s['"]/g)) files.add(join(dirname(file), `${path}.d.ts`))
  }
  return Array.from(files, (file) => join(to, file))
}
