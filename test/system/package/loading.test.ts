// The code that the SDK and the broker load, and a broker without its addons.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { test } from 'node:test'
import { build, type Metafile } from 'esbuild'
import { EXIT_CONFIG } from '../../../src/app/broker/exit-codes.ts'
import { startBroker } from '../../../src/testing.ts'
import { Project, run } from './project.ts'

/** The source files in the chunks that an entry point imports. */
function sourcesOf(entry: string): string[] {
  const outputs = JSON.parse(readFileSync('build/bundles.json', 'utf8')) as Metafile['outputs']
  const files = new Set([entry])
  for (const file of files)
    for (const { path, external } of outputs[file]?.imports ?? []) if (!external) files.add(path)
  return [...files].flatMap((file) => Object.keys(outputs[file]?.inputs ?? {}))
}

test('importing the SDK loads no code of the broker or the CLI', () => {
  const others =
    /^build\/src\/(broker|storage|server|listeners|cli|sim|app\/(broker|config)|core\/(raft|swim|metadata)|wire\/(?!native)\w+)\/|^node_modules\/(yaml|jose|prom-client|re2js|commander|avsc|protobufjs|@opentelemetry)\//
  const sdk = sourcesOf('build/lib/index.js')
  assert.ok(sdk.includes('build/src/client/client.js'))
  assert.deepEqual(
    sdk.filter((path) => others.test(path)),
    [],
  )
  assert.ok(sourcesOf('build/lib/testing.js').some((path) => others.test(path)))
})

test('NestJS and RxJS are never bundled, and only eastguard/nestjs imports them', () => {
  const outputs = JSON.parse(readFileSync('build/bundles.json', 'utf8')) as Metafile['outputs']
  const isPeer = (path: string): boolean => /(^|node_modules\/)(@nestjs|rxjs)\b/.test(path)
  const files = Object.entries(outputs)
  assert.deepEqual(files.flatMap(([, { inputs }]) => Object.keys(inputs)).filter(isPeer), [])
  const importers = files.filter(([, { imports }]) => imports.some(({ path }) => isPeer(path)))
  assert.deepEqual(
    importers.map(([file]) => file),
    ['build/lib/nestjs.js'],
  )
})

// `make test-install` runs the real webpack. It puts `require` in the place of this name, and the
// path of the build in the place of `import.meta.url`.
test('in a webpack bundle, the addons are loaded from beside the bundle', async () => {
  using bundle = new Project()
  const program = `
import { EastGuard } from '${resolve('build/lib/index.js')}'
const client = new EastGuard()
for (const codec of ['lz4', 'snappy']) {
  try {
    client.producer({ codec })
    console.log('ok')
  } catch (error) {
    console.log(error.code)
  }
}
client.close()`
  const asWebpack = (path: string): string =>
    readFileSync(path, 'utf8')
      .replaceAll('import.meta.url', "'file:///gone/chunk.js'")
      .replace(/__non_webpack_require__/g, (name, _, text) =>
        /^const require = /m.test(text) ? 'require' : name,
      )
  await build({
    stdin: { contents: program, resolveDir: '.' },
    bundle: true,
    platform: 'node',
    outfile: join(bundle.dir, 'bundle.cjs'),
    banner: { js: 'const __non_webpack_require__ = require' },
    plugins: [
      {
        name: 'as-webpack',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.js$/ }, ({ path }) => ({ contents: asWebpack(path) })),
      },
    ],
  })
  mkdirSync(join(bundle.dir, 'node_modules'))
  symlinkSync(resolve('node_modules/lz4-napi'), join(bundle.dir, 'node_modules/lz4-napi'))
  assert.equal(await bundle.run('node', 'bundle.cjs'), 'ok\nADDON_MISSING\n')
})

