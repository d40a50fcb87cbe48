// TLS end to end: the certificate script, the configuration, the SDK, HTTP and eg-cli.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, statSync } from 'node:fs'
import { get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { createServer } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { configOf, loadConfig } from '../../../src/app/config/load.ts'
import { takeTlsFlags, tlsFromFlags } from '../../../src/cli/tls-flags.ts'
import { type ClientOptions, EastGuard } from '../../../src/index.ts'
import { nodeHttps } from '../../../src/io/http/node-http.ts'
import { ServerCertificate } from '../../../src/io/tls/server-certificate.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { startBroker } from '../../../src/testing.ts'
import { issue, writeCertificate } from '../../support/certificates.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { within } from '../../support/time.ts'

const dir = tempDir('tls')
const path = (name: string): string => join(dir, name)
const read = (name: string): string => readFileSync(path(name), 'utf8')
const node = (script: string, ...args: string[]) =>
  promisify(execFile)(process.execPath, [fileURLToPath(new URL(script, import.meta.url)), ...args])

await node('../../../../scripts/make-certs.mjs', dir, '--client', 'billing')
const ca = read('ca.crt')
const billing = { cert: read('client-billing.crt'), key: read('client-billing.key') }
const FILES = { tls_cert_file: path('broker.crt'), tls_key_file: path('broker.key') }
const otherCa = await issue({ name: 'other CA' })

function httpsGet(port: number, options: object): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = { host: '127.0.0.1', port, path: '/metrics', agent: false, ...options }
    get(request, (response) => resolve(text(response))).on('error', reject)
  })
}

/** The message of the client's first connection failure. */
function firstFailure(address: string, tls: ClientOptions['tls']): Promise<string> {
  return new Promise((resolve) => {
    const debug = (message: string): void =>
      queueMicrotask(() => resolve(client.close().then(() => message)))
    const client = new EastGuard({ seeds: [address], tls, log: { ...simLog(), debug } })
    client
      .admin()
      .listTopics()
      .then(
        () => debug('connected'),
        () => {},
      )
  })
}

test('a broker with mutual TLS serves the SDK, HTTP and eg-cli, and explains refusals', async (t) => {
  assert.equal(statSync(path('ca.key')).mode & 0o077, 0)
  const config = { ...FILES, tls_ca_file: path('ca.crt'), tls_client_auth: 'required' }
  const broker = await startBroker({ config })
  const { address } = broker
  const client = new EastGuard({ seeds: [address], tls: { ca, ...billing } })
  t.after(() => client.close().then(() => broker.stop()))
  await client.admin().createTopic('orders')
  const value = 'payment '.repeat(50_000)
  await client.producer().send({ topic: 'orders', value })
  for await (const record of client.consumer({ topic: 'orders', from: 'earliest' })) {
    assert.equal(Buffer.from(record.value ?? []).toString(), value)
    break
  }
  assert.match(await httpsGet(broker.httpPort, { ca, ...billing }), /eastguard_/)
  await assert.rejects(httpsGet(broker.httpPort, { ca }))
  assert.match(await (await fetch(`http://127.0.0.1:${broker.httpPort}`)).text(), /use https/)
  const { stdout } = await node(
    '../../../bin/eg-cli.js',
    `--tls-ca-file=${path('ca.crt')}`,
    '--seeds',
    address,
    'list-topics',
    '--tls-cert-file',
    path('client-billing.crt'),
    '--tls-key-file',
    path('client-billing.key'),
  )
  assert.match(stdout, /orders/)

  assert.match(await firstFailure(address, false), /the broker requires TLS/)
  assert.match(await firstFailure(address, { ca }), /requires a client certificate/)
  const untrusted = await issue({ name: 'billing', issuer: otherCa })
  assert.match(await firstFailure(address, { ca, ...untrusted }), /rejected the client certificate/)
})

test('a connection that a starting broker closes is blamed on a certificate only if the client has one', async (t) => {
  const certificate = { cert: read('broker.crt'), key: read('broker.key') }
  const server = createServer(certificate, (socket) => socket.destroy()).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  assert.match(await firstFailure(address, { ca }), /it may be starting(?!.*certificate)/)
  assert.match(await firstFailure(address, { ca, ...billing }), /it may be starting.*certificate/)
})

test('a TLS client reports that the broker does not use TLS', async (t) => {
  const broker = await startBroker()
  t.after(() => broker.stop())
  assert.match(await firstFailure(broker.address, { ca }), /not use TLS/)
})

