import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONFIG_KEYS, camelKey, keySpec } from '../../../../src/app/config/key.ts'
import {
  type ConfigInputs,
  configOf,
  defaultPolicy,
  loadConfig,
} from '../../../../src/app/config/load.ts'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { parseDuration, parseSize } from '../../../../src/base/units.ts'
import { SHARDS_MAX } from '../../../../src/model/cluster/swim.ts'
import { faultOf } from '../../../support/config-fault.ts'
import { fc } from '../../../support/fast-check.ts'

const yaml = (text: string) => (path: string) => (path === 'eastguard.yaml' ? text : undefined)

test('every config key has its default when no source sets it', () => {
  const { config, sources, warnings } = loadConfig({ machineName: 'box' })
  assert.equal(config.dataDir, './data')
  assert.equal(config.clientPort, 2921)
  assert.equal(config.walFileBytes, 64 * 1024 * 1024)
  assert.equal(config.defaultRetentionMs, 7 * 24 * 3600 * 1000)
  assert.equal(config.defaultRetentionBytes, -1)
  assert.deepEqual(config.joinSeedNodes, [])
  assert.equal(config.advertiseHost, '127.0.0.1')
  assert.equal(config.hostLabel, 'box')
  assert.deepEqual(warnings, [])
  for (const key of CONFIG_KEYS) assert.equal(sources[key].kind, 'default')
})

test('config precedence is flag, prefixed variable, bare variable, file, default', () => {
  const port = fc.option(fc.integer({ min: 1, max: 65_535 }), { nil: undefined })
  const sources = fc.record({ flag: port, prefixed: port, bare: port, file: port })
  fc.assert(
    fc.property(sources, ({ flag, prefixed, bare, file }) => {
      const { config, sources } = loadConfig({
        flags: flag === undefined ? {} : { cluster_port: String(flag) },
        env: { EASTGUARD_CLUSTER_PORT: prefixed?.toString(), CLUSTER_PORT: bare?.toString() },
        readFile: yaml(file === undefined ? '' : `cluster_port: ${file}`),
      })
      assert.equal(config.clusterPort, flag ?? prefixed ?? bare ?? file ?? 2922)
      const where =
        flag !== undefined
          ? '--cluster-port'
          : prefixed !== undefined
            ? 'EASTGUARD_CLUSTER_PORT'
            : bare !== undefined
              ? 'CLUSTER_PORT'
              : file !== undefined
                ? 'eastguard.yaml'
                : 'default'
      assert.equal(sources.cluster_port.where, where)
    }),
  )
})

test('the HOST variable is ignored, and EASTGUARD_HOST sets the host', () => {
  assert.equal(loadConfig({ env: { HOST: 'shell' } }).config.host, '127.0.0.1')
  assert.equal(loadConfig({ env: { EASTGUARD_HOST: '::1' } }).config.host, '::1')
})

test('a YAML file with ports, hosts, vnodes_per_node and seeds is loaded', () => {
  const { config, warnings } = loadConfig({
    readFile: yaml(
      'client_port: 2921\ncluster_port: 2922\ndata_port: 2923\nhost: "0.0.0.0"\nadvertise_host: "127.0.0.1"\nvnodes_per_node: 256\njoin_seed_nodes:\n  - "127.0.0.1:2922"\n',
    ),
  })
  assert.deepEqual(config.joinSeedNodes, ['127.0.0.1:2922'])
  assert.equal(config.advertiseHost, '127.0.0.1')
  assert.match(warnings.join(), /serves only this machine/)
})

test('a broker with a wildcard host advertises the machine name', () => {
  const { config } = loadConfig({ flags: { host: '0.0.0.0' }, machineName: 'box' })
  assert.equal(config.advertiseHost, 'box')
})

test('the error for an unknown config key gives its value, its source and a suggestion', () => {
  assert.match(
    faultOf({ readFile: yaml('clientport: 3000') }),
    /clientport \(file eastguard.yaml\).*did you mean client_port/,
  )
  assert.match(faultOf({ flags: { nonsense: 'x' } }), /--nonsense/)
})

test('invalid config values are reported together, each with its key, source and allowed values', () => {
  const message = faultOf({
    flags: { client_port: '70000' },
    env: { WAL_FILE_BYTES: 'plenty', EASTGUARD_LOG_LEVEL: 'loud' },
    readFile: yaml('cache_bytes: null\nhost: 5'),
  })
  assert.match(message, /client_port is "70000" \(command line, --client-port\): .*0 to 65535/)
  assert.match(message, /wal_file_bytes is "plenty" \(environment, WAL_FILE_BYTES\)/)
  assert.match(message, /log_level is "loud" .*debug, info, warn, error/)
  assert.match(message, /cache_bytes is null \(file eastguard.yaml\)/)
  assert.match(message, /host is 5/)
})

test('the error for a malformed seed quotes it and gives the expected host:port form', () => {
  for (const seed of ['127.0.0.1:99999', '127.0.0.1:0', 'a:b:c']) {
    const message = faultOf({ flags: { join_seed_nodes: seed } })
    assert.ok(message.includes(`'${seed}'`), message)
    assert.match(message, /host:port with a port from 1 to 65535 is needed/)
  }
})

