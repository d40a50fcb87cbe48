// A real Prometheus scrapes real brokers and evaluates the shipped rules. Takes about 3 minutes.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { freePort } from '../../support/broker-process.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { within } from '../../support/time.ts'
import { missing, projectFile } from './prometheus.ts'

const WAIT_MS = 240_000
const ALERT = 'ALERTS{alertname="EastGuardUnderReplicated"'

/** Returns a function that waits until a query has a result. */
async function startPrometheus(
  t: TestContext,
  targets: readonly string[],
): Promise<(query: string) => Promise<unknown>> {
  const dir = tempDir('prometheus')
  const config = {
    global: { scrape_interval: '3s', evaluation_interval: '3s' },
    rule_files: [projectFile('deploy/prometheus/alerts.yml')],
    scrape_configs: [{ job_name: 'eastguard', static_configs: [{ targets }] }],
  }
  writeFileSync(join(dir, 'config.yml'), JSON.stringify(config))
  // Prometheus 2.34, which `make test-chart` may install, does not log a port that it has chosen.
  const address = `127.0.0.1:${await freePort()}`
  const flags = [
    '--config.file=config.yml',
    '--storage.tsdb.path=data',
    `--web.listen-address=${address}`,
  ]
  const child = spawn('prometheus', flags, { cwd: dir })
  const exited = once(child, 'exit')
  t.after(async () => {
    child.kill()
    await exited
  })
  let log = ''
  child.stderr.on('data', (chunk) => {
    log += chunk
  })
  await within(WAIT_MS, 'Prometheus to start', () => {
    assert.equal(child.exitCode, null, log)
    return log.includes('Server is ready')
  })
  return (query) =>
    within(WAIT_MS, query, async () => {
      const url = `http://${address}/api/v1/query?query=${encodeURIComponent(query)}`
      const { data } = (await (await fetch(url)).json()) as { data: { result: unknown[] } }
      return data.result.length > 0
    })
}

const options = { skip: missing('prometheus'), timeout: 600_000 }

test('the under-replication alert fires and clears in Prometheus', options, async (t) => {
  await using cluster = await startCluster({ timeoutMs: 120_000 })
  await using client = new EastGuard({ seeds: cluster.seeds })
  const admin = client.admin()
  const stateOnBrokers = async (): Promise<string | undefined> =>
    (await admin.listAlerts()).find(({ name }) => name === 'UnderReplicated')?.state
  const targets = cluster.brokers.map(({ host, httpPort }) => `${host}:${httpPort}`)
  const waitFor = await startPrometheus(t, targets)
  await admin.createTopic('orders', { policy: { replicationFactor: 3 } })
  await client.producer().send({ topic: 'orders', value: 'one' })
  await waitFor('sum(up) == 3')
  await waitFor('eastguard_topic_produced_records_total{topic="orders"} > 0')
  await waitFor('histogram_quantile(0.99, eastguard_request_duration_seconds_bucket) > 0')
  await waitFor(`absent(${ALERT}})`)

  await cluster.broker(2).kill()
  await waitFor(`${ALERT},alertstate="pending"}`)
  await waitFor(`${ALERT},alertstate="firing"}`)
  await within(WAIT_MS, 'the brokers to fire', async () => (await stateOnBrokers()) === 'firing')

  await cluster.broker(2).restart()
  await waitFor(`absent(${ALERT}}) and on () sum(up) == 3`)
  await within(WAIT_MS, 'the brokers to clear', async () => (await stateOnBrokers()) === undefined)
})
