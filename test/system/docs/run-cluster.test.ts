// Timeouts and progress output of run_cluster.sh, with slow or stuck stubs for the broker and
// eg-cli.

import assert from 'node:assert/strict'
import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Ended, runProgram } from '../../support/programs.ts'
import { tempDir } from '../../support/temp-dir.ts'

/** What the script says; here as many seconds as make a test short. */
const LIMITS = [
  ['ready_within_s=60', 'ready_within_s=2'],
  ['settled_within_s=120', 'settled_within_s=1'],
] as const

/** HOW: ready; slow: says something new each half second, for 5 s; stuck: says the same for ever. */
const SERVER = `':' //; exec node "$0" "$@"
const { argv, env } = process
const began = Date.now()
require('node:http').createServer((_, answer) => {
  const tookMs = Date.now() - began
  const ready = env.HOW === 'ready' || (env.HOW === 'slow' && tookMs > 5000)
  answer.writeHead(ready ? 200 : 503).end(env.HOW === 'slow' ? 'step ' + Math.floor(tookMs / 500) : 'thinking')
}).listen(Number(argv[argv.indexOf('--http-port') + 1]), '127.0.0.1')
`
/** Has settled when it was waited for so often as SETTLES says. Until then it lacks something else each time, or LACKS. */
const CLI = `
const { readFileSync, writeFileSync } = require('node:fs')
const file = __dirname + '/waited'
let waited = 0
try { waited = Number(readFileSync(file, 'utf8')) } catch {}
if (process.argv.includes('--json')) console.log(JSON.stringify({ unsettled: [process.env.LACKS || 'step ' + waited] }))
if (process.argv.includes('--wait')) {
  writeFileSync(file, String(++waited))
  process.exitCode = waited < Number(process.env.SETTLES) ? 1 : 0
}
`

let dir = ''
let port = 0

before(async () => {
  dir = tempDir('run-cluster')
  port = await freePort()
  let text = await readFile('run_cluster.sh', 'utf8')
  for (const [usual, short] of LIMITS) {
    assert.ok(text.includes(usual), `the script has no ${usual}`)
    text = text.replace(usual, short)
  }
  await writeFile(join(dir, 'run_cluster.sh'), text)
  await cp('scripts', join(dir, 'scripts'), { recursive: true })
  await writeFile(join(dir, 'package.json'), '{ "scripts": { "build": "true" } }')
  await writeFile(join(dir, 'package-lock.json'), '{}')
  await mkdir(join(dir, 'node_modules'))
  await writeFile(join(dir, 'node_modules', '.package-lock.json'), '{}')
  const programs = join(dir, 'build', 'bin')
  await mkdir(programs, { recursive: true })
  await writeFile(join(programs, 'eastguard.js'), SERVER)
  await writeFile(join(programs, 'eg-cli.js'), CLI)
})

after(() => script('clean'))

/** The first of a row; that the others are free is likely. */
function freePort(): Promise<number> {
  return new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const address = server.address()
      const found = typeof address === 'object' && address !== null ? address.port : 0
      // Below those that the system or a PortPool gives to others meanwhile.
      server.close(() => resolve(10_000 + (found % 6000)))
    })
  })
}

function script(words: string, env: Readonly<Record<string, string>> = {}): Promise<Ended> {
  const all = [join(dir, 'run_cluster.sh'), ...words.split(' ')]
  return runProgram('bash', all, {
    env: {
      ...process.env,
      EASTGUARD_CLIENT_PORT: String(port),
      EASTGUARD_CLUSTER_PORT: String(port + 1),
      EASTGUARD_DATA_PORT: String(port + 2),
      EASTGUARD_HTTP_PORT: String(port + 3),
      EASTGUARD_WALRUS_PORT: '0',
      ...env,
    },
  })
}

test('run_cluster.sh keeps waiting for a broker that reports progress, and prints that progress', async () => {
  const slow = await script('start 1', { HOW: 'slow' })
  assert.equal(slow.code, 0, slow.out + slow.err)
  assert.match(slow.out, /broker 1 is not ready yet: step \d+\n[\s\S]*broker 1 is ready on/)
  await script('clean')
})

test('run_cluster.sh exits with 0 for help and with 1 for an unknown command', async () => {
  for (const word of ['--help', '-h', 'help']) {
    const { code, out } = await script(word)
    assert.equal(code, 0)
    assert.match(out, /^usage: bash run_cluster.sh /)
  }
  assert.equal((await script('halp')).code, 1)
})

test('run_cluster.sh fails when a starting broker makes no progress', async () => {
  const stuck = await script('start 1', { HOW: 'stuck' })
  assert.equal(stuck.code, 1, stuck.out + stuck.err)
  assert.match(stuck.err, /not ready, and made no progress for 2 s \(thinking\)/)
  await script('clean')
})

test('run_cluster.sh waits for the cluster to settle only while it makes progress', async () => {
  const later = await script('start', {
    HOW: 'ready',
    SETTLES: '3',
    BASH_COMPAT: '32',
    EASTGUARD_WALRUS_PORT: String(port + 4),
  })
  assert.equal(later.code, 0, later.out + later.err)
  assert.match(later.out, /With a Walrus client, on ([\d.:]+), .*\s+\S+walrus-cli --addr \1\n/)
  assert.match(later.out, /What to type next/)
  assert.match(later.out, /seeds: \['[\d.:]+', '[\d.:]+', '[\d.:]+'\]/)
  await script('clean')
  await rm(join(dir, 'build', 'bin', 'waited'))
  const never = await script('start', { HOW: 'ready', SETTLES: '9', LACKS: 'a broker' })
  assert.equal(never.code, 1, never.out + never.err)
  assert.doesNotMatch(never.out, /What to type next/)
  await script('clean')
})
