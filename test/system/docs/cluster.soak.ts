// Runs run_cluster.sh, changing only the ports and the directory.

import assert from 'node:assert/strict'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Ended, runProgram } from '../../support/programs.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { isFree } from './ports.ts'

/** Broker N has these plus 10 for each before it. */
const PORTS = [2921, 2922, 2923, 2924] as const
const BROKERS = 4
const BASE_LEAST = 10_000
const BASE_STEP = 100

let dir = ''
let shift = 0

before(async () => {
  dir = tempDir('readme-cluster')
  shift = await freeShift()
})

after(() => script('clean'))

/** A port offset at which all needed ports are free, below the ephemeral range. */
async function freeShift(): Promise<number> {
  const first = process.pid % 150
  for (let i = 0; i < 150; i++) {
    const by = BASE_LEAST + ((first + i) % 150) * BASE_STEP
    const wanted = Array.from({ length: BROKERS }, (_, n) =>
      PORTS.map((port) => port + by + 10 * n),
    )
    const free = await Promise.all(wanted.flat().map(isFree))
    if (free.every(Boolean)) return by
  }
  throw new Error('there are no free ports')
}

function shell(text: string, env: Readonly<Record<string, string>> = {}): Promise<Ended> {
  const [client, cluster, data, http] = PORTS.map((port) => String(port + shift))
  return runProgram('bash', ['-c', `set -eu; ${text}`], {
    env: {
      ...process.env,
      EASTGUARD_TEST_CLUSTER: join(dir, 'cluster'),
      EASTGUARD_CLIENT_PORT: client,
      EASTGUARD_CLUSTER_PORT: cluster,
      EASTGUARD_DATA_PORT: data,
      EASTGUARD_HTTP_PORT: http,
      EASTGUARD_WALRUS_PORT: '0',
      // Few, so that nothing takes long.
      EASTGUARD_METADATA_SHARDS: '16',
      ...env,
    },
  })
}

function script(words: string, env?: Readonly<Record<string, string>>): Promise<Ended> {
  return shell(`bash run_cluster.sh ${words}`, env)
}

test('run_cluster.sh names a port in use, and shows the log of a broker that exits at start-up', async () => {
  const other = createServer()
  await new Promise<void>((resolve) => other.listen(PORTS[1] + shift + 10, '127.0.0.1', resolve))
  const taken = await script('')
  await new Promise((resolve) => other.close(resolve))
  assert.equal(taken.code, 1, taken.out)
  assert.match(taken.err, new RegExp(`broker 2 cannot start: port ${PORTS[1] + shift + 10} `))
  const ended = await script('', { EASTGUARD_METADATA_SHARDS: '3' })
  assert.equal(ended.code, 1, ended.out)
  assert.match(
    ended.err,
    /broker 1 exited during start-up; the end of its log[\s\S]*a power of two/,
  )
})

test('run_cluster.sh keeps data across stop and start, and ignores EASTGUARD_CLIENT_PORT', async () => {
  const up = await script('')
  assert.equal(up.code, 0, up.out + up.err)
  assert.match(up.out, /wipes the data[\s\S]*\nsettled\nproof: published one record/)
  const stopped = await script('stop')
  assert.deepEqual(
    stopped.out.match(/stopped broker \d/g),
    [1, 2, 3].map((n) => `stopped broker ${n}`),
  )
  assert.equal((await script('status')).code, 1)
  const started = await script('start', { EASTGUARD_CLIENT_PORT: '1' })
  assert.equal(started.code, 0, started.out + started.err)
  const seeds = /EASTGUARD_SEEDS=(\S+)/.exec(started.out)?.[1] ?? ''
  const listed = await shell(`./eg-cli --seeds ${seeds} list-topics`)
  assert.equal(listed.out, 'hello\n', listed.err)
})

test('run_cluster.sh changes nothing when given unknown arguments', async () => {
  for (const words of ['begin', 'kill', 'kill x', 'kill 9', 'start 9', 'add 2', 'stop 1 2']) {
    const { code, err } = await script(words)
    assert.equal(code, 1, words)
    assert.match(err, /usage|there is no broker/, words)
  }
  assert.equal((await script('status')).code, 0)
})

test('run_cluster.sh names a broker after its node number, also when a number is used up', async () => {
  await script('clean 3')
  assert.match((await script('start 3')).out, /show broker 3 as number 4, broker-4-replacing-3/)
  await shell(`./eg-cli --seeds 127.0.0.1:${PORTS[0] + shift} remove-broker 3 --yes`)
  assert.match((await script('add')).out, /^│ +4 │ broker-4-replacing-3 .*\n│ +5 │ broker-5 /m)
})

test('make cluster-up says where eg-cli and the console connect', async () => {
  const env = {
    WALRUS_CLUSTER_DIR: join(dir, 'walrus'),
    WALRUS_FIRST_CLIENT_PORT: String(PORTS[0] + shift + 70),
    WALRUS_FIRST_RAFT_PORT: String(PORTS[0] + shift + 80),
  }
  const walrus = (word: string): Promise<Ended> =>
    shell(`unset EASTGUARD_DATA_PORT; bash scripts/walrus-cluster.sh ${word}`, env)
  try {
    const { out } = await walrus('up')
    const [, cli, url = ''] = /eg-cli: +(.*)\nConsole: (.*)\n$/.exec(out) ?? assert.fail(out)
    assert.equal((await walrus('bootstrap')).code, 0)
    assert.equal((await shell(`${cli} list-topics`)).out, 'logs\n')
    assert.match(await (await fetch(url)).text(), /<title>EastGuard/)
  } finally {
    await walrus('down')
  }
})
