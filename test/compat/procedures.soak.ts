// Runs the one-command procedures with the real eg-cli on four servers, under SDK and Kafka load
// with TLS and logins: an upgrade from 0.5.0, a key rotation, a decommission and a power cut.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { flagOf } from '../../src/app/config/key.ts'
import { EastGuard } from '../../src/index.ts'
import type { BrokerProcess } from '../support/broker-process.ts'
import { assertEnded, type Ran } from '../support/cli/simulated.ts'
import { type CoresServer, coresServer } from '../support/cores-server.ts'
import { ADMIN, Deployment, loginAs, SERVICE } from '../support/deployment.ts'
import { binPath } from '../support/programs.ts'
import { tempDir } from '../support/temp-dir.ts'
import { pause, within } from '../support/time.ts'
import { retry } from '../system/clients/matrix/recipes/kafkajs.ts'
import { buildCommit, PREVIOUS_RELEASE } from './checkout.ts'
import { ExactlyOnceWriter } from './exactly-once-writer.ts'
import { COMPACTED, LIMIT_BYTES, LIMITED, LOAD_NEEDS, Load } from './upgrade-load.ts'

const WAIT_MS = 180_000
const OLD_KEY = 'the old key of this cluster'
const NEW_KEY = 'the new key of this cluster'
/** Asks the test's supervisor for a restart, and returns before the server stops. */
const RESTART = ['rolling-restart', '--exec', 'printf %s "$BROKER_NAME" > name && mv name request']

interface Server extends CoresServer {
  readonly name: string
  /** For its next start. */
  cores: number
  program: string | undefined
  process?: BrokerProcess
}

/** Replaces the file as Kubernetes updates a mounted Secret. */
function swapKeys(dir: string, ...keys: string[]): void {
  const version = mkdtempSync(join(dir, '..version'))
  writeFileSync(join(version, 'key'), keys.join('\n'))
  symlinkSync(version, join(dir, '..next'))
  renameSync(join(dir, '..next'), join(dir, '..data'))
}

