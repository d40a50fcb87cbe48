// One real broker whose listeners differ in TLS and logins.

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { TEST_CONFIG } from '../../../src/app/broker/embedded.ts'
import { startLocalServer } from '../../../src/app/broker/start.ts'
import { configOf } from '../../../src/app/config/load.ts'
import { type ClientOptions, EastGuard } from '../../../src/index.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { issue, writeCertificate } from '../../support/certificates.ts'
import { PASSWORD, secureConfig } from '../../support/secure-config.ts'
import { tempDir } from '../../support/temp-dir.ts'

test('each listener has its own certificate and logins, and reports them in metrics', async (t) => {
  const dir = tempDir('listeners')
  const ownDir = mkdtempSync(join(dir, 'own-'))
  const secure = await secureConfig(dir)
  const issuer = await issue({ name: 'outside CA' })
  const request = { name: 'outside', issuer, hosts: ['127.0.0.1'] }
  const first = await issue({ ...request, days: 30 })
  const own = { ...writeCertificate(ownDir, first), port: 0, login: ['SCRAM-SHA-512'] }
  const config = configOf({
    ...TEST_CONFIG,
    ...secure.config,
    auth: 'optional',
    data_dir: join(dir, 'data'),
    client_port: 0,
    http_port: 0,
    http_tls: 'off',
    listeners: [
      { name: 'plain', protocol: 'native', port: 0, tls: 'off' },
      { name: 'shared', protocol: 'native', port: 0 },
      { name: 'out', protocol: 'native', ...own },
      { name: 'out', protocol: 'kafka', ...own },
    ],
  })
  const hooks = { onFatal: assert.ifError }
  const broker = await startLocalServer({
    config,
    version: '0',
    log: simLog(),
    processMetrics: false,
    hooks,
  })
  t.after(() => broker.stop())
  const [plain, shared, out, kafkaOut] = (broker.named ?? []).map(
    ({ host, port }) => `${host}:${port}`,
  )
  const portSeenAt = async (seed = '', options: ClientOptions = {}): Promise<string> => {
    await using client = new EastGuard({ ...options, seeds: [seed] })
    const [self] = (await client.admin().describeCluster()).brokers
    return `${self?.host}:${self?.clientPort}`
  }
  const tls = { ca: issuer.cert }
  const credentials = { user: 'admin', password: PASSWORD, mechanism: 'SCRAM-SHA-512' } as const
  assert.equal(await portSeenAt(plain), plain)
  assert.equal(await portSeenAt(shared, { tls: { ca: secure.ca.cert } }), shared)
  assert.equal(await portSeenAt(out, { tls, credentials }), out)
  await assert.rejects(portSeenAt(out, { tls }), { code: 'AUTHENTICATION_REQUIRED' })
  await assert.rejects(
    portSeenAt(out, { tls, credentials: { ...credentials, mechanism: 'SCRAM-SHA-256' } }),
    /SCRAM-SHA-512/,
  )
  const admin = new Kafka({
    brokers: [kafkaOut ?? ''],
    ssl: tls,
    sasl: { mechanism: 'scram-sha-512', username: 'admin', password: PASSWORD },
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
  }).admin()
  await admin.connect()
  const { brokers } = await admin.describeCluster()
  const metrics = async (): Promise<string> =>
    (await fetch(`http://127.0.0.1:${broker.http?.port}/metrics`)).text()
  const connected = await metrics()
  await admin.disconnect()
  assert.equal(`${brokers[0]?.host}:${brokers[0]?.port}`, kafkaOut)
  assert.match(
    connected,
    /^eastguard_listener_connections\{listener="out",protocol="kafka"\} [1-9]/m,
  )

  writeCertificate(ownDir, await issue({ ...request, days: -1 }))
  await broker.reloadCertificates?.()
  const expiry = Date.parse(new X509Certificate(first.cert).validTo) / 1000
  const lines = (await metrics()).split('\n')
  assert.ok(
    lines.includes(`eastguard_tls_certificate_expiry_timestamp_seconds{listener="out"} ${expiry}`),
  )
  assert.deepEqual(
    lines.filter((line) => line.startsWith('eastguard_tls_reload_failing')).sort(),
    ['default"} 0', 'out"} 1', 'shared"} 0'].map(
      (end) => `eastguard_tls_reload_failing{listener="${end}`,
    ),
  )
  assert.equal(await portSeenAt(out, { tls, credentials }), out)

  writeCertificate(ownDir, await issue({ ...request, hosts: ['other.example'] }))
  await broker.reloadCertificates?.()
  assert.match(await metrics(), /^eastguard_tls_reload_failing\{listener="out"\} 1$/m)
  assert.equal(await portSeenAt(out, { tls, credentials }), out)
})
