// An empty object store on the measured disk.

import { mkdtemp, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { openObjectStore } from '../src/io/object-store/open.ts'
import type { ObjectStore } from '../src/ports/object-store.ts'

export const STORES = ['seaweedfs', 'file'] as const
export type StoreKind = (typeof STORES)[number]

/** `flags` connect a broker to the store. Removes everything afterwards. */
export async function withStore<T>(
  kind: StoreKind,
  parent: string,
  measure: (store: ObjectStore, flags: readonly string[]) => Promise<T>,
): Promise<T> {
  const using = async (store: ObjectStore, ...flags: string[]): Promise<T> => {
    try {
      return await measure(store, [`--object-store-url=${store.url}`, ...flags])
    } finally {
      store.close()
    }
  }
  if (kind === 'file') {
    const dir = await mkdtemp(resolve(parent, 'eastguard-store-'))
    try {
      return await using(await openObjectStore(pathToFileURL(dir).href, {}))
    } finally {
      await rm(dir, { recursive: true, force: true })
    }
  }
  // It loads the AWS SDK, which the other benchmarks should not carry.
  const { startSeaweedFs } = await import('../test/system/clients/object-store/seaweedfs.ts')
  const server = await startSeaweedFs(parent)
  try {
    return await using(
      await openObjectStore(`s3://${server.bucket}/bench`, server),
      `--object-store-endpoint=${server.endpoint}`,
      `--object-store-access-key-id=${server.accessKeyId}`,
      `--object-store-secret-access-key=${server.secretAccessKey}`,
    )
  } finally {
    await server.stop()
  }
}
