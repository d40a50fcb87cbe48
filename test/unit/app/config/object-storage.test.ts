import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { type LoadedConfig, loadConfig } from '../../../../src/app/config/load.ts'
import { objectStoreCa, objectStoreOptions } from '../../../../src/app/config/object-storage.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const SECRET = 'hunter2'
const S3 = { object_store_url: 's3://bucket/prefix' }
const KEY_PAIR = { object_store_access_key_id: 'id', object_store_secret_access_key: SECRET }

type Values = Readonly<Record<string, string>>

function load(values: Values, base: Values = S3): LoadedConfig {
  return loadConfig({ flags: { ...base, ...values } })
}

test('a mistyped object storage key is refused with its name and without a secret', () => {
  const mistakes: Readonly<Record<string, readonly string[]>> = {
    object_store_url: [
      'bucket/prefix',
      '/mnt/archive',
      'file://mnt/archive',
      's3a://bucket',
      'https://bucket.storage.example.com',
      's3://bucket/$(CLUSTER)',
      `s3://bucket/\${CLUSTER}`,
      `s3://id:${SECRET}@bucket`,
    ],
    object_store_endpoint: [
      'storage.example.com:9000',
      'http://storage.example.com:90000',
      'http://:9000',
      'http://https://storage.example.com',
      `https://id:${SECRET}@storage.example.com`,
    ],
    object_store_region: ['US East (N. Virginia)', '"us-east-1"'],
    object_store_addressing: ['virtual'],
    object_store_encryption: ['true'],
    object_store_kms_key_id: ['alias/without-sse-kms'],
    object_store_access_key_id: ['id'],
    object_store_secret_access_key: [SECRET],
    object_store_upload_bytes_per_second: ['0', '100MB/s'],
    object_store_delete_delay_ms: ['0'],
    backup_interval_ms: ['24', 'daily', '0 3 * * *'],
    backups_kept: ['0', '7d'],
  }
  for (const [key, values] of Object.entries(mistakes)) {
    for (const value of values) {
      const isHelpful = ({ message }: Error): boolean =>
        message.includes(key) && !message.includes(SECRET)
      assert.throws(() => load({ [key]: value }), isHelpful, `${key}=${value}`)
    }
  }
  assert.throws(() => load({ backup_interval_ms: '1h' }, {}), /no object_store_url/)
})

test('object storage keys accept units, and values that end with a line break', () => {
  const { config, warnings } = load({
    ...KEY_PAIR,
    object_store_url: 's3://bucket/prefix/\n',
    object_store_endpoint: 'http://[::1]:9000/\n',
    object_store_region: 'auto\r\n',
    object_store_secret_access_key: `${SECRET}\n`,
    backup_interval_ms: '1d',
  })
  assert.deepEqual(
    [
      config.objectStoreRegion,
      config.objectStoreSecretAccessKey,
      config.backupIntervalMs,
      warnings,
    ],
    ['auto', SECRET, 86_400_000, []],
  )
})

test('object storage keys that are valid but unlikely to be meant give a warning', () => {
  assert.match(load(KEY_PAIR, {}).warnings.join(), /no effect without an s3:/)
})

test('a store inside data_dir is refused, unless it holds data', () => {
  const dir = tempDir('store')
  const at = (path: string): Values => ({
    data_dir: join(dir, 'data'),
    object_store_url: `file://${join(dir, path)}`,
  })
  assert.throws(() => load(at('data/store')), /lies in data_dir/)
  assert.deepEqual(load(at('data-store')).warnings, [])
  mkdirSync(join(dir, 'data/store'), { recursive: true })
  symlinkSync(join(dir, 'data'), join(dir, 'link'))
  assert.throws(() => load(at('link/store')), /lies in data_dir/)
  writeFileSync(join(dir, 'data/store/object'), '')
  assert.match(load(at('data/store')).warnings.join(), /lies in data_dir/)
})

test('the addressing and encryption keys reach the store', () => {
  const optionsOf = (values: Values): unknown[] => {
    const { addressing, encryption, kmsKeyId } = objectStoreOptions(load(values).config)
    return [addressing, encryption, kmsKeyId]
  }
  assert.deepEqual(optionsOf({}), [undefined, undefined, ''])
  const values = {
    object_store_addressing: 'virtual-host',
    object_store_encryption: 'aws:kms',
    object_store_kms_key_id: 'alias/k\n',
  }
  assert.deepEqual(optionsOf(values), ['virtual-host', 'sse-kms', 'alias/k'])
})

test('a CA file that cannot take effect is refused with the reason', () => {
  const caOf = (path: string) => objectStoreCa(load({ object_store_ca_file: path }).config)
  assert.equal(objectStoreCa(load({}).config), undefined)
  assert.throws(() => caOf('absent.pem'), /object_store_ca_file .* does not exist/)
  assert.throws(() => caOf('package.json'), /object_store_ca_file .* no PEM certificate/)
  const plain = { object_store_ca_file: 'ca.pem', object_store_endpoint: 'http://127.0.0.1:9000' }
  assert.throws(() => load(plain), /must begin with https/)
})
