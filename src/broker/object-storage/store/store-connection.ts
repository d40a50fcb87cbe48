// The broker's access to the object store. It is granted only once the store is known to be this
// cluster's: its `cluster.json` names the cluster, and the metadata names that file's random id. The
// first keeps two clusters off one prefix, and the second keeps one cluster off two. To write,
// the live brokers must also see each other's objects.

import * as z from 'zod'
import { fromUtf8, toHex, utf8 } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import type { Metrics } from '../../../ports/metrics.ts'
import { type ObjectStore, ObjectStoreError } from '../../../ports/object-store.ts'
import { OWNER_KEY, SEGMENTS_DIR } from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { toEastGuardError } from '../../common/errors.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import {
  getIfPresent,
  honoursConditions,
  putUnlessPresent,
  withExclusivePuts,
} from './exclusive-put.ts'
import { PeerStore } from './peer-store.ts'
import { withPutBackoff } from './put-backoff.ts'
import { type PeerDependencies, SharingProof } from './sharing-proof.ts'

export { putUnlessPresent }

const OWNER = z.object({ format: z.literal(1), clusterId: z.string(), storeId: z.string().min(1) })

const UNTRUSTED_HINT =
  "check the store's certificate; if a private authority has signed it, set object_store_ca_file on every broker"

type Owner = z.infer<typeof OWNER>

interface Dependencies extends PeerDependencies, Uses<'metadata'> {
  readonly scope: Scope
  readonly clusterId: string
  readonly objectStore: ObjectStore | undefined
}

/** The result of checking the object store. A check that fails in an outage does not change it. */
type State =
  | { readonly kind: 'unchecked' }
  /** The store is this cluster's, which is enough for reading. Its sharing is not proven yet. */
  | { readonly kind: 'owned' }
  /** The live brokers also see each other's objects, so this broker may write. */
  | { readonly kind: 'shared' }
  /** The store is this cluster's, but no check has proven its sharing since the conflict. */
  | { readonly kind: 'unshared'; readonly conflict: EastGuardError }
  /** This broker has no store, or one that is not this cluster's. */
  | { readonly kind: 'refused'; readonly conflict: EastGuardError }

export class StoreConnection {
  private readonly deps: Dependencies
  private readonly store: ObjectStore | undefined
  private readonly sharing: SharingProof
  private readonly peerStore: PeerStore
  private state: State = { kind: 'unchecked' }
  /** The check in progress, which concurrent callers share. */
  private verifying: Promise<ObjectStore> | undefined

  constructor(deps: Dependencies) {
    this.deps = deps
    const { objectStore, ports, scope } = deps
    this.store =
      objectStore &&
      withPutBackoff(meteredStore(withExclusivePuts(objectStore, ports), ports.metrics), scope)
    // Closing fails the requests in progress, so that the stop does not wait for the store.
    scope.onStop(() => this.store?.close())
    this.sharing = new SharingProof(deps, {
      store: this.store,
      readStoreId: async (store) => (await readOwner(store))?.storeId,
      onDoubt: () => void this.verify().catch(() => {}),
    })
    this.peerStore = new PeerStore(deps, (key, range) =>
      this.owned()
        .then((store) => store.get(key, range))
        .catch((error: unknown) => {
          throw asBrokerError(error)
        }),
    )
  }

  /** Why this broker must not use its store, if a check has found a reason. */
  get conflict(): EastGuardError | undefined {
    return 'conflict' in this.state ? this.state.conflict : undefined
  }

  /** Why the store cannot be used, as far as that is known without a request. */
  get knownFault(): EastGuardError | undefined {
    return this.store === undefined ? noStore() : this.conflict
  }

  /** Rejects with OBJECT_STORE_MISCONFIGURED, UNSUPPORTED_VERSION or a retriable error. */
  ready(): Promise<ObjectStore> {
    const { store, sharing } = this
    const isKnown = this.state.kind === 'shared' && store !== undefined && !sharing.isIncomplete
    return isKnown ? Promise.resolve(store) : this.verify()
  }

  /**
   * Like `ready`, but always asks the store. Call it before relying on what the store has or lacks:
   * an unmounted volume or a recreated bucket looks like an empty store.
   */
  verify(): Promise<ObjectStore> {
    this.verifying ??= this.check().finally(() => {
      this.verifying = undefined
    })
    return this.verifying
  }

  /** Like `verify`, but a store that refuses writes passes, so that its backups can be listed and deleted. */
  verifyOwner(): Promise<ObjectStore> {
    return this.verify().catch((error: unknown) => {
      if (this.state.kind !== 'owned' && this.state.kind !== 'shared') throw error
      return this.checkConfigured()
    })
  }

  /** Returns a reader of segments. It goes through other brokers while this one must not use its store. */
  async reader(): Promise<ObjectReader> {
    if (this.conflict === undefined) {
      try {
        return await this.owned()
      } catch (error) {
        if (this.conflict === undefined) throw error
      }
    }
    return this.peerStore.reader(this.conflict)
  }

  /** Throws if there is no store. */
  checkConfigured(): ObjectStore {
    if (this.store === undefined) throw noStore()
    return this.store
  }

  private async owned(): Promise<ObjectStore> {
    if (this.state.kind === 'refused') throw this.state.conflict
    if (this.state.kind === 'unchecked') {
      await this.verify().catch((error: unknown) => {
        if (this.state.kind === 'unchecked' || this.state.kind === 'refused') throw error
      })
    }
    return this.checkConfigured()
  }

