// Applies a file of 80 services and 2,000 topics to three broker processes with TLS and logins, of
// this build and of the previous release. With --verbose it prints the time of each step.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { EastGuard } from '../../src/index.ts'
import { ADMIN, CA, Deployment } from '../support/deployment.ts'
import { LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { PASSWORD } from '../support/secure-config.ts'
import { tempDir } from '../support/temp-dir.ts'
import { within } from '../support/time.ts'
import { buildCommit, PREVIOUS_RELEASE } from './checkout.ts'

const SERVICES = 80
const TOPICS = 2000
const USERS = 3 * SERVICES

function fileOf(topics: number, retention: string): string {
  const lines = (count: number, line: (name: string, service: string) => string): string =>
    Array.from({ length: count }, (_, i) =>
      line(`svc${i % SERVICES}-${i}`, `svc${i % SERVICES}`),
    ).join('\n')
  const user = (name: string, service: string): string => `  ${name}:
    password: { env: SERVICE_PASSWORD }
    quota: { produce: 10MB }
    grants:
      - { allow: all, topic: ${service}-* }
      - { allow: consume, group: ${service}-* }`
  return `owns: svc*
topic_defaults: { partitions: 4, retention_ms: ${retention} }
topics:\n${lines(topics, (name) => `  ${name}:`)}
users:\n${lines(USERS, user)}\n`
}

async function run(t: TestContext, program: string): Promise<void> {
  const cluster = await LocalCluster.form({
    deployment: new Deployment(),
    brokers: 3,
    flags: [SMALL_WAL],
    program,
  })
  t.after(() => cluster.close())
  const seeds = cluster.seeds
  await using client = new EastGuard({ ...ADMIN, seeds })
  const dir = tempDir('apply')
  writeFileSync(join(dir, 'ca.crt'), CA)
  const env = {
    EASTGUARD_SEEDS: seeds.join(),
    EASTGUARD_CLIENT_TLS_CA_FILE: join(dir, 'ca.crt'),
    EASTGUARD_USER: 'admin',
    EASTGUARD_PASSWORD: PASSWORD,
    SERVICE_PASSWORD: PASSWORD,
  }
  const cli = (words: string[], more: object = {}) =>
    promisify(execFile)(process.execPath, [resolve('build/bin/eg-cli.js'), ...words], {
      env: { ...env, ...more },
      maxBuffer: 2 ** 26,
    })
  const timed = async (what: string, running: ReturnType<typeof cli>): Promise<string> => {
    const startMs = performance.now()
    const { stdout } = await running
    t.diagnostic(`${what}: ${((performance.now() - startMs) / 1000).toFixed(1)} s`)
    return stdout
  }
  const start = (file: string, flags: string[] = [], more: object = {}): ReturnType<typeof cli> => {
    writeFileSync(join(dir, 'cluster.yaml'), file)
    return cli(['apply', '-f', join(dir, 'cluster.yaml'), '--json', ...flags], more)
  }
  const changes = async (what: string, ...args: Parameters<typeof start>): Promise<number> =>
    (JSON.parse(await timed(what, start(...args))) as { changes: unknown[] }).changes.length
  const topicCount = async (): Promise<number> => (await client.admin().listTopics()).length

  assert.equal(await changes('240 users and 400 topics', fileOf(400, '7d')), USERS + 400)
  assert.equal(await changes('the same again', fileOf(400, '7d')), 0)

  const killed = start(fileOf(TOPICS, '7d'))
  await within(120_000, 'further topics', async () => (await topicCount()) > 400)
  killed.child.kill('SIGKILL')
  await assert.rejects(killed)
  assert.ok((await changes('the rest of 2,000 topics, after a kill', fileOf(TOPICS, '7d'))) > 0)
  assert.equal(await topicCount(), TOPICS)
  assert.equal(await changes('the same again', fileOf(TOPICS, '7d')), 0)
  assert.equal(await changes('a longer retention for all', fileOf(TOPICS, '14d')), TOPICS)
  assert.equal(await changes('its export', await timed('export', cli(['export']))), 0)

  const limited = { EASTGUARD_USER: 'svc1-1' }
  const own = await timed("one service's export", cli(['export', '--topics-only'], limited))
  assert.equal(
    await changes('a change by that service', own.replace('14d', '21d'), [], limited),
    TOPICS / SERVICES,
  )
  assert.equal(
    await changes('pruning 100 topics', fileOf(TOPICS - 100, '14d'), ['--prune', '--yes']),
    100 + TOPICS / SERVICES - 1,
  )
  assert.equal(await topicCount(), TOPICS - 100)

  await client.access().lockUser('svc0-0')
  const single = 'users: { svc0-0: { password: { env: SERVICE_PASSWORD } } }'
  assert.equal(await changes('a locked user', single), 0)
  for (const expected of [1, 0])
    assert.equal(
      await changes('a new password', single, [], { SERVICE_PASSWORD: 'another password' }),
      expected,
    )
}

test('apply and export manage 80 services and 2,000 topics', (t) =>
  run(t, resolve('build/bin/eastguard.js')))

test(`they do so on brokers of ${PREVIOUS_RELEASE.version}`, (t) =>
  run(t, join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js')))
