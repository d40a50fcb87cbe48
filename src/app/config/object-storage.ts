// Checks the object storage keys, and maps them to settings. No message quotes their values.

import { resolve, sep } from 'node:path'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { parseObjectStoreUrl } from '../../io/object-store/location.ts'
import type { ObjectStoreOptions } from '../../io/object-store/options.ts'
import { ABANDONED_MS, type ServerSettings } from '../../server/types.ts'
import type { ResolvedConfig } from './key.ts'
import { readAuthorities } from './setting-file.ts'

/** A shorter interval is a number that was meant as hours or minutes. */
const INTERVAL_MS_MIN = 1000
const SHORT_INTERVAL_MS = 300_000
const ENDPOINT = /^https?:\/\/(?!https?:)[^\s@?#]+$/i

export function objectStorageFaults(config: ResolvedConfig): string[] {
  const { objectStoreUrl: url, objectStoreEndpoint: endpoint } = config
  const faults: string[] = []
  if (url === '' && config.backupIntervalMs > 0)
    faults.push('backup_interval_ms is set, but there is no object_store_url to back up to')
  if (config.backupIntervalMs > 0 && config.backupIntervalMs < INTERVAL_MS_MIN)
    faults.push('backup_interval_ms is below one second; give a unit, as in 24h')
  if (/\$[{(]/.test(url))
    faults.push('object_store_url contains a variable, which is not expanded; write its value')
  try {
    if (url !== '') parseObjectStoreUrl(url)
  } catch (error) {
    faults.push(messageOf(error).replace('the object store URL', 'object_store_url'))
  }
  if (endpoint !== '' && !(ENDPOINT.test(endpoint) && URL.canParse(endpoint))) {
    faults.push(
      'object_store_endpoint must be an address such as https://storage.example.com:9000, without credentials',
    )
  }
  if (!/^([a-z0-9]([a-z0-9-]*[a-z0-9])?)?$/i.test(config.objectStoreRegion))
    faults.push('object_store_region must be a name such as eu-west-1')
  if ((config.objectStoreAccessKeyId === '') !== (config.objectStoreSecretAccessKey === ''))
    faults.push(
      'set both object_store_access_key_id and object_store_secret_access_key, or neither',
    )
  if (config.objectStoreKmsKeyId !== '' && config.objectStoreEncryption !== 'sse-kms')
    faults.push('object_store_kms_key_id is set, so object_store_encryption must be sse-kms')
  if (config.objectStoreCaFile !== '' && /^http:/i.test(endpoint))
    faults.push('object_store_ca_file is set, so object_store_endpoint must begin with https://')
  return faults
}

/** Requires a configuration without faults. */
export function objectStorageWarnings(config: ResolvedConfig): string[] {
  const { objectStoreUrl: url, backupIntervalMs, dataDir } = config
  const location = url === '' ? undefined : parseObjectStoreUrl(url)
  const warnings: string[] = []
  const forS3 = [...Object.values(objectStoreOptions(config)), config.objectStoreCaFile]
  if (location?.kind !== 's3' && forS3.some(Boolean)) {
    warnings.push(
      "the object store's endpoint, region, addressing, CA, encryption and keys have no effect without an s3:// object_store_url",
    )
  }
  if (location?.kind === 'file' && `${location.directory}${sep}`.startsWith(resolve(dataDir) + sep))
    warnings.push('object_store_url lies in data_dir, so its records and backups are lost with it')
  if (backupIntervalMs > 0 && backupIntervalMs < SHORT_INTERVAL_MS) {
    warnings.push(
      `a backup starts every ${backupIntervalMs / 1000} s; a backup_interval_ms without a unit is in milliseconds`,
    )
  }
  return warnings
}

export function objectStoreSettings(config: ResolvedConfig): ServerSettings['objectStore'] {
  if (config.objectStoreUrl === '') return undefined
  return {
    url: config.objectStoreUrl,
    uploadBytesPerSecond: config.objectStoreUploadBytesPerSecond,
    scrub: {
      intervalMs: config.scrubIntervalMs,
      bytesPerSecond: config.objectStoreScrubBytesPerSecond,
    },
    restoreBytesPerSecond: config.objectStoreRestoreBytesPerSecond,
    deleteDelayMs: config.objectStoreDeleteDelayMs,
    abandonedMs: ABANDONED_MS,
    backupIntervalMs: config.backupIntervalMs,
    backupsKept: config.backupsKept,
  }
}

/** Throws INVALID_CONFIG. */
export function objectStoreCa(config: ResolvedConfig): string | undefined {
  try {
    return readAuthorities('object_store_ca_file', config.objectStoreCaFile)
  } catch (error) {
    throw new EastGuardError('INVALID_CONFIG', messageOf(error))
  }
}

export function objectStoreOptions(config: ResolvedConfig): ObjectStoreOptions {
  const [addressing, encryption] = [config.objectStoreAddressing, config.objectStoreEncryption]
  return {
    addressing: addressing === 'auto' ? undefined : addressing,
    encryption: encryption === 'bucket' ? undefined : encryption,
    kmsKeyId: config.objectStoreKmsKeyId,
    endpoint: config.objectStoreEndpoint,
    region: config.objectStoreRegion,
    accessKeyId: config.objectStoreAccessKeyId,
    secretAccessKey: config.objectStoreSecretAccessKey,
  }
}
