import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { configOf, type LoadedConfig, loadConfig } from '../../../../src/app/config/load.ts'
import { readTextFile } from '../../../../src/app/config/text-file.ts'
import { faultOf } from '../../../support/config-fault.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

function fromFiles(files: Readonly<Record<string, string>>): LoadedConfig {
  return loadConfig({ readFile: (path) => files[path] })
}

test('Kubernetes service variables are ignored, even when they are named like a key', () => {
  const env: Record<string, string> = { CLIENT_PORT: '3000' }
  for (const service of ['EASTGUARD', 'EASTGUARD_CLIENT', 'EASTGUARD_0', 'DATA', 'HTTP']) {
    env[`${service}_SERVICE_HOST`] = '10.0.0.1'
    env[`${service}_SERVICE_PORT`] = '2921'
    env[`${service}_SERVICE_PORT_NATIVE_TLS`] = '2921'
    env[`${service}_PORT`] = 'tcp://10.0.0.1:2921'
    env[`${service}_PORT_2922_UDP`] = 'udp://10.0.0.1:2922'
    env[`${service}_PORT_2922_UDP_PROTO`] = 'udp'
    env[`${service}_PORT_2921_TCP_PORT`] = '2921'
    env[`${service}_PORT_2921_TCP_ADDR`] = '10.0.0.1'
  }
  const { config, warnings } = loadConfig({ env })
  assert.deepEqual(config, configOf({ client_port: 3000 }))
  assert.deepEqual(warnings, [])
})

test('a misspelled variable is refused with the likely key, and without its value', () => {
  for (const [written, meant] of [
    ['CLIENT_PROT', 'CLIENT_PORT'],
    ['DEFAULT_RETENTION', 'DEFAULT_RETENTION_MS'],
    ['RETENTION_HOURS', 'DEFAULT_RETENTION_MS'],
    ['MEMORY', 'MEMORY_BYTES'],
    ['AUHT', 'AUTH'],
    ['TLS_CERT', 'TLS_CERT_FILE'],
  ]) {
    const fault = faultOf({ env: { [`EASTGUARD_${written}`]: '30d' } })
    assert.match(fault, new RegExp(`did you mean EASTGUARD_${meant}`))
    assert.doesNotMatch(fault, /30d/)
  }
})

test('an unrelated variable gives only a warning', () => {
  const names = 'PORT HOME PATH URL VERSION SOAK LOADS TEST_CLUSTER CHURN_TOPICS WEEK_EVERY_MS'
  for (const name of names.split(' '))
    assert.deepEqual(loadConfig({ env: { [`EASTGUARD_${name}`]: '3' } }).warnings, [
      `ignoring the unknown environment variable EASTGUARD_${name}`,
    ])
})

test('the variables of applications that share an environment file do not stop the start', () => {
  const names = `KAFKA_HOST CLIENT_HOST HTTP_HOST CLUSTER_HOST DATA_HOST URL TOPIC GROUP BROKERS
    IMAGE TAG HOSTS HOST_PATH DATA_ROOT HTTP_URL HTTP_URI HTTP_IP HTTPS_PORT CLIENT_ID CLIENT_CERT
    CLUSTER_ID KAFKA_BROKERS ACKS PARTITIONS REPLICATION_FACTOR TRANSACTIONS MAX_MESSAGE_BYTES CACHE
    TIMEOUT_MS TLS TLS_CA AUTH_FILE OIDC_TOKEN OIDC_CLIENT_ID ADMIN_PASSWORD SCHEMA_REGISTRY_PASSWORD`
  for (const name of names.split(/\s+/)) {
    const { config, warnings } = loadConfig({ env: { [`EASTGUARD_${name}`]: '3' } })
    assert.deepEqual([config, warnings.length], [configOf({}), 1], name)
  }
})

test('a typed duration that was not meant as milliseconds is refused with its likely meaning', () => {
  const readFile = (path: string) => (path === 'eastguard.yaml' ? 'undo_window_ms: 24' : undefined)
  assert.match(faultOf({ readFile }), /undo_window_ms \(file .*Write 24h/)
  assert.match(faultOf({ flags: { backup_interval_ms: '3600' } }), /Write 1h/)
  assert.match(faultOf({ env: { EASTGUARD_DEFAULT_RETENTION_MS: '604800' } }), /Write 7d/)
  assert.match(faultOf({ flags: { drain_timeout_ms: '30' } }), /Write 30s/)
  const flags = { undo_window_ms: '24ms', default_retention_ms: '86400000', flush_age_ms: '50' }
  assert.equal(loadConfig({ flags }).config.undoWindowMs, 24)
  assert.equal(configOf({ undo_window_ms: 24 }).undoWindowMs, 24)
})

test('enumerated config values ignore case, and log levels accept the names other loggers use', () => {
  const levels = ['INFO', 'Debug\r', 'WARNING', 'trace', 'FATAL']
  assert.deepEqual(
    levels.map((level) => loadConfig({ env: { LOG_LEVEL: level } }).config.logLevel),
    ['info', 'debug', 'warn', 'debug', 'error'],
  )
  for (const acks of ['ALL', -1]) assert.equal(configOf({ default_acks: acks }).defaultAcks, 'all')
})

test('the host setting accepts a bracketed IPv6 address or *', () => {
  const config = configOf({ host: '[::]', advertise_host: '[::1]' })
  assert.deepEqual([config.host, config.advertiseHost], ['::', '::1'])
  assert.equal(configOf({ host: '*' }).host, '0.0.0.0')
})

test('eastguard.yml is read unless eastguard.yaml exists', () => {
  const yml = { 'eastguard.yml': 'client_port: 1' }
  assert.equal(fromFiles(yml).config.clientPort, 1)
  const both = fromFiles({ ...yml, 'eastguard.yaml': 'client_port: 2' })
  assert.equal(both.config.clientPort, 2)
  assert.match(both.warnings.join(), /ignoring eastguard.yml/)
})

test('every line ending and Unicode encoding gives the same configuration', () =>
  inTempDir(async (dir) => {
    const configPath = join(dir, 'config')
    const expected = configOf({ rack_label: 'Zürich', join_seed_nodes: ['a:1'] })
    for (const end of ['\n', '\r\n', '\r']) {
      const text = ['# note', 'rack_label: Zürich', 'join_seed_nodes:', '  - a:1', ''].join(end)
      const utf16 = Buffer.from(`\uFEFF${text}`, 'utf16le')
      for (const content of [text, `\uFEFF${text}`, utf16, Buffer.from(utf16).swap16()]) {
        await writeFile(configPath, content)
        assert.deepEqual(loadConfig({ configPath, readFile: readTextFile }).config, expected)
      }
    }
  }))

test('a config file with a legacy encoding, pasted characters or a read error is reported', () =>
  inTempDir(async (dir) => {
    const load = (configPath: string): LoadedConfig =>
      loadConfig({ configPath, readFile: readTextFile })
    await writeFile(join(dir, 'config'), 'rack_label: Zürich', 'latin1')
    assert.match(load(join(dir, 'config')).warnings.join(), /rack_label .* not valid UTF-8/)
    assert.match(fromFiles({ 'eastguard.yaml': 'data_dir: “a”' }).warnings.join(), /curly quotes/)
    const pasted = { 'eastguard.yaml': 'host: a\nrack_label:\u00A0b' }
    assert.throws(() => fromFiles(pasted), /line 2 has a no-break space/)
    assert.throws(() => load(dir), { code: 'INVALID_CONFIG', message: /cannot be read: EISDIR/ })
  }))
