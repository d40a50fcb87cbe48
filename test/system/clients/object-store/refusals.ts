// Clusters that must not use the store say why, and nothing that a user sees has a secret.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Harness } from '../harness.ts'
import type { SeaweedFs } from './seaweedfs.ts'
import {
  assertNoSecret,
  egCli,
  objectsOf,
  runProgram,
  type Site,
  startSite,
  storeConfig,
  write,
} from './support.ts'

const SECRET_KEY = 'object_store_secret_access_key'
const PATHS = [
  '/readyz',
  '/metrics',
  '/v1/cluster',
  '/v1/cluster/alerts',
  '/v1/brokers',
  '/v1/topics',
  '/v1/topics/t',
]

export async function refusals(harness: Harness, server: SeaweedFs): Promise<void> {
  const config = { ...storeConfig(server, 'taken'), log_level: 'debug' }
  const wrongSecret = randomUUID()
  const shown = (where: string, text: string): string => {
    for (const secret of [server.secretAccessKey, wrongSecret]) assertNoSecret(where, text, secret)
    return text
  }
  const eg = async (site: Site, line: string, code?: number): Promise<string> =>
    shown(`eg-cli ${line}`, await egCli(harness, site, line, code))
  const useLocally = async ({ native }: Site): Promise<void> => {
    await native.admin().createTopic('t', { policy: { partitions: 3 } })
    await write(native.producer(), 't', ['a', 'b', 'c'])
  }
  const inspectAndStop = async (site: Site): Promise<void> => {
    for (const line of ['describe-cluster --json', 'describe-topic t --json']) await eg(site, line)
    for (const broker of site.cluster.brokers) {
      for (const path of PATHS) {
        const response = await fetch(`http://${broker.host}:${broker.httpPort}${path}`)
        assert.equal(response.status, 200, path)
        const text = shown(path, JSON.stringify([...response.headers]) + (await response.text()))
        if (path === '/metrics') assert.match(text, /object_store_errors_total/)
      }
      assert.match(shown(`the log of ${broker.name}`, broker.log()), /object store|another cluster/)
    }
    await site.cluster.stop()
  }

  // Its collector stays idle, so any change to the objects comes from another cluster.
  const owner = await startSite(harness, { ...config, object_store_delete_delay_ms: '1h' })
  await useLocally(owner)
  await eg(owner, 'backup')
  await eg(owner, 'list-backups --json')
  const { clusterId } = await owner.native.admin().describeCluster()
  const objects = await objectsOf(server, 'taken')

  const cases = [
    [{}, new RegExp(`${owner.url} belongs to another cluster, ${clusterId}`)],
    [{ [SECRET_KEY]: wrongSecret }, /403 \(SignatureDoesNotMatch\): check the secret access key/],
    [{ object_store_access_key_id: 'nobody' }, /403 .*does not know the access key id/],
  ] as const
  const refuse = async ([changes, reason]: (typeof cases)[number]): Promise<void> => {
    const site = await startSite(harness, { ...config, ...changes }, 1)
    await harness.until(`the broker logs ${reason}`, () =>
      reason.test(site.cluster.broker(0).log()),
    )
    await useLocally(site)
    assert.match(await eg(site, 'backup', 1), reason)
    await inspectAndStop(site)
  }
  // Together, because a backup retries for a minute before it fails.
  const outcomes = await Promise.allSettled(cases.map(refuse))
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  assert.deepEqual(await objectsOf(server, 'taken'), objects)
  await eg(owner, 'backup')
  await inspectAndStop(owner)

  const { [SECRET_KEY]: secret = '', ...others } = storeConfig(server, 'taken')
  const flagOf = ([key, value]: readonly string[]): string =>
    `--${key?.replaceAll('_', '-')}=${value}`
  const file = join(harness.dir, 'secret.yaml')
  writeFileSync(file, `${SECRET_KEY}: ${secret}\n`)
  for (const [flags, env] of [
    [[flagOf([SECRET_KEY, secret])], {}],
    [['--config', file], {}],
    [[], { [`EASTGUARD_${SECRET_KEY.toUpperCase()}`]: secret }],
  ] as const) {
    for (const line of ['config show', 'config show --json', 'config check --json']) {
      const words = [...line.split(' '), ...Object.entries(others).map(flagOf), ...flags]
      const { exit, text } = await runProgram(harness, 'eastguard', words, env)
      assert.equal(exit, 0, shown(line, text))
      if (line.includes('show')) assert.match(text, new RegExp(`${SECRET_KEY}\\b.{1,20}\\*{8}`))
    }
  }
}
