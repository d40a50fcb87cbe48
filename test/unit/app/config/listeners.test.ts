// The `listeners` key: its forms, its defaults and what it refuses.

import assert from 'node:assert/strict'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { listenersOf } from '../../../../src/app/config/listeners.ts'
import { configOf, loadConfig } from '../../../../src/app/config/load.ts'
import { issue, writeCertificate } from '../../../support/certificates.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const dir = tempDir('listeners')
const issuer = await issue({ name: 'CA' })
const certificate = async (days = 365) =>
  writeCertificate(
    mkdtempSync(join(dir, 'tls-')),
    await issue({ name: 'broker', issuer, hosts: ['localhost'], days }),
  )
const [BROKER_FILES, OWN_FILES] = [await certificate(), await certificate()]
const CA = { tls_ca_file: join(dir, 'ca.crt') }
writeFileSync(CA.tls_ca_file, issuer.cert)
const OUT = { name: 'out', protocol: 'kafka', port: 9094 }

function resolved(entry: object, broker: object = {}) {
  const [listener] = listenersOf(configOf({ ...broker, listeners: [{ ...OUT, ...entry }] }))
  assert.ok(listener !== undefined)
  return listener
}

test('a file, a variable and a flag give the same listeners', () => {
  const expected = [{ ...OUT, tls: 'off', login: ['SCRAM-SHA-512'] }]
  const flow = '[{name: out, protocol: Kafka, port: "9094", tls: false, login: scram-sha-512}]'
  const file = `listeners:\r\n- name: out\r\n  protocol: kafka\r\n  port: 9094\r\n  tls: off\r\n  login: [SCRAM-SHA-512]\r\n`
  for (const inputs of [
    { readFile: (path: string) => (path === 'eastguard.yaml' ? file : undefined) },
    { env: { EASTGUARD_LISTENERS: JSON.stringify(expected) } },
    { env: { EASTGUARD_LISTENERS: `'${flow}'\r` } },
    { flags: { listeners: flow } },
  ])
    assert.deepEqual(
      loadConfig({ ...inputs, given: { auth: 'optional' } }).config.listeners,
      expected,
    )
  assert.deepEqual(loadConfig({ env: { LISTENERS: 'PLAINTEXT://:9092' } }).config.listeners, [])
})

test("a listener advertises its own host if it has one, and otherwise the broker's", () => {
  const broker = { host: '0.0.0.0', advertise_host: 'b1', advertise_kafka_host: 'k1' }
  for (const [entry, host] of [
    [{}, 'k1'],
    [{ protocol: 'native' }, 'b1'],
    [{ host: '::' }, 'k1'],
    [{ host: '[fd00::1]' }, 'fd00::1'],
    [{ host: '10.0.0.1', advertise_host: 'b1.example.com' }, 'b1.example.com'],
  ] as const)
    assert.equal(resolved(entry, broker).advertiseHost, host)
})

test("a listener has its own TLS files, the broker's or none, and keeps the broker's client check", () => {
  const mutual = { ...BROKER_FILES, ...CA, tls_client_auth: 'required' }
  assert.equal(resolved({}).tls, undefined)
  assert.equal(resolved({ tls: 'off' }, mutual).tls, undefined)
  assert.equal(resolved({}, mutual).tls?.cert, BROKER_FILES.tls_cert_file)
  assert.equal(resolved(OWN_FILES).tls?.cert, OWN_FILES.tls_cert_file)
  assert.deepEqual(resolved(OWN_FILES, mutual).tls, {
    cert: OWN_FILES.tls_cert_file,
    key: OWN_FILES.tls_key_file,
    ca: CA.tls_ca_file,
    requireClientCertificate: true,
    host: '127.0.0.1',
  })
  assert.equal(
    resolved({ tls_client_auth: 'optional' }, mutual).tls?.requireClientCertificate,
    false,
  )
})

