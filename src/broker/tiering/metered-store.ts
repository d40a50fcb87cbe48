// Counts the bytes and the failures of an object store.

import type { Metrics } from '../../ports/metrics.ts'
import { type ObjectStore, ObjectStoreError } from '../../ports/object-store.ts'

export function meteredStore(store: ObjectStore, metrics: Metrics): ObjectStore {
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
      if (fault === 'unavailable' || fault === 'denied') errors.add(1)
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
