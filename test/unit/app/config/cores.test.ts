import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { coreConfig, coreNumber } from '../../../../src/app/config/cores.ts'
import { CONFIG_KEYS, camelKey, keySpec } from '../../../../src/app/config/key.ts'
import { configOf, loadConfig } from '../../../../src/app/config/load.ts'
import { cpuQuota, memoryLimit } from '../../../../src/app/config/resource-limits.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { faultOf } from '../../../support/config-fault.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const GIB = 1024 * MIB

test('with one core, the configuration of the core is that of the server', () => {
  const config = configOf({ kafka_port: 9092, memory_bytes: 1_000_000_001 })
  assert.equal(config.cores, 1)
  assert.deepEqual(coreConfig(config, 0), config)
  assert.equal(loadConfig({ env: { CORES: '8' } }).config.cores, 1)
})

test('each core adds the step to every port but http_port, and has its own name and directories', () => {
  const portKeys = CONFIG_KEYS.filter((key) => keySpec(key).kind === 'port')
  const config = configOf({
    ...Object.fromEntries(portKeys.map((key, i) => [key, 3000 + i])),
    cores: 3,
    core_port_step: 100,
    data_dir: '/data',
    wal_dir: '/wal',
    display_name: 'east',
    listeners: [
      { name: 'out', protocol: 'kafka', port: 9094, advertise_port: 30_094 },
      { name: 'any', protocol: 'native', port: 0 },
    ],
  })
  const third = coreConfig(config, 2)
  for (const [i, key] of portKeys.entries()) {
    const port = (third as Record<string, unknown>)[camelKey(key)]
    assert.equal(port, key === 'http_port' ? -1 : 3200 + i, key)
  }
  assert.deepEqual(third.listeners, [
    { name: 'out', protocol: 'kafka', port: 9294, advertise_port: 30_294 },
    { name: 'any', protocol: 'native', port: 0 },
  ])
  assert.deepEqual(
    [third.displayName, third.dataDir, third.walDir],
    ['east/3', '/data/core-3', '/wal/core-3'],
  )
  const { kafkaPort, advertiseClientPort, walDir } = coreConfig(configOf({ cores: 2 }), 1)
  assert.deepEqual([kafkaPort, advertiseClientPort, walDir], [-1, 0, ''])
})

test('ports that clash between cores, or do not exist, are refused', () => {
  const fault = (given: Record<string, unknown>): string =>
    faultOf({ given: { cores: 3, ...given } })
  assert.match(
    fault({ http_port: 2941 }),
    /^http_port of core 1 and client_port of core 3 are both 2941/,
  )
  assert.match(
    fault({ kafka_port: 9092, listeners: [{ name: 'out', protocol: 'kafka', port: 9102 }] }),
    /^the port of listener out of core 1 and kafka_port of core 2 are both 9102/,
  )
  assert.match(
    fault({ advertise_client_port: 4000, advertise_data_port: 4020 }),
    /^data_port of core 1 and client_port of core 3 are both advertised as 4020/,
  )
  assert.match(fault({ advertise_data_port: 65_520 }), /^data_port of core 3 would be 65540/)
  loadConfig({
    given: { cores: 64, kafka_port: 9092, walrus_port: 9091 },
    availableBytes: 64 * GIB,
  })
})

test('the memory keys are totals, and each core sizes its budgets from its share', () => {
  const share = (given: Record<string, unknown>, availableBytes = 64 * GIB): number[] => {
    const core = coreConfig(loadConfig({ given, availableBytes }).config, 0)
    return [core.memoryBytes / MIB, core.cacheBytes / MIB]
  }
  assert.deepEqual(share({ cores: 4, memory_bytes: '8GiB' }), [2048, 256])
  assert.deepEqual(share({ cores: 4, memory_bytes: '8GiB', cache_bytes: '400MiB' }), [2048, 100])
  assert.deepEqual(share({ cores: 2 }), [1024, 109])
  assert.deepEqual(share({ cores: 8 }), [1024, 109])
  assert.deepEqual(share({ cores: 8 }, 4 * GIB), [512, 36])
  assert.match(
    faultOf({ given: { cores: 4, memory_bytes: '256MiB' } }),
    /^for each of 4 cores, memory_bytes is 67108864: at least/,
  )
  assert.match(
    loadConfig({ given: { cores: 4, memory_bytes: '1GiB' } }).warnings.join(),
    /for each of 4 cores, memory_bytes is 256MiB: below 512MiB/,
  )
})

