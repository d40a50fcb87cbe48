// Reads an upload back, and tells damage from an outage. An object counts as damaged, whatever the
// cause, if it fails repeatedly while the store keeps returning the cluster's `cluster.json`.

import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import { backoffMs } from '../../../base/timing.ts'
import type { Upload } from '../../../model/segment/upload.ts'
import { type ListedObject, ObjectStoreError } from '../../../ports/object-store.ts'
import { listAll, type UploadLocation } from '../../../storage/remote/keys.ts'
import {
  damagedKey,
  damagedObject,
  isComplete,
  isDamage,
  isNotFound,
  type ObjectReader,
} from '../../../storage/remote/remote-segment.ts'
import { verifyUpload } from '../../../storage/remote/verify.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { pace } from '../jobs/pace.ts'
import type { StoreConnection } from '../store/store-connection.ts'

const ATTEMPTS = 4
const RETRY_MS = 500
const READINGS_MAX = 3

interface CheckOptions {
  /** The metadata's record of the upload. Undefined if only a backup has it. */
  readonly upload: Upload | undefined
  /** An object that has failed before. It is read first. */
  readonly suspect?: string | undefined
  /** Replaces the checker's own rate limit. */
  readonly onPiece?: ((bytes: number) => Promise<void>) | undefined
}

interface Dependencies {
  readonly scope: Scope
  readonly budget: BackgroundBudget
  readonly connection: StoreConnection
}

export class UploadChecker {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  /** Returns the damage, if any. Rejects if the store does not answer. */
  async check(at: UploadLocation, options: CheckOptions): Promise<EastGuardError | undefined> {
    for (let reading = 1, { suspect } = options; ; reading++) {
      try {
        await this.read(at, { ...options, suspect })
        return undefined
      } catch (error) {
        if (!isDamage(error)) throw error
        // Damage counts only after a check of the store and another read, because an unmounted
        // volume lacks every object, and bytes can be corrupted in transit.
        await this.deps.connection.verify()
        if (damagedKey(error) === suspect || reading === READINGS_MAX) return error
        suspect = damagedKey(error)
      }
    }
  }

  /** Returns a reader that repeats each failed `get`, as `insist` does. */
  async reader(): Promise<ObjectReader> {
    const store = await this.deps.connection.ready()
    return {
      url: store.url,
      get: (key, range) => this.insist(key, () => store.get(key, range)),
      list: (directory, after) => store.list(directory, after),
    }
  }

  /** Repeats a request. Rejects with DAMAGED if only this object fails. */
  async insist<T>(key: string, request: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await request()
      } catch (error) {
        if (!(error instanceof ObjectStoreError) || isNotFound(error)) throw error
        const store = await this.deps.connection.verify()
        const why = `requests for it fail, though the store answers others: ${error.message}`
        if (attempt === ATTEMPTS) throw damagedObject(store, key, why)
        await this.deps.scope.sleep(backoffMs(attempt, RETRY_MS, Infinity))
      }
    }
  }

  private async read({ key, id, dir }: UploadLocation, options: CheckOptions): Promise<void> {
    const { upload, suspect, onPiece = (bytes) => pace(this.deps, 'upload_check', bytes) } = options
    const store = await this.reader()
    await verifyUpload(store, key, id, onPiece, suspect)
    if (upload === undefined) return
    const objects: ListedObject[] = []
    for await (const object of listAll(store, dir)) objects.push(object)
    if (!isComplete(upload, objects))
      throw damagedObject(store, dir, 'its parts differ in number or size from those uploaded')
  }
}
