// Checks the object storage keys, and maps them to settings. No message quotes their values.

import { messageOf } from '../../base/errors.ts'
import { parseObjectStoreUrl } from '../../io/object-store/location.ts'
import type { ObjectStoreOptions } from '../../io/object-store/options.ts'
import type { ServerSettings } from '../../server/types.ts'
import type { ResolvedConfig } from './key.ts'

const ABANDONED_MS = 3_600_000

export function objectStorageFaults(config: ResolvedConfig): string[] {
  const { objectStoreUrl: url, objectStoreEndpoint: endpoint } = config
  const faults: string[] = []
  if (url === '' && config.backupIntervalMs > 0)
    faults.push('backup_interval_ms is set, but there is no object_store_url to back up to')
  try {
    if (url !== '') parseObjectStoreUrl(url)
  } catch (error) {
    faults.push(messageOf(error).replace('the object store URL', 'object_store_url'))
  }
  if (endpoint !== '' && !/^https?:\/\/[^\s@?#]+$/i.test(endpoint)) {
    faults.push(
      'object_store_endpoint must be an address such as https://storage.example.com:9000, without credentials',
    )
  }
  if ((config.objectStoreAccessKeyId === '') !== (config.objectStoreSecretAccessKey === ''))
    faults.push(
      'set both object_store_access_key_id and object_store_secret_access_key, or neither',
    )
  return faults
}

export function objectStoreSettings(config: ResolvedConfig): ServerSettings['objectStore'] {
  if (config.objectStoreUrl === '') return undefined
  return {
    url: config.objectStoreUrl,
    uploadBytesPerSecond: config.objectStoreUploadBytesPerSecond,
    deleteDelayMs: config.objectStoreDeleteDelayMs,
    abandonedMs: ABANDONED_MS,
    backupIntervalMs: config.backupIntervalMs,
    backupsKept: config.backupsKept,
  }
}

export function objectStoreOptions(config: ResolvedConfig): ObjectStoreOptions {
  return {
    endpoint: config.objectStoreEndpoint,
    region: config.objectStoreRegion,
    accessKeyId: config.objectStoreAccessKeyId,
    secretAccessKey: config.objectStoreSecretAccessKey,
  }
}