test('auto follows the CPUs and the memory, and never lowers the count', () => {
  const dir = tempDir('cores')
  const auto = (availableCpus: number, gib: number, more: object = {}): number =>
    loadConfig({
      given: { cores: 'Auto', data_dir: dir, ...more },
      availableCpus,
      availableBytes: gib * GIB,
    }).config.cores
  assert.deepEqual(
    [auto(8, 64), auto(2.5, 64), auto(0.5, 64), auto(8, 2), auto(200, 512)],
    [8, 2, 1, 3, 64],
  )
  assert.equal(auto(8, 64, { memory_bytes: '2GiB' }), 4)
  for (const name of ['core-2', 'core-3', 'removed-core-4-5be0c2d7']) mkdirSync(join(dir, name))
  assert.deepEqual([auto(1, 64), auto(4, 64)], [3, 4])
  assert.match(faultOf({ given: { cores: 0 } }), /expected a whole number, 1 to 64, or auto/)
})

const cgroups = (own: string, files: Record<string, string>) => (path: string) =>
  path === '/proc/self/cgroup' ? own : (files[path.replace('/sys/fs/cgroup', '')] ?? '')

test('the memory limit is the lowest hard limit of a cgroup and its parents', () => {
  const limit = (own: string, files: Record<string, string>) => memoryLimit(cgroups(own, files))
  assert.equal(limit('', {}), Infinity)
  const unit = { '/a.slice/b/memory.max': 'max\n', '/a.slice/b/memory.low': '5\n' }
  assert.equal(limit('0::/a.slice/b\n', unit), Infinity)
  for (const file of ['/a.slice/memory.max', '/a.slice/memory.high', '/memory.max'])
    assert.equal(limit('0::/a.slice/b\n', { ...unit, [file]: '2147483648\n' }), 2 ** 31)
  const v1 = {
    '/memory/a/b/memory.limit_in_bytes': '9223372036854771712\n',
    '/memory/a/b/memory.soft_limit_in_bytes': '1000\n',
    '/memory/a/memory.limit_in_bytes': '2000\n',
  }
  assert.equal(limit('4:memory:/a/b\n0::/\n', v1), 2000)
  const hiddenParent = { '/memory/memory.stat': 'rss 1\nhierarchical_memory_limit 3000\n' }
  assert.equal(limit('4:memory:/docker/1f\n', hiddenParent), 3000)
})

test('the CPU quota is the lowest of a cgroup and its parents', () => {
  const quota = (own: string, files: Record<string, string>) => cpuQuota(cgroups(own, files))
  assert.equal(quota('', {}), Infinity)
  assert.equal(quota('0::/\n', { '/cpu.max': 'max 100000\n' }), Infinity)
  assert.equal(quota('0::/\n', { '/cpu.max': '250000 100000\n' }), 2.5)
  assert.equal(
    quota('0::/a/b\n', { '/a/cpu.max': '200000 100000\n', '/a/b/cpu.max': '400000 100000\n' }),
    2,
  )
  const v1 = (us: string) => ({ '/cpu/cpu.cfs_quota_us': us, '/cpu/cpu.cfs_period_us': '50000\n' })
  assert.equal(quota('5:cpuset:/x\n4:cpu,cpuacct:/docker/1f\n', v1('150000\n')), 3)
  assert.equal(quota('4:cpu,cpuacct:/\n', v1('-1\n')), Infinity)
})

test("the further cores of a numbered server leave the other servers' numbers free", () => {
  assert.equal(coreNumber(configOf({ node_number: 7 }), 2), 20_007)
  assert.equal(coreNumber(configOf({ display_name: 'broker-3' }), 1), 10_003)
  assert.equal(coreNumber(configOf({ display_name: 'east' }), 1), undefined)
})

test('a seed list must not name a further core of the same server', () => {
  const hosts = { host: '0.0.0.0', advertise_host: 'east', advertise_cluster_port: 4000 }
  const load = (cores: number, seed: string) =>
    configOf({ ...hosts, cores, join_seed_nodes: [seed] })
  for (const seed of ['east:4020', 'localhost:2942']) {
    assert.throws(() => load(3, seed), /core 3 of this server: list only the first core/)
    load(1, seed)
  }
  for (const seed of ['east:4000', 'west:4020', 'west:2942']) load(3, seed)
})
