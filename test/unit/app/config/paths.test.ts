import assert from 'node:assert/strict'
import { test } from 'node:test'
import { authOptions } from '../../../../src/app/config/auth.ts'
import { configOf, type LoadedConfig, loadConfig } from '../../../../src/app/config/load.ts'
import { ROOT_BYTES_MAX } from '../../../../src/io/disk/file-disk.ts'
import { deepPath } from '../../../support/temp-dir.ts'

const VARIABLES = { HOME: '/home/app', VOLUME: '/mnt/a$b', EMPTY: '' }

function withDataDir(written: string, existing: readonly string[] = []): LoadedConfig {
  const env = { ...VARIABLES, EASTGUARD_DATA_DIR: written }
  return loadConfig({ env, exists: (path) => existing.includes(path) })
}

test('a path is expanded as a shell would, without quotes or a carriage return', () => {
  for (const [written, path] of [
    ['~/data', '/home/app/data'],
    ['~', '/home/app'],
    ['${HOME}/data', '/home/app/data'],
    ['$VOLUME/data', '/mnt/a$b/data'],
    ['/var/data\r', '/var/data'],
    ['"~/my data" \r', '/home/app/my data'],
    ['/var/~/100%/a$', '/var/~/100%/a$'],
  ] as const) {
    const { config, warnings } = withDataDir(written)
    assert.deepEqual([config.dataDir, warnings], [path, []], written)
  }
})

test('a path that cannot be expanded is refused with the cause', () => {
  for (const [written, message] of [
    ['${UNSET}/data', /data_dir is .*EASTGUARD_DATA_DIR.*the variable UNSET is not set/],
    ['$EMPTY/data', /the variable EMPTY is not set/],
    ['\r', /expected a path$/],
    ['~other/data', /only '~\/' is expanded/],
    ['${VOLUME:-/tmp}/data', /variables are written as/],
    ['$(pwd)/data', /variables are written as/],
    ['%USERPROFILE%/data', /variables are written as/],
  ] as const)
    assert.throws(() => withDataDir(written), { code: 'INVALID_CONFIG', message }, written)
})

test('a directory that exists under the literal name is still used, with a warning', () => {
  for (const written of ['~/data', '${UNSET}/data', '/var/data\r']) {
    const { config, warnings } = withDataDir(written, [written, '/home/app/data', '/var/data'])
    assert.equal(config.dataDir, written)
    assert.match(warnings.join(), /^data_dir: using .* exists under that literal name/)
  }
})

test('the paths of the configuration file and of key files are expanded too', () => {
  const files: Record<string, string> = {
    '/home/app/broker.yaml': 'cluster_key_file: ~/key',
    '/home/app/key': 'k'.repeat(16),
  }
  const { clusterKeys } = loadConfig({
    env: VARIABLES,
    configPath: '~/broker.yaml',
    readFile: (path) => files[path],
    exists: (path) => path in files,
  })
  assert.equal(clusterKeys.length, 1)
})

test('a carriage return after any variable is ignored, except in a secret', () => {
  const env = {
    EASTGUARD_HOST: '127.0.0.2',
    HOST_LABEL: 'a',
    KAFKA_PORT: 'off',
    CLIENT_PORT: '3000',
    RACK_LABEL: '',
  }
  const saved = Object.fromEntries(Object.entries(env).map(([name, text]) => [name, `${text}\r`]))
  assert.deepEqual(loadConfig({ env: saved }).config, loadConfig({ env }).config)
  const { config, warnings } = loadConfig({ env: { CLUSTER_KEY: `${'k'.repeat(16)}\r` } })
  assert.equal(config.clusterKey.length, 17)
  assert.deepEqual(warnings, ['cluster_key ends with a line break, which counts as part of it'])
})

test('a secret that is given in place of the name of its file is not repeated', () => {
  for (const secret of ['/Zm9v/YmFyYmF6cXV4MTIzNA==', 'pa$sword-of-the-cluster']) {
    const flags = { cluster_key_file: secret }
    assert.throws(
      () => loadConfig({ flags, readFile: () => undefined, exists: () => false }),
      ({ message }: Error) => message.includes('cluster_key_file') && !/Zm9v|sword/.test(message),
    )
  }
  const config = configOf({ auth: 'required', admin_password_file: 'correct horse' })
  assert.throws(() => authOptions(config), {
    message: /^the file \*+ \(admin_password_file\) cannot be used: the file does not exist$/,
  })
})

test('a data_dir that leaves no room for the files of a long topic name is refused', () => {
  const deepest = deepPath('/é', ROOT_BYTES_MAX)
  assert.equal(withDataDir(deepest).config.dataDir, deepest)
  assert.throws(() => withDataDir(`${deepest}x`), /data_dir has \d+ bytes.*shorter symbolic link/)
})

test('wal_dir is expanded like data_dir, and must lie outside it', () => {
  const walDirOf = (path: string): string =>
    loadConfig({
      given: { data_dir: '/srv/data', wal_dir: path },
      env: { FAST: '/mnt/fast' },
      exists: () => false,
    }).config.walDir
  assert.equal(walDirOf('${FAST}/wal'), '/mnt/fast/wal')
  assert.equal(walDirOf('/srv/data-wal'), '/srv/data-wal')
  for (const path of ['/srv/data', '/srv/data/', '/srv/x/../data/wal'])
    assert.throws(() => walDirOf(path), /must lie outside data_dir/)
})