async function fourServers(t: TestContext, closeClients: () => Promise<unknown>) {
  const dir = tempDir('procedures')
  const deployment = new Deployment(LOAD_NEEDS)
  const secret = join(dir, 'secret')
  mkdirSync(secret)
  swapKeys(secret, OLD_KEY)
  symlinkSync('..data/key', join(secret, 'key'))
  const program = join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js')
  const servers: Server[] = []
  for (const [i, name] of ['a', 'b "$(exit 1)"; *', 'c', 'd'].entries())
    servers.push({ name, cores: 1, program, ...(await coresServer(join(dir, `server-${i}`))) })
  const flags = Object.entries({
    ...deployment.config,
    cluster_key_file: join(secret, 'key'),
    join_seed_nodes: servers.map(({ clusterPort }) => `127.0.0.1:${clusterPort}`).join(),
    http_tls: 'off',
    retention_check_ms: '1s',
    upgrade_finalization: 'manual',
  }).map(([key, value]) => `${flagOf(key)}=${value}`)
  const start = async (server: Server): Promise<void> => {
    const own = [`--display-name=${server.name}`, `--rack-label=zone-${server.name[0]}`]
    server.process = await server.start(server.cores, [...flags, ...own], server.program)
    await server.process.ready(WAIT_MS)
  }
  const restarts: string[] = []
  let down: string | undefined
  const supervise = async (): Promise<void> => {
    if (!existsSync(join(dir, 'request'))) return
    const name = readFileSync(join(dir, 'request'), 'utf8')
    rmSync(join(dir, 'request'))
    const server = servers.find((each) => each.name === name) ?? assert.fail(`no server ${name}`)
    assert.equal(down, undefined, `${name} was to stop while ${down} was down`)
    down = name
    restarts.push(name)
    server.process?.child.kill('SIGTERM')
    assert.equal(await server.process?.exited, 0)
    await start(server)
    down = undefined
  }
  const supervisor = setInterval(() => void supervise(), 50)
  /** Sends SIGINT once `interrupts` holds for standard error. */
  const cli = async (
    seed: Server,
    words: string[],
    interrupts?: (err: string) => boolean,
  ): Promise<Ran> => {
    const env = {
      PATH: process.env['PATH'],
      EASTGUARD_SEEDS: `127.0.0.1:${seed.port}`,
      ...loginAs('admin').env,
    }
    const child = spawn(process.execPath, [binPath('eg-cli'), ...words], {
      cwd: dir,
      env,
    })
    const ran = { out: '', err: '' }
    child.stdout.on('data', (chunk) => (ran.out += chunk))
    child.stderr.on('data', (chunk) => (ran.err += chunk))
    const timer = setInterval(
      () => !child.killed && interrupts?.(ran.err) && child.kill('SIGINT'),
      20,
    )
    await once(child, 'close')
    clearInterval(timer)
    console.log(`$ eg-cli ${words.join(' ')}\n${ran.err}${ran.out}`)
    return { code: child.exitCode ?? -1, ...ran }
  }
  const seeds = servers.map(({ port }) => `127.0.0.1:${port}`)
  const client = new EastGuard({ ...ADMIN, seeds })
  const service = new EastGuard({ ...SERVICE, seeds })
  const kafka = new Kafka({
    brokers: servers.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`),
    ...loginAs('service').kafkajs,
    logLevel: logLevel.NOTHING,
    retry,
  })
  t.after(async () => {
    clearInterval(supervisor)
    await closeClients()
    await Promise.all([client.close(), service.close()])
    for (const server of servers) server.process?.child.kill('SIGKILL')
  })
  await Promise.all(servers.map(start))
  await deployment.addService(seeds)
  return { service, servers, secret, restarts, start, cli, client, kafka }
}

type Fleet = Awaited<ReturnType<typeof fourServers>>
type Four = [Server, Server, Server, Server]

async function upgrade({ servers, restarts, cli }: Fleet): Promise<void> {
  const [a, b, c, d] = servers as Four
  const tryCommand = (command: string) =>
    cli(a, ['rolling-restart', '--timeout', '10', '--exec', command])
  assertEnded(await tryCommand('exit 7'), 1, /exited with code 7/)
  assertEnded(await tryCommand('sleep 600'), 1, /was ended after 10 s/)
  assertEnded(await tryCommand('true'), 1, /is still the same process/)
  // The only seed restarts with 0.5.0, is upgraded, and is rolled back.
  for (const program of [b.program, undefined, b.program]) {
    a.program = program
    assertEnded(await cli(a, [...RESTART, 'a']), 0, /restarted 1 broker/)
  }
  assert.deepEqual(restarts.splice(0), ['a', 'a', 'a'])

  for (const server of servers) server.program = undefined
  const beganMs = Date.now()
  assertEnded(
    await cli(a, [...RESTART, 'c', 'd', 'a'], () => restarts.length === 2),
    130,
    /to continue/,
  )
  // The second run starts while a server is still stopping.
  assertEnded(await cli(a, [...RESTART, 'a', b.name]), 0, /runs 0\.6/)
  assert.deepEqual(
    restarts.splice(0),
    [c, d, a, b].map(({ name }) => name),
  )
  const sinceMs = String(Date.now() - beganMs + WAIT_MS)
  assertEnded(await cli(a, [...RESTART, '--min-uptime', sinceMs]), 0, /restarted 0 brokers/)
  assertEnded(await cli(a, ['finalize-upgrade', '--yes']), 0, /level is now 6/)

  d.cores = 2
  assertEnded(await cli(a, [...RESTART, 'd']), 0, /restarted 1/)
  assertEnded(await cli(a, ['describe-cluster', '--wait', '180']), 0, /d\/2/)
  const all = await cli(d, [...RESTART, '--json'])
  assertEnded(all, 0, /"brokers":\[\d,5\]/)
  assert.equal(JSON.parse(all.out).servers.length, 4)
  assert.deepEqual(
    restarts,
    [d, c, a, b, d].map(({ name }) => name),
  )
}

async function rotateKey({ servers, secret, cli, client }: Fleet): Promise<void> {
  const [a] = servers as Four
  const allHave = (count: number, state: string) =>
    within(
      WAIT_MS,
      `${count} keys, ${state}`,
      async () =>
        (await client.admin().describeProcesses()).every(
          ({ process }) =>
            process?.status?.clusterKeys.length === count && process.status.keyFile === state,
        ),
      250,
    )
  const logs = servers.map(() => '')
  for (const [i, { process }] of servers.entries())
    process?.child.stderr?.on('data', (chunk) => (logs[i] += String(chunk)))
  for (const content of ['', `${OLD_KEY}\n${NEW_KEY.slice(0, 8)}`, NEW_KEY]) {
    writeFileSync(join(secret, 'key'), content)
    await allHave(1, 'refused')
    swapKeys(secret, OLD_KEY)
    await allHave(1, 'applied')
  }
  swapKeys(secret, NEW_KEY, OLD_KEY)
  await allHave(2, 'applied')
  assertEnded(await cli(a, ['describe-cluster']), 0, /( \w{6}, \w{6} )(.*\n.*\1){4}/)
  swapKeys(secret, NEW_KEY)
  await allHave(1, 'applied')
  assertEnded(await cli(a, ['describe-cluster', '--wait', '180']), 0, /settled/)
  for (const log of logs) {
    assert.match(log, /lost the connection to a broker/)
    assert.doesNotMatch(log, /key of this cluster|refused a peer|an assertion failed/)
  }
}

async function decommission({ servers, cli }: Fleet): Promise<void> {
  const [a, , , d] = servers as Four
  const words = ['decommission-broker', 'd', '--yes']
  assertEnded(await cli(d, ['decommission-broker', 'd/2', '--yes']), 2, /only one core/)
  assertEnded(await cli(d, words, (err) => err.includes('draining')), 130, /was not removed/)
  assertEnded(await cli(d, words), 0, /server d \(brokers \d, 5\) is decommissioned/)
  assert.equal(await d.process?.exited, 6)
  assertEnded(await cli(a, words), 0, /is decommissioned/)
  assertEnded(await cli(a, ['decommission-broker', 'c', '--yes']), 1, /replication_factor 3/)
}

async function replaceAfterPowerCut({ servers, cli, client, start }: Fleet): Promise<void> {
  const [a, b, , d] = servers as Four
  for (const { process } of servers) process?.child.kill('SIGKILL')
  for (const { process } of servers) await process?.exited
  rmSync(d.dataDir, { recursive: true })
  await Promise.all([a, b, d].map(start))
  assertEnded(await cli(a, ['describe-cluster']), 0, /│ c +│ - +│ dead .* zone-c /)
  assertEnded(await cli(a, ['decommission-broker', 'c', '--yes']), 0, /can lose any one/)
  const removeCore = (name: string) => cli(a, ['decommission-broker', name, '--core-only', '--yes'])
  assertEnded(await removeCore('d/2'), 2, /are both named d\/2/)
  const { brokers } = await client.admin().describeCluster()
  const core = brokers.find(({ displayName, role }) => displayName === 'd/2' && role === 'member')
  assertEnded(await removeCore(String(core?.nodeNumber)), 0, /is decommissioned/)
}

test('a rolling upgrade, a key rotation, a decommission and a replacement lose no record', async (t) => {
  const load = new Load()
  const writer = new ExactlyOnceWriter('idempotent')
  const fleet = await fourServers(t, () => Promise.allSettled([load.close(), writer.stop()]))
  const { client, service, kafka, cli } = fleet
  const [a] = fleet.servers as Four
  const admin = client.admin()
  assertEnded(await cli(a, ['describe-cluster', '--wait', '180']), 0, /settled/)
  const shape = { partitions: 4, replicationFactor: 3, segmentBytes: 256 * 1024 }
  await admin.createTopic(LIMITED, { policy: { ...shape, retentionBytes: LIMIT_BYTES } })
  await admin.createTopic(COMPACTED, {
    policy: { ...shape, cleanupPolicy: 'compact', segmentMs: 2000, minCleanableRatio: 0.05 },
  })
  await load.joinKafka(kafka)
  await writer.start(kafka, client)
  load.joinNative(service)
  load.produce('sdk', service)
  for (const procedure of [upgrade, rotateKey, decommission]) {
    await procedure(fleet)
    await load.progress(500)
    if (writer.failure !== undefined) throw writer.failure
  }
  await load.stopProducing()
  await writer.stop()
  await load.close()
  await admin.compactTopic(COMPACTED)
  await pause(4000)
  await replaceAfterPowerCut(fleet)
  await load.verify(client)
  await writer.verify(client)
  t.diagnostic(`${load.written.length} records`)
})
