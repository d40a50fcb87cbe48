// The esbuild options that all bundles for Node share.

/** Evaluates pino at its first use. A static import would add it to the SDK's import time. */
const lazyPino = {
  name: 'lazy-pino',
  setup(bundler) {
    bundler.onResolve({ filter: /^pino$/ }, ({ path, namespace }) => (namespace === 'lazy' ? undefined : { path, namespace: 'lazy' }))
    bundler.onLoad({ filter: /./, namespace: 'lazy' }, () => ({
      resolveDir: '.',
      contents: `
        export const pino = (...args) => require('pino')(...args)
        export const stdSerializers = { err: (error) => require('pino').stdSerializers.err(error) }`,
    }))
  },
}

/**
 * Bundled CommonJS packages need `require`. An application may bundle this code again, as CommonJS,
 * where `import.meta` is empty, or with a banner of its own that declares `createRequire`.
 */
export const REQUIRE_BANNER = `import { createRequire as createBundleRequire } from 'node:module'
const require = createBundleRequire(import.meta.url ?? __filename)`

export const bundleOptions = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  banner: { js: REQUIRE_BANNER },
  plugins: [lazyPino],
  // Optional peer dependencies, loaded only for an s3:// object store and by eastguard/nestjs.
  external: ['@aws-sdk/client-s3', '@nestjs/*', 'rxjs'],
  metafile: true,
  logLevel: 'warning',
}
