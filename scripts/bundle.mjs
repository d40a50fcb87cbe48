// Bundles build/src into the files that the package ships. Unbundled, loading some 500 modules takes
// two thirds of the start-up time.
//
//   build/bin      the programs
//   build/lib      the entry points, their declarations, and chunks that they share with the programs
//   build/console  the web console
//
// A chunk holds the modules that the same entry points import, so the SDK loads no broker code.
// Names are not minified, so stack traces stay readable without the source maps, which are not shipped.

import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { build } from 'esbuild'
import { bundleOptions, REQUIRE_BANNER } from './bundle-options.mjs'
import { copyDeclarations, ENTRIES } from './declarations.mjs'
import { bundledLicences } from './licences.mjs'

// Brokers run without V8's memory reducer (src/cli/server/heap.ts). The second line is a command for
// the shell, and a string and a comment for Node. `env -S` would be simpler, but BusyBox lacks it.
// Node does not document the flag, and would not start if V8 dropped it, so the command tries it first.
const BROKER_LAUNCHER = `#!/usr/bin/env sh\n':' //; node --no-memory-reducer -v >/dev/null 2>&1 && exec node --no-memory-reducer "$0" "$@"; exec node "$0" "$@"\n`
const BROKERS = ['eastguard.js', 'walrus-node.js']
const LICENCES = 'build/lib/THIRD-PARTY-LICENSES.txt'

const shared = {
  ...bundleOptions,
  entryPoints: {
    ...Object.fromEntries(ENTRIES.map((name) => [`lib/${name}`, `build/src/${name}.js`])),
    'bin/eastguard': 'build/src/cli/eastguard.js',
    'bin/core': 'build/src/cli/server/core-main.js',
    'bin/walrus-node': 'build/src/cli/walrus-node.js',
    'bin/eg-cli': 'build/src/cli/eg-cli-launcher.js',
    'bin/test-broker': 'build/src/app/test-cluster/broker-main.js',
  },
  outdir: 'build',
  splitting: true,
  chunkNames: 'lib/[name]-[hash]',
  sourcemap: true,
  write: false,
}

// These need little of the shared code, and would split it into more chunks.
const selfContained = {
  ...bundleOptions,
  entryPoints: ['cli/walrus-cli', 'app/broker/compaction-worker', 'app/broker/digest-worker', 'io/object-store/file-process', 'io/schemas/decoder-process'].map((path) => `build/src/${path}.js`),
  entryNames: '[name]',
  outdir: 'build/bin',
}

// Bundled because tests start it dozens of times. Not part of the package.
const faultyBroker = { ...bundleOptions, entryPoints: ['build/test/support/faulty-broker-main.js'], outdir: 'build/test-bin', sourcemap: true }

const licences = ['preact', 'uplot'].map((name) => `/*! ${name}\n${readFileSync(`node_modules/${name}/LICENSE`, 'utf8')}*/`)

// The doc comment of each policy key is its help text in the console, without references to pages.
const policyComments = readFileSync('src/model/topic/policy.ts', 'utf8').matchAll(/\/\*\*((?:(?!\*\/)[^])*)\*\/\s+(\w+): \{/g)
const policyHelp = Array.from(policyComments, ([, text, key]) => [key, text.replace(/\s*\n\s*\*/g, '').replace(/ \(docs\/[^)]*\)/g, '').trim()])

const webConsole = {
  entryPoints: ['main.tsx', 'style.css', 'index.html', 'icon.svg'].map((name) => `src/console/${name}`),
  outdir: 'build/console',
  bundle: true,
  minify: true,
  metafile: true,
  format: 'esm',
  loader: { '.html': 'copy', '.svg': 'copy' },
  define: { POLICY_HELP: JSON.stringify(Object.fromEntries(policyHelp)) },
  footer: { js: licences.join('\n') },
}

const [chunked, single, page] = await Promise.all([shared, selfContained, webConsole, faultyBroker].map((options) => build(options)))

for (const file of chunked.outputFiles) write(file)
writeFileSync(LICENCES, bundledLicences([chunked, single, page]))
// For scripts/commonjs.mjs and for tests.
writeFileSync('build/bundles.json', JSON.stringify(chunked.metafile.outputs))
removeAllBut([...Object.keys({ ...chunked.metafile.outputs, ...single.metafile.outputs }), ...copyDeclarations('build/lib'), LICENCES])

/** esbuild gives every file of a build the same banner, so the launcher is added here. */
function write({ path, text: bundled }) {
  const text = bundled.includes('__non_webpack_require__') ? withoutBanner(bundled) : bundled
  const name = basename(path)
  mkdirSync(dirname(path), { recursive: true })
  if (BROKERS.includes(name)) writeFileSync(path, BROKER_LAUNCHER + text)
  else if (BROKERS.includes(basename(name, '.map'))) writeFileSync(path, text.replace('"mappings": "', '$&;;'))
  else writeFileSync(path, text)
  if (BROKERS.includes(name) || text.startsWith('#!')) chmodSync(path, 0o755)
}

/**
 * The banner's `require` would hide the one that webpack writes into src/io/compute/addons.ts.
 * Its lines stay, for the source map.
 */
function withoutBanner(text) {
  if (/^var __require = /m.test(text)) throw new Error('the chunk with the addons needs the banner')
  return text.replace(REQUIRE_BANNER, REQUIRE_BANNER.replace(/.+/g, ''))
}

/** The name of a chunk changes with its content, so earlier builds leave files behind. */
function removeAllBut(paths) {
  const current = new Set(paths.map((path) => resolve(path)))
  for (const directory of ['build/bin', 'build/lib']) {
    for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
      const path = resolve(join(entry.parentPath, entry.name))
      if (entry.isFile() && !current.has(path)) rmSync(path)
    }
  }
}
