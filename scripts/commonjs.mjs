// Derives build/cjs from build/src, for loaders that cannot `require` an ES module (Jest) and for
// TypeScript projects that compile to CommonJS. Node itself always loads build/src, through the
// `module-sync` export condition, so a program never holds two copies of a class.

import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build } from 'esbuild'
import { bundleOptions } from './bundle-options.mjs'

const FROM = 'build/src'
const TO = 'build/cjs'
const ENTRIES = ['index', 'testing']

rmSync(TO, { recursive: true, force: true })

// One bundle, so that the entries share their classes. Each is evaluated when first required.
await build({
  ...bundleOptions,
  stdin: {
    contents: ENTRIES.map((name) => `exports.${name} = () => require('./${name}.js')`).join('\n'),
    resolveDir: FROM,
  },
  outfile: join(TO, 'bundle.js'),
  format: 'cjs',
  supported: { 'dynamic-import': false },
  define: { 'import.meta.url': 'bundleUrl' },
  banner: { js: "'use strict'\nconst bundleUrl = require('node:url').pathToFileURL(__filename).href" },
  logOverride: { 'empty-import-meta': 'error' },
})
writeFileSync(join(TO, 'package.json'), '{ "type": "commonjs" }\n')
for (const name of ENTRIES) {
  writeFileSync(join(TO, `${name}.js`), `module.exports = require('./bundle.js').${name}()\n`)
}

// Below that package.json, TypeScript reads the same declarations as CommonJS.
const declarations = new Set(ENTRIES.map((name) => `${name}.d.ts`))
for (const file of declarations) {
  mkdirSync(dirname(join(TO, file)), { recursive: true })
  copyFileSync(join(FROM, file), join(TO, file))
  const imports = readFileSync(join(FROM, file), 'utf8').matchAll(/['"](\.\.?\/[^'"]+)\.[jt]s['"]/g)
  for (const [, path] of imports) declarations.add(join(dirname(file), `${path}.d.ts`))
}
