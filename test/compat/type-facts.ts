// Lists the SDK's members from its declaration files, such as `RecordPlace.offset: number`.
// The compiler flattens each export into a union of strings and emits that as a declaration.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { tempDir } from './fixtures.ts'

const FLATTEN = `
type Facts<T, P extends string, Depth extends 0[] = []> =
  Depth['length'] extends 4 ? never
  : unknown extends T ? P
  : T extends string ? \`\${P}: \${string extends T ? 'string' : T extends object ? 'string' : \`'\${T}'\`}\`
  : T extends number ? \`\${P}: \${number extends T ? 'number' : T extends object ? 'number' : T}\`
  : T extends boolean ? \`\${P}: boolean\`
  : T extends null | undefined ? \`\${P}: \${T}\`
  : T extends void ? never
  : T extends Uint8Array ? \`\${P}: bytes\`
  : T extends AbortSignal ? \`\${P}: AbortSignal\`
  : T extends ReadonlyMap<unknown, unknown> ? \`\${P}: Map\`
  : T extends Promise<infer V> ? \`\${P}: Promise\` | Facts<V, P, Depth>
  : T extends readonly (infer V)[] ? Facts<V, \`\${P}[]\`, Depth>
  : T extends (...args: infer A) => infer R
    ? Facts<A['length'], \`\${P} arity\`> | Facts<R, \`\${P}()\`, [...Depth, 0]>
      | { [I in keyof A]-?: Facts<A[I], \`\${P}(\${I})\`, [...Depth, 0]> }[number]
  : string extends keyof T ? \`\${P}: Record\`
  : | ({} extends T ? \`\${P}: {}\` : never)
    | (T extends AsyncDisposable ? \`\${P}: AsyncDisposable\` : never)
    | (T extends AsyncIterable<unknown> ? \`\${P}: AsyncIterable\` : never)
    | { [K in keyof T & string]: Facts<T[K], \`\${P}.\${K}\`, [...Depth, 0]> }[keyof T & string]
declare function facts<T, P extends string>(): { all: Facts<T, P> }
`

/** `only` limits the work to the exports that a snapshot names. */
export function typeFacts(root: string, only?: ReadonlySet<string>): string[] {
  const lines = ['index', 'testing'].flatMap((entry) => {
    const path = resolve(root, 'build/src', entry)
    const lists = readFileSync(`${path}.d.ts`, 'utf8').match(/(?<=^export (type )?\{)[^}]*/gm) ?? []
    const names = `${lists.join()},`.match(/\w+(?=\s*,)/g) ?? []
    return names
      .filter((name) => name !== name.toUpperCase() && (only?.has(name) ?? true))
      .map((name) => {
        const isFunction = /^[a-z]/.test(name)
        const type = `${isFunction ? 'typeof ' : ''}import(${JSON.stringify(`${path}.js`)}).${name}`
        return `export const ${entry}${name} = [facts<${type}, '${name}'>().all || 0] as const`
      })
  })
  const dir = tempDir('build')
  writeFileSync(join(dir, 'facts.ts'), FLATTEN + lines.join('\n'))
  const compilerOptions = {
    strict: true,
    module: 'nodenext',
    lib: ['esnext'],
    skipLibCheck: true,
    declaration: true,
    emitDeclarationOnly: true,
  }
  writeFileSync(join(dir, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  const tsc = spawnSync('node_modules/.bin/tsc', ['-p', dir], { encoding: 'utf8' })
  assert.equal(tsc.status, 0, tsc.stdout)
  const literals = readFileSync(join(dir, 'facts.d.ts'), 'utf8').matchAll(/"([^"]+)"/g)
  return [...literals].map(([, fact]) => `type ${fact}`)
}
