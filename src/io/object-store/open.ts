import { EastGuardError } from '../../base/errors.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { fileStore } from './file-store.ts'
import { parseObjectStoreUrl } from './location.ts'
import type { ObjectStoreOptions } from './options.ts'
import { s3Store } from './s3-store.ts'

export type { ObjectStoreOptions }

const DEFAULT_TIMEOUT_MS = 30_000
/** Node runs a longer timer at once. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1

/**
 * Does not contact the store. Rejects with INVALID_CONFIG for a bad URL or option, and for s3://
 * if the AWS SDK is not installed.
 */
export async function openObjectStore(
  url: string,
  options: ObjectStoreOptions,
): Promise<ObjectStore> {
  const location = parseObjectStoreUrl(url)
  const { timeoutMs = DEFAULT_TIMEOUT_MS } = options
  if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MAX_MS)) {
    const message = `the object store time-out must be from 1 to ${TIMEOUT_MAX_MS} ms, not ${timeoutMs}`
    throw new EastGuardError('INVALID_CONFIG', message)
  }
  return location.kind === 'file'
    ? fileStore(location, timeoutMs)
    : s3Store(location, options, timeoutMs)
}