test('eg-cli starts without the YAML and JWT libraries, and no bundle imports node:http', () => {
  const outputs = JSON.parse(readFileSync('build/bundles.json', 'utf8')) as Metafile['outputs']
  const files = new Set(Object.keys(outputs).filter((file) => /lib\/eg-cli-\w+\.js$/.test(file)))
  assert.equal(files.size, 1)
  for (const file of files)
    for (const { path, kind } of outputs[file]?.imports ?? [])
      if (kind === 'import-statement') files.add(path)
  const sources = [...files].flatMap((file) => Object.keys(outputs[file]?.inputs ?? {}))
  assert.deepEqual(
    sources.filter((path) => /^node_modules\/(yaml|jose)\//.test(path)),
    [],
  )
  const importers = Object.values(outputs).filter(({ imports }) =>
    imports.some(({ path }) => /^node:https?$/.test(path)),
  )
  assert.deepEqual(
    importers.map(({ entryPoint }) => entryPoint),
    [],
  )
})

test('the SDK loads each codec and addon only when it is used', async () => {
  await using broker = await startBroker()
  const program = `
import { createRequire } from 'node:module'
import { EastGuard } from 'eastguard'
const { cache } = createRequire(import.meta.url)
const loaded = () => [
  ...process.moduleLoadList.filter((name) => name === 'NativeModule zlib').map(() => 'zlib'),
  ...Object.keys(cache).flatMap((path) => /(\\w+)[^/]*\\.node$/.exec(path)?.[1] ?? []),
].join()
const steps = [loaded()]
const client = new EastGuard({ seeds: ['${broker.address}'] })
await client.admin().createTopic('t')
await client.producer().send({ topic: 't', key: 'k', value: 'v' })
steps.push(loaded())
for (const codec of ['none', 'lz4', 'snappy', 'gzip']) {
  await client.producer({ codec }).send({ topic: 't', value: 'v'.repeat(1000) })
  steps.push(loaded())
}
await client.close()
console.log(JSON.stringify(steps))`
  const steps: unknown = JSON.parse(await run('.', 'node', '--input-type=module', '-e', program))
  assert.deepEqual(steps, [
    '',
    '',
    'crc32',
    'crc32,lz4',
    'crc32,lz4,snappy',
    'zlib,crc32,lz4,snappy',
  ])
})

test('a codec that could not be loaded for lack of file descriptors is loaded at its next use', () => {
  const program = `
import { closeSync, openSync } from 'node:fs'
import { lz4Addon, snappyAddon } from './build/src/io/compute/addons.js'
const attempt = (addon) => {
  try {
    return typeof addon.get().compress
  } catch (error) {
    return error.message
  }
}
const files = []
try {
  for (;;) files.push(openSync('/dev/null'))
} catch {}
const before = [lz4Addon, snappyAddon].map(attempt)
for (const file of files) closeSync(file)
console.log(JSON.stringify({ before, after: [lz4Addon, snappyAddon].map(attempt) }))`
  const node = [process.execPath, '--input-type=module', '-e', program]
  const { stdout } = spawnSync('sh', ['-c', 'ulimit -n 256 && exec "$@"', 'sh', ...node], {
    encoding: 'utf8',
    timeout: 60_000,
  })
  const { before, after } = JSON.parse(stdout)
  assert.deepEqual(after, ['function', 'function'])
  for (const message of before) assert.match(message, /too many open files/)
})

const ADDONS = ['@node-rs/crc32', '@node-rs/xxhash', 'snappy', 'lz4-napi']

test('a broker without one of its addons names it, and does not start', () => {
  using copy = new Project()
  for (const path of ['package.json', 'build/bin', 'build/lib'])
    cpSync(path, join(copy.dir, path), {
      recursive: true,
      filter: (from) => !from.endsWith('.map'),
    })
  for (const addon of ADDONS) {
    const { status, stdout, stderr } = spawnSync(
      process.execPath,
      ['build/bin/eastguard.js', 'server'],
      { cwd: copy.dir, env: { EASTGUARD_DATA_DIR: 'data' }, encoding: 'utf8', timeout: 60_000 },
    )
    assert.match(stdout + stderr, new RegExp(`ADDON_MISSING.*cannot run.*npm install ${addon}`))
    assert.equal(status, EXIT_CONFIG)
    assert.equal(existsSync(join(copy.dir, 'data')), false)
    const link = join(copy.dir, 'node_modules', addon)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(resolve('node_modules', addon), link)
  }
})

test('the licences of the bundled packages are shipped', () => {
  const text = readFileSync('build/lib/THIRD-PARTY-LICENSES.txt', 'utf8')
  for (const name of ['zod', 'pino', 'commander', 'preact'])
    assert.ok(text.includes(readFileSync(`node_modules/${name}/LICENSE`, 'utf8').trim()), name)
})
