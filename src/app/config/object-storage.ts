// Checks the object storage keys, and maps them to settings. No message quotes their values.

import { readdirSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { parseObjectStoreUrl } from '../../io/object-store/location.ts'
import type { ObjectStoreOptions } from '../../io/object-store/options.ts'
import { ABANDONED_MS, type ServerSettings } from '../../server/types.ts'
import type { ResolvedConfig } from './key.ts'
import { readAuthorities } from './setting-file.ts'

const INTERVAL_MS_MIN = 1000
const ENDPOINT = /^https?:\/\/(?!https?:)[^\s@?#]+$/i

export function objectStorageFaults(config: ResolvedConfig): string[] {
  const { objectStoreUrl: url, objectStoreEndpoint: endpoint } = config
  const faults: string[] = []
  if (url === '' && config.backupIntervalMs > 0)
    faults.push('backup_interval_ms is set, but there is no object_store_url to back up to')
  if (config.backupIntervalMs > 0 && config.backupIntervalMs < INTERVAL_MS_MIN)
    faults.push('backup_interval_ms is below one second')
  if (/\$[{(]/.test(url))
    faults.push('object_store_url contains a variable, which is not expanded; write its value')
  try {
    const inner = storeInDataDir(config)
    if (inner !== undefined && !holdsFiles(inner))
      faults.push(
        'object_store_url lies in data_dir, so its records and backups would be lost with it: use a bucket, or a directory on another disk',
      )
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

/** The store's directory, if that lies in `data_dir`. Throws if the URL is invalid. */
function storeInDataDir({ objectStoreUrl: url, dataDir }: ResolvedConfig): string | undefined {
  const location = url === '' ? undefined : parseObjectStoreUrl(url)
  if (location?.kind !== 'file') return undefined
  const directory = realPath(location.directory)
  return (directory + sep).startsWith(realPath(resolve(dataDir)) + sep) ? directory : undefined
}

/** Follows the symbolic links in the part of the path that exists. */
function realPath(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(realPath(dirname(path)), basename(path))
  }
}

/** When in doubt, it does. */
function holdsFiles(directory: string): boolean {
  try {
    return readdirSync(directory).length > 0
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOENT'
  }
}

/** Requires a configuration without faults. */
export function objectStorageWarnings(config: ResolvedConfig): string[] {
  const { objectStoreUrl: url } = config
  const location = url === '' ? undefined : parseObjectStoreUrl(url)
  const warnings: string[] = []
  const forS3 = [...Object.values(objectStoreOptions(config)), config.objectStoreCaFile]
  if (location?.kind !== 's3' && forS3.some(Boolean)) {
    warnings.push(
      "the object store's endpoint, region, addressing, CA, encryption and keys have no effect without an s3:// object_store_url",
    )
  }
  // It may hold the only copy of some records, so the broker must start.
  if (storeInDataDir(config) !== undefined)
    warnings.push('object_store_url lies in data_dir, so its records and backups are lost with it')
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
