// Runs a manifest's brokers as local processes. Only hosts, ports and the root of paths are
// replaced: every address becomes a free port on loopback.

import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { configOf } from '../../../src/app/config/load.ts'
import { freePort, statusOf } from '../../support/broker-process.ts'
import { within } from '../../support/time.ts'
import type { Manifest } from './manifests.ts'
import type { Variables } from './pod.ts'

const LOOPBACK = '127.0.0.1'
const SECRET = 'a-secret-for-this-test-only'

async function onLoopback({ brokers, searchDomain }: Manifest, root: string): Promise<Variables[]> {
  const seeds = new Map<string, string>()
  const result: Variables[] = []
  for (const [index, original] of brokers.entries()) {
    const env: Variables = {}
    for (const [name, value] of Object.entries(original)) {
      env[name] = value.startsWith('/') ? join(root, `${index}`, value) : value
      if (name.endsWith('_HOST')) env[name] = LOOPBACK
      if (name.endsWith('_PORT')) env[name] = '0'
      if (!name.endsWith('_FILE')) continue
      mkdirSync(dirname(env[name]), { recursive: true })
      writeFileSync(env[name], `${SECRET}\n`)
    }
    for (const name of ['CLIENT', 'CLUSTER', 'DATA', 'HTTP']) {
      env[`EASTGUARD_${name}_PORT`] = `${await freePort()}`
    }
    seeds.set(
      `${original['EASTGUARD_ADVERTISE_HOST']}:${configOf().clusterPort}`,
      `${LOOPBACK}:${env['EASTGUARD_CLUSTER_PORT']}`,
    )
    result.push(env)
  }
  return result.map((env) => ({
    ...env,
    EASTGUARD_JOIN_SEED_NODES: (env['EASTGUARD_JOIN_SEED_NODES'] ?? '')
      .split(',')
      .map((seed) => (searchDomain === undefined ? seed : seed.replace(':', `.${searchDomain}:`)))
      .map((seed) => seeds.get(seed) ?? assert.fail(`no broker advertises the seed ${seed}`))
      .join(),
  }))
}

export class Deployment implements AsyncDisposable {
  readonly root: string = mkdtempSync(join(tmpdir(), 'eg-deploy-'))
  brokers: readonly Variables[] = []
  private readonly manifest: Manifest
  private readonly path = [this.root, dirname(process.execPath), process.env['PATH']].join(
    delimiter,
  )
  private children: ChildProcess[] = []

  constructor(manifest: Manifest) {
    this.manifest = manifest
    for (const name of ['eastguard', 'eg-cli']) {
      symlinkSync(resolve(`build/bin/${name}.js`), join(this.root, name))
    }
  }

  /** Every start uses new ports, as if on new machines. Resolves once the cluster has settled. */
  async start(): Promise<void> {
    this.brokers = await onLoopback(this.manifest, this.root)
    await Promise.all(this.brokers.map((env) => this.startBroker(env)))
    this.cli('describe-cluster --wait 120')
  }

  private async startBroker(env: Variables): Promise<void> {
    const [command = '', ...words] = this.manifest.command
    const child = spawn(command, words, { cwd: this.root, env: { ...env, PATH: this.path } })
    this.children.push(child)
    let log = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log += text
    })
    const port = Number(env['EASTGUARD_HTTP_PORT'])
    const isCaughtUp = async (): Promise<boolean> => {
      assert(child.exitCode === null, log)
      return (await statusOf(LOOPBACK, port, '/readyz/caught-up')) === 200
    }
    await within(120_000, () => log, isCaughtUp)
    assert.doesNotMatch(log, /EASTGUARD_/, 'the broker knows every variable')
    const { probes = [], healthCheck, reload } = this.manifest
    for (const probe of probes) {
      assert.equal(probe.port, configOf().httpPort)
      assert.equal(await statusOf(LOOPBACK, port, probe.path), 200)
    }
    if (healthCheck !== undefined) this.run(healthCheck, env)
    if (reload === undefined) return
    this.run(['sh', '-c', reload], { MAINPID: `${child.pid}` })
    await within(30_000, 'the broker logs the reload', () =>
      log.includes('reloaded the configuration'),
    )
  }

  run([command = '', ...words]: readonly string[], env: Variables): string {
    const options = { cwd: this.root, env: { ...env, PATH: this.path } }
    return execFileSync(command, words, { ...options, encoding: 'utf8', stdio: 'pipe' })
  }

  cli(line: string): string {
    const [first = {}] = this.brokers
    return this.run(['eg-cli', ...line.split(' ')], {
      EASTGUARD_SEEDS: `${LOOPBACK}:${first['EASTGUARD_CLIENT_PORT']}`,
      ...(first['EASTGUARD_AUTH'] === 'required' && {
        EASTGUARD_USER: 'admin',
        EASTGUARD_PASSWORD: SECRET,
      }),
    })
  }

  /** Resolves with the exit codes. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<(number | null)[]> {
    const children = this.children.splice(0)
    const signalled = children.filter((child) => child.kill(signal))
    await Promise.all(signalled.map((child) => once(child, 'exit')))
    return children.map(({ exitCode }) => exitCode)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop('SIGKILL')
    rmSync(this.root, { recursive: true })
  }
}

export async function checkManifest(manifest: Manifest): Promise<void> {
  await using cluster = new Deployment(manifest)
  await cluster.start()
  cluster.cli('create-topic t -p 1 -r 3')
  cluster.cli('publish t k stored')
  assert.equal(cluster.cli('consume t --raw'), 'stored\n')
  assert.deepEqual(await cluster.stop(), [0, 0, 0])
}