test('a bad listener is refused with its name and the cause', () => {
  const auth = { auth: 'optional' }
  for (const [entry, message, broker] of [
    [{ port: undefined }, /^listeners \(options\), listener out: port is missing$/],
    [{ port: 70_000 }, /port is 70000: expected a port number/],
    [{ protocol: 'SSL' }, /protocol is "SSL": expected one of native, kafka/],
    [{ name: 'Default' }, /expected another name/],
    [{ name: 'a b' }, /listener number 1: name is "a b"/],
    [{ advertised_host: 'x' }, /no key advertised_host; did you mean advertise_host/],
    [{ advertise_host: 'b1:9094' }, /without a scheme or port/],
    [{ advertise_host: '0.0.0.0' }, /a host that clients can connect to/],
    [{ port: 2921 }, /^client_port and the port of listener out are both 2921$/],
    [{ tls: 'on' }, /^listener out: TLS needs both tls_cert_file and tls_key_file$/],
    [{ tls_cert_file: OWN_FILES.tls_cert_file }, /needs both/, BROKER_FILES],
    [{ tls_client_auth: 'required' }, /needs both/],
    [{ ...OWN_FILES, tls_client_auth: 'required' }, /set tls_ca_file/],
    [{ ...OWN_FILES, tls: 'off' }, /tls is off: remove tls_cert_file, tls_key_file/],
    [{ ...OWN_FILES, tls_key_file: BROKER_FILES.tls_key_file }, /listener out: .*does not match/],
    [
      { tls_key_file: issuer.key },
      /tls_key_file is not shown: expected the path of a file, not its content$/,
    ],
    [{ login: ['SCRAM-SHA-256'] }, /login is set, but auth is off/],
    [{ login: [] }, /login is \[\]: expected one or more of/, auth],
    [{ login: null }, /login is null/, auth],
    [{ login: ['GSSAPI'] }, /expected one or more of SCRAM/, auth],
    [{ login: ['PLAIN'] }, /login by PLAIN needs TLS/, auth],
    [{ login: ['OAUTHBEARER'], tls: 'off' }, /OAUTHBEARER needs TLS/, { ...auth, ...BROKER_FILES }],
    [{ ...OWN_FILES, login: ['certificate'] }, /certificate needs tls_ca_file/, auth],
  ] as const)
    assert.throws(() => resolved(entry, broker), { code: 'INVALID_CONFIG', message })
})

test('a bad list of listeners, or a key that contradicts it, is refused', () => {
  const many = Array.from({ length: 17 }, (_, i) => ({ ...OUT, name: `l${i}`, port: 0 }))
  const mutual = { ...BROKER_FILES, ...CA, tls_client_auth: 'required' }
  for (const [config, message] of [
    [{ listeners: 'PLAINTEXT://:9092' }, /expected a list of maps, such as/],
    [{ listeners: OUT }, /expected a list of maps/],
    [{ listeners: '[{name: out' }, /not valid JSON or YAML: line 1/],
    [{ listeners: '[{name:out}]' }, /put a space after the colon/],
    [{ listeners: many }, /at most 16/],
    [
      { listeners: [OUT, { ...OUT, name: 'OUT', port: 1 }] },
      /another kafka listener has this name/,
    ],
    [{ listeners: [OUT, { ...OUT, name: 'in', host: '*' }] }, /are both 9094/],
    [{ listeners: [OUT], client_port: 'off' }, /add a native listener/],
    [{ http_tls: 'on' }, /set tls_cert_file/],
    [{ ...mutual, http_tls: 'off', http_api: 'true' }, /but tls_client_auth is required/],
  ] as const)
    assert.throws(() => configOf(config), { code: 'INVALID_CONFIG', message })
  const apart = [OUT, { ...OUT, protocol: 'native', host: '127.0.0.2' }]
  assert.equal(configOf({ listeners: apart, client_port: 'off' }).listeners.length, 2)
})

test('an open listener and an expired certificate get warnings', async () => {
  const warnings = (entry: object): string =>
    loadConfig({ given: { auth: 'optional', listeners: [{ ...OUT, ...entry }] } }).warnings.join()
  assert.match(warnings({ host: '*' }), /listener out: .*no authentication is required/)
  const closed = { host: '*', login: ['SCRAM-SHA-256'] }
  assert.match(warnings(closed), /listener out: it advertises 127.0.0.1/)
  assert.doesNotMatch(warnings({ ...closed, advertise_host: 'b1' }), /listener out/)
  assert.match(warnings({ ...OWN_FILES, advertise_host: 'b1' }), /does not cover b1/)
  assert.match(
    warnings(await certificate(-1)),
    /listener out: the certificate "CN=broker" .* expired on/,
  )
})
