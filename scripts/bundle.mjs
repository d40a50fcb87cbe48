// The programs, each as one file: build/src/cli/eastguard.js ─> build/bin/eastguard.js. Node takes twice as long to find and load
// their five hundred modules as to do all else that a start needs.

import { build } from 'esbuild'
import { bundleOptions } from './bundle-options.mjs'

const common = {
  ...bundleOptions,
  format: 'esm',
  sourcemap: true,
  // CommonJS packages call it.
  banner: { js: "import { createRequire } from 'node:module'\nconst require = createRequire(import.meta.url)" },
}

await Promise.all([
  build({ ...common, entryPoints: ['build/src/cli/eastguard.js', 'build/src/cli/eg-cli.js'], outdir: 'build/bin' }),
  build({ ...common, entryPoints: ['build/src/app/test-cluster/broker-main.js'], outfile: 'build/bin/test-broker.js' }),
  // Tests start it dozens of times. It is no part of the package.
  build({ ...common, entryPoints: ['build/test/support/faulty-broker-main.js'], outdir: 'build/test-bin' }),
])