test('changed TLS files are reloaded, and partly replaced ones are not', async (t) => {
  const own = mkdtempSync(path('reload-'))
  const old = { cert: read('broker.crt'), key: read('broker.key') }
  const { tls_cert_file: cert, tls_key_file: key } = writeCertificate(own, old)
  const [clock, log] = [new SimClock(), simLog()]
  const polls = t.mock.method(clock, 'after').mock
  const poll = (): Promise<unknown> => {
    const before = polls.callCount()
    polls.calls.at(-1)?.arguments[1]()
    return within(10_000, 'the next poll is scheduled', () => polls.callCount() > before)
  }
  const files = { cert, key, ca: path('ca.crt'), requireClientCertificate: false }
  const listener = await nodeHttps(new ServerCertificate('default', files, clock, log)).serve(
    { host: '127.0.0.1', port: 0 },
    async ({ tls }) => ({
      status: 200,
      contentType: 'text/plain',
      body: tls?.clientCertificate?.commonName ?? 'anonymous',
    }),
  )
  t.after(() => listener.close())
  const { port } = listener.address
  const next = await issue({ name: 'broker', issuer: otherCa, hosts: ['127.0.0.1'], days: 3 })
  writeCertificate(own, { ...old, cert: next.cert })
  await poll()
  assert.equal(await httpsGet(port, { ca, ...billing }), 'billing')
  writeCertificate(own, next)
  await poll()
  assert.equal(await httpsGet(port, { ca: otherCa.cert }), 'anonymous')
  assert.match(JSON.stringify(log.lines), /does not match.*reloaded.*expires soon/)
})

test('an invalid TLS configuration names the configuration key and the cause', () => {
  for (const [config, message] of [
    [{ tls_ca_file: path('ca.crt') }, /needs both tls_cert_file and tls_key_file/],
    [{ ...FILES, tls_client_auth: 'required' }, /set tls_ca_file/],
    [{ ...FILES, tls_cert_file: path('missing') }, /tls_cert_file cannot be read.*missing/],
    [{ ...FILES, tls_key_file: path('ca.key') }, /tls_key_file.*does not match/],
    [{ ...FILES, tls_key_file: path('ca.crt') }, /not a PEM private key/],
    [
      { ...FILES, tls_key_file: billing.key },
      /^tls_key_file is not shown \(options\): expected the path of a file, not its content$/,
    ],
    [{ ...FILES, tls_ca_file: path('ca.key') }, /tls_ca_file.*no PEM certificate/],
  ] as const) {
    assert.throws(() => configOf(config), { code: 'INVALID_CONFIG', message })
  }
  assert.equal(loadConfig({ env: { TLS_CERT_FILE: 'of-another-program' } }).config.tlsCertFile, '')
})

test('invalid SDK TLS options are refused without revealing the private key', async () => {
  for (const [tls, message] of [
    [billing.key, /^tls is of type string; true or an object is needed$/],
    [{ ca: 'ca.crt' }, /not its name/],
    [{ ca: [] }, /no PEM certificate/],
    [{ caFile: 'ca.crt' }, /caFile/],
    [{ cert: billing.cert }, /set together/],
    [{ rejectUnauthorized: 0 }, /true or false/],
    [await issue({ name: 'old', issuer: otherCa, days: -1 }), /expired on/],
  ] as const) {
    assert.throws(() => new EastGuard({ tls } as ClientOptions), {
      code: 'INVALID_ARGUMENT',
      message,
    })
  }
})

test("eg-cli takes TLS settings from flags and client environment variables, not the broker's", () => {
  assert.deepEqual(takeTlsFlags(['--tls', 'publish', '--', '--tls-insecure']), {
    flags: { '--tls': 'true' },
    rest: ['publish', '--', '--tls-insecure'],
  })
  assert.equal(tlsFromFlags({}, { EASTGUARD_CLIENT_TLS: '0', EASTGUARD_TLS_CA_FILE: 'x' }), false)
  const env = { EASTGUARD_CLIENT_TLS_CA_FILE: path('ca.crt'), EASTGUARD_CLIENT_TLS_INSECURE: 'no' }
  const options = tlsFromFlags({}, env)
  assert.ok(options !== false && options.ca === ca && options.rejectUnauthorized === true)
  assert.throws(() => tlsFromFlags({ '--tls-ca-file': '' }, env), /--tls-ca-file.*does not exist/)
  assert.deepEqual(loadConfig({ env }).warnings, [])
})
