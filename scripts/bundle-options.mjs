// The esbuild options that the programs and the CommonJS build share.

/** Native addons cannot be bundled; they stay in node_modules. */
const NATIVE = /^(@node-rs\/.*|@toondepauw\/node-zstd|lz4-napi|snappy)$/

/** Loads addons with `require`: `import` first scans them for exports, which is slower. */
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

export const bundleOptions = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  plugins: [requireNative],
  // An optional peer dependency, loaded only for an s3:// object store.
  external: ['@aws-sdk/client-s3'],
  logLevel: 'warning',
}