test('a config file must exist if named, be valid YAML and hold a mapping', () => {
  assert.match(faultOf({ configPath: 'no.yaml', readFile: () => undefined }), /no.yaml does not/)
  assert.match(faultOf({ readFile: yaml('- a\n- b') }), /keys and values/)
  assert.match(faultOf({ readFile: yaml('a: [') }), /not valid YAML/)
})

test('metadata_shards accepts the maximum shard count and refuses more', () => {
  const { config } = loadConfig({ flags: { metadata_shards: String(SHARDS_MAX) } })
  assert.equal(config.metadataShards, SHARDS_MAX)
  assert.match(faultOf({ flags: { metadata_shards: String(2 * SHARDS_MAX) } }), /metadata_shards/)
})

test('broker names and labels are limited to the length that the inter-broker protocol carries', () => {
  for (const name of ['ä'.repeat(33), `pool-${'n'.repeat(240)}`]) {
    const flags = { display_name: `${name}1`, host_label: `${name}1`, rack_label: `${name}2` }
    const { displayName, hostLabel, rackLabel } = loadConfig({ flags }).config
    assert.ok(Buffer.byteLength(hostLabel) <= 64 && name.startsWith(hostLabel.slice(0, -9)))
    assert.equal(displayName, hostLabel)
    assert.notEqual(rackLabel, hostLabel)
  }
  const longest = 'h'.repeat(64)
  assert.equal(loadConfig({ flags: { host_label: longest } }).config.hostLabel, longest)
  assert.match(faultOf({ flags: { advertise_host: 'h'.repeat(254) } }), /advertise_host has 254/)
  const { config } = loadConfig({ machineName: 'm'.repeat(100) })
  assert.equal(config.displayName, 'm'.repeat(64))
  assert.equal(config.hostLabel, config.displayName)
})

test('config values that contradict one another are refused', () => {
  assert.match(faultOf({ flags: { unflushed_bytes_max: '256MiB' } }), /less than cache_bytes/)
  assert.match(faultOf({ flags: { http_port: '2921' } }), /both 2921/)
  assert.match(faultOf({ flags: { default_min_insync_replicas: '5' } }), /at most/)
  assert.match(faultOf({ flags: { lease_ttl_ms: '750' } }), /replica_ack_timeout_ms is 750: .*750/)
  assert.match(faultOf({ flags: { lease_sync_ms: '500' } }), /a quarter of lease_ttl_ms, 2000/)
  assert.throws(() => configOf({ block_bytes: 2 ** 28 }), { code: 'INVALID_CONFIG' })
})

test('sizes and durations are parsed with units such as 64MiB and 30s', () => {
  assert.deepEqual(
    ['64MiB', '1GB', '512', '1.5KiB', '-1', 7].map(parseSize),
    [67_108_864, 1_000_000_000, 512, 1536, -1, 7],
  )
  assert.deepEqual(
    ['1h', '30s', '250ms', '2min', '7d', '10'].map(parseDuration),
    [3_600_000, 30_000, 250, 120_000, 604_800_000, 10],
  )
  for (const bad of ['', 'MiB', '1 parsec', '0.3', '1e400']) {
    assert.equal(parseSize(bad), undefined)
    assert.equal(parseDuration(bad), undefined)
  }
})

test('every numeric key keeps each value in its range, unless another key contradicts it [long]', () => {
  for (const key of CONFIG_KEYS) {
    const { kind, least = 0, most = Number.MAX_SAFE_INTEGER } = keySpec(key)
    if (kind !== 'size' && kind !== 'duration' && kind !== 'integer') continue
    const unit = { size: 'B', duration: 'ms', integer: '' }[kind]
    for (const value of [least, least + 1, Math.floor((least + most) / 2), most]) {
      const flags = { [key]: `${value}${unit}` }
      try {
        assert.equal(Reflect.get(loadConfig({ flags }).config, camelKey(key)), value, key)
      } catch (error) {
        if (!(error instanceof EastGuardError)) throw error
        const others = CONFIG_KEYS.filter((other) => other !== key)
        assert.ok(
          others.some((other) => error.message.includes(other)),
          error.message,
        )
      }
    }
  }
})

test('size and duration keys accept -1 only if they may be unlimited', () => {
  for (const key of CONFIG_KEYS) {
    const { kind, unlimited } = keySpec(key)
    if (kind !== 'size' && kind !== 'duration') continue
    if (unlimited === true) loadConfig({ flags: { [key]: '-1' } })
    else assert.match(faultOf({ flags: { [key]: '-1' } }), new RegExp(`^${key} is "-1"`))
  }
})

test('default_acks sets the acks of new topics, and may be a number in a YAML file', () => {
  const acksOf = (inputs: ConfigInputs): string =>
    defaultPolicy(loadConfig(inputs).config, 3).acksDefault
  assert.equal(acksOf({}), 'all')
  for (const acks of ['0', '1']) {
    assert.equal(acksOf({ flags: { default_acks: acks } }), acks)
    assert.equal(acksOf({ readFile: yaml(`default_acks: ${acks}`) }), acks)
  }
})

test('a line that YAML has folded into an invalid value is shown without its own value', () => {
  const fault = faultOf({ given: { auth: 'required admin_password=hunter2' } })
  assert.match(fault, /auth is "required admin_password=\.\.\."/)
})
