// The broker's access to the object store. It is granted only once the store is known to be this
// cluster's: its `cluster.json` names the cluster, and the metadata names that file's random id. The
// first keeps two clusters off one prefix, and the second keeps one cluster off two.

import * as z from 'zod'
import { fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { FEATURE_LEVEL_2 } from '../../model/cluster/versions.ts'
import { type ObjectStore, ObjectStoreError } from '../../ports/object-store.ts'
import { SEGMENTS_DIR } from '../../storage/remote/keys.ts'
import { isNotFound } from '../../storage/remote/remote-segment.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { BrokerPorts } from '../common/options.ts'
import { requireFeatureLevel } from '../metadata/feature-level.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { meteredStore } from './metered-store.ts'

const OWNER_KEY = 'cluster.json'
const OWNER = z.object({ format: z.literal(1), clusterId: z.string(), storeId: z.string().min(1) })
type Owner = z.infer<typeof OWNER>

interface Dependencies {
  readonly clusterId: string
  readonly objectStore: ObjectStore | undefined
  readonly metadata: MetadataLog
  readonly ports: BrokerPorts
}

export class StoreConnection {
  /** Why this broker must not use its store, if that is known. */
  conflict: EastGuardError | undefined
  private readonly deps: Dependencies
  private readonly store: ObjectStore | undefined
  private isVerified = false
  private verifying: Promise<ObjectStore> | undefined

  constructor(deps: Dependencies) {
    this.deps = deps
    this.store = deps.objectStore && meteredStore(deps.objectStore, deps.ports.metrics)
  }

  /** Why the store cannot be used, as far as that is known without a request. */
  get knownFault(): EastGuardError | undefined {
    return this.store === undefined ? noStore() : this.conflict
  }

  /** Rejects with OBJECT_STORE_MISCONFIGURED, UNSUPPORTED_VERSION or a retriable error. */
  ready(): Promise<ObjectStore> {
    return this.isVerified && this.store !== undefined ? Promise.resolve(this.store) : this.verify()
  }

  /**
   * Like `ready`, but always asks the store. Call it before relying on what the store has or lacks:
   * an unmounted volume or a recreated bucket looks like an empty store.
   */
  verify(): Promise<ObjectStore> {
    this.verifying ??= this.checkOwner().finally(() => {
      this.verifying = undefined
    })
    return this.verifying
  }

  /** Fails the requests in progress. */
  close(): void {
    this.store?.close()
  }

  /** Throws if there is no store, or the feature level is too low. */
  checkConfigured(): ObjectStore {
    if (this.store === undefined) throw noStore()
    requireFeatureLevel(this.deps.metadata, { feature: 'the object store', level: FEATURE_LEVEL_2 })
    return this.store
  }

  private async checkOwner(): Promise<ObjectStore> {
    // The lack of a store is a conflict only in a cluster that has one.
    if (this.deps.metadata.state.cluster?.objectStoreId === undefined) this.checkConfigured()
    let store: ObjectStore
    try {
      store = this.checkConfigured()
      await this.claim(store)
    } catch (thrown) {
      const error = asBrokerError(thrown)
      if (error.code !== 'OBJECT_STORE_MISCONFIGURED') throw error
      if (this.conflict?.message !== error.message)
        this.deps.ports.log.error(error.message, { hint: error.hint })
      this.conflict = error
      this.isVerified = false
      throw error
    }
    if (!this.isVerified) this.deps.ports.log.info('using the object store', { url: store.url })
    this.conflict = undefined
    this.isVerified = true
    return store
  }

  private async claim(store: ObjectStore): Promise<void> {
    const { clusterId, metadata } = this.deps
    let storeId = metadata.state.cluster?.objectStoreId
    const owner = storeId === undefined ? await this.readOrWrite(store) : await readOwner(store)
    if (owner !== undefined && owner.clusterId !== clusterId) {
      throw misconfigured(
        `${store.url} belongs to another cluster, ${owner.clusterId}`,
        `give this cluster its own object_store_url; eg-cli restore --from ${store.url} reads the other cluster's backups`,
      )
    }
    if (owner !== undefined && storeId === undefined) {
      const result = await metadata.propose({ kind: 'SetObjectStore', storeId: owner.storeId })
      if (!result.ok) throw new EastGuardError(result.code, result.message)
      storeId = result.answer.storeId
    }
    if (owner !== undefined && owner.storeId === storeId) return
    throw misconfigured(
      `${store.url} is not the object store that this cluster has used so far`,
      `check that it is mounted, and that every broker has the same object_store_url; its ${OWNER_KEY} must read ${JSON.stringify({ format: 1, clusterId, storeId })}`,
    )
  }

  private async readOrWrite(store: ObjectStore): Promise<Owner | undefined> {
    // A directory that does not exist yet is unavailable until the write below creates it.
    const found = await readOwner(store).catch((error: unknown) => {
      if (error instanceof ObjectStoreError && error.fault === 'unavailable') return 'unavailable'
      throw error
    })
    if (typeof found === 'object') return found
    if (found === undefined && (await store.list(SEGMENTS_DIR)).objects.length > 0) {
      const owner = await readOwner(store)
      if (owner !== undefined) return owner
      throw misconfigured(
        `${store.url} has the segments of another cluster`,
        'give this cluster an empty prefix or directory as its object_store_url',
      )
    }
    const { clusterId, ports } = this.deps
    const owner: Owner = { format: 1, clusterId, storeId: toHex(ports.random.bytes(16)) }
    await putUnlessPresent(store, OWNER_KEY, utf8(`${JSON.stringify(owner)}\n`))
    return await readOwner(store)
  }
}

async function readOwner(store: ObjectStore): Promise<Owner | undefined> {
  let bytes: Uint8Array
  try {
    bytes = await store.get(OWNER_KEY)
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
  try {
    return OWNER.parse(JSON.parse(fromUtf8(bytes).trim()))
  } catch {
    throw misconfigured(
      `${OWNER_KEY} in ${store.url} is damaged, or was not written by this version of EastGuard`,
      'check object_store_url: see docs/operate/object-storage.md#one-cluster-one-prefix',
    )
  }
}

/** Returns whether it has stored the object. */
export async function putUnlessPresent(
  store: Pick<ObjectStore, 'put'>,
  key: string,
  bytes: Uint8Array,
): Promise<boolean> {
  try {
    await store.put(key, bytes, { ifAbsent: true })
    return true
  } catch (error) {
    if (error instanceof ObjectStoreError && error.fault === 'exists') return false
    throw error
  }
}

function noStore(): EastGuardError {
  const hint = 'set object_store_url on every broker: see docs/operate/object-storage.md'
  return misconfigured('this broker has no object store', hint)
}

function misconfigured(message: string, hint: string): EastGuardError {
  return new EastGuardError('OBJECT_STORE_MISCONFIGURED', message, { hint })
}

export function asBrokerError(error: unknown): EastGuardError {
  return error instanceof ObjectStoreError
    ? new EastGuardError('OBJECT_STORE_UNAVAILABLE', error.message, {
        retriable: error.fault !== 'denied',
      })
    : toEastGuardError(error)
}
