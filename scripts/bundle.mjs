// Bundles each program into one file in build/bin. Unbundled, loading some 500 modules takes two
// thirds of the start-up time.

import { readFileSync } from 'node:fs'
import { build } from 'esbuild'
import { bundleOptions } from './bundle-options.mjs'

const common = {
  ...bundleOptions,
  format: 'esm',
  sourcemap: true,
  // Bundled CommonJS packages need `require`.
  banner: { js: "import { createRequire } from 'node:module'\nconst require = createRequire(import.meta.url)" },
}

const licences = ['preact', 'uplot'].map((name) => `/*! ${name}\n${readFileSync(`node_modules/${name}/LICENSE`, 'utf8')}*/`)

const webConsole = {
  entryPoints: ['main.tsx', 'style.css', 'index.html', 'icon.svg'].map((name) => `src/console/${name}`),
  outdir: 'build/console',
  bundle: true,
  minify: true,
  format: 'esm',
  loader: { '.html': 'copy', '.svg': 'copy' },
  footer: { js: licences.join('\n') },
}

await Promise.all([
  build(webConsole),
  build({ ...common, entryPoints: ['eastguard', 'eg-cli', 'walrus-node', 'walrus-cli'].map((name) => `build/src/cli/${name}.js`), outdir: 'build/bin' }),
  build({ ...common, entryPoints: ['build/src/app/test-cluster/broker-main.js'], outfile: 'build/bin/test-broker.js' }),
  build({ ...common, entryPoints: ['build/src/app/broker/compaction-worker.js'], outdir: 'build/bin', sourcemap: false }),
  // Bundled because tests start it dozens of times. Not part of the package.
  build({ ...common, entryPoints: ['build/test/support/faulty-broker-main.js'], outdir: 'build/test-bin' }),
])
