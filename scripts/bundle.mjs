// The programs, each as one file: build/src/cli/eastguard.js ─> build/bin/eastguard.js. Node takes twice as long to find and load
// their five hundred modules as to do all else that a start needs.

import { build } from 'esbuild'

/** What is not JavaScript stays in node_modules. */
const NATIVE = /^(@node-rs\/.*|@toondepauw\/node-zstd|lz4-napi|snappy)$/

/** With `require`: for an `import` Node first searches their text for what they export, which takes longer than to load them. */
const requireNative = {
  name: 'require-native',
  setup(bundler) {
    bundler.onResolve({ filter: NATIVE }, ({ path, namespace }) =>
      namespace === 'native' ? { path, external: true } : { path, namespace: 'native' },
    )
    bundler.onLoad({ filter: /./, namespace: 'native' }, ({ path }) => ({
      contents: `module.exports = require('${path}')`,
    }))
  },
}

const common = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20',
  sourcemap: true,
  plugins: [requireNative],
  // CommonJS packages call it.
  banner: { js: "import { createRequire } from 'node:module'\nconst require = createRequire(import.meta.url)" },
  logLevel: 'warning',
}

await Promise.all([
  build({ ...common, entryPoints: ['build/src/cli/eastguard.js', 'build/src/cli/eg-cli.js'], outdir: 'build/bin' }),
  build({ ...common, entryPoints: ['build/src/app/test-cluster/broker-main.js'], outfile: 'build/bin/test-broker.js' }),
  // Tests start it dozens of times. It is no part of the package.
  build({ ...common, entryPoints: ['build/test/support/faulty-broker-main.js'], outdir: 'build/test-bin' }),
])