  private async check(): Promise<ObjectStore> {
    // The lack of a store is a conflict only in a cluster that has one.
    if (this.deps.metadata.state.cluster?.objectStoreId === undefined) this.checkConfigured()
    let store: ObjectStore
    let storeId: string | undefined
    try {
      store = this.checkConfigured()
      storeId = await this.claim(store)
      if (this.state.kind === 'unchecked') this.state = { kind: 'owned' }
      if (this.state.kind === 'refused') this.state = { ...this.state, kind: 'unshared' }
      await this.sharing.check(store, storeId)
    } catch (thrown) {
      const error = asBrokerError(thrown)
      if (error.code !== 'OBJECT_STORE_MISCONFIGURED') throw error
      if (this.conflict?.message !== error.message)
        this.deps.ports.log.error(error.message, { hint: error.hint })
      this.state = { kind: storeId === undefined ? 'refused' : 'unshared', conflict: error }
      throw error
    }
    if (this.state.kind !== 'shared')
      this.deps.ports.log.info('using the object store', { url: store.url })
    this.state = { kind: 'shared' }
    return store
  }

  /** Returns the store's id. */
  private async claim(store: ObjectStore): Promise<string> {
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
    if (owner !== undefined && owner.storeId === storeId) return storeId
    throw misconfigured(
      `${store.url} is not the object store that this cluster has used so far, whose id is ${storeId}`,
      `check that it is mounted, and that all brokers reach the same bucket or shared directory; do not copy ${OWNER_KEY} alone: see docs/operate/object-storage.md#one-cluster-one-prefix`,
    )
  }

  private async readOrWrite(store: ObjectStore): Promise<Owner | undefined> {
    const { clusterId, objectStore = store, ports } = this.deps
    const found = await readOwner(store).catch(async (error: unknown) => {
      if (!(error instanceof ObjectStoreError && error.fault === 'unavailable')) throw error
      // A directory that does not exist yet is unavailable until the probe creates it.
      await honoursConditions(objectStore, ports)
      return await readOwner(store)
    })
    if (found !== undefined) return found
    if ((await store.list(SEGMENTS_DIR)).objects.length > 0) {
      const owner = await readOwner(store)
      if (owner !== undefined) return owner
      throw misconfigured(
        `${store.url} has the segments of another cluster`,
        'give this cluster an empty prefix or directory as its object_store_url',
      )
    }
    const owner: Owner = { format: 1, clusterId, storeId: toHex(ports.random.bytes(16)) }
    await putUnlessPresent(store, OWNER_KEY, utf8(`${JSON.stringify(owner)}\n`))
    return await readOwner(store)
  }
}

async function readOwner(store: ObjectStore): Promise<Owner | undefined> {
  const bytes = await getIfPresent(store, OWNER_KEY)
  if (bytes === undefined) return undefined
  try {
    return OWNER.parse(JSON.parse(fromUtf8(bytes).trim()))
  } catch {
    throw misconfigured(
      `${OWNER_KEY} in ${store.url} is damaged, or was not written by this version of EastGuard`,
      'check object_store_url: see docs/operate/object-storage.md#one-cluster-one-prefix',
    )
  }
}

function noStore(): EastGuardError {
  const hint =
    'set object_store_url on every broker: see docs/operate/object-storage.md#connect-a-store'
  return misconfigured('this broker has no object store', hint)
}

function misconfigured(message: string, hint: string): EastGuardError {
  return new EastGuardError('OBJECT_STORE_MISCONFIGURED', message, { hint })
}

export function asBrokerError(error: unknown): EastGuardError {
  return error instanceof ObjectStoreError
    ? new EastGuardError('OBJECT_STORE_UNAVAILABLE', error.message, {
        retriable: error.fault !== 'denied' && error.fault !== 'untrusted',
        ...(error.fault === 'untrusted' && { hint: UNTRUSTED_HINT }),
      })
    : toEastGuardError(error)
}

/** Counts the bytes and the failures of an object store. */
function meteredStore(store: ObjectStore, metrics: Metrics): ObjectStore {
  const counter = (name: string, help: string) =>
    metrics.counter(`eastguard_object_store_${name}_total`, help)
  const written = counter('written_bytes', 'Bytes written to the object store')
  const read = counter('read_bytes', 'Bytes read from the object store')
  const deleted = counter('deleted_objects', 'Objects deleted from the object store')
  const errors = counter('errors', 'Requests that the object store failed or refused')
  const counted = async <T>(request: Promise<T>, count?: (result: T) => void): Promise<T> => {
    try {
      const result = await request
      count?.(result)
      return result
    } catch (error) {
      const { fault } = error instanceof ObjectStoreError ? error : {}
      if (fault === 'unavailable' || fault === 'denied' || fault === 'untrusted') errors.add(1)
      throw error
    }
  }
  return {
    url: store.url,
    put: (key, bytes, options) =>
      counted(store.put(key, bytes, options), () => written.add(bytes.length)),
    get: (key, range) => counted(store.get(key, range), (bytes) => read.add(bytes.length)),
    list: (directory, after) => counted(store.list(directory, after)),
    remove: (keys) => counted(store.remove(keys), () => deleted.add(keys.length)),
    close: () => store.close(),
  }
}
