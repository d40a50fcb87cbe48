// Reports the reads that an object store fails or refuses.

import type { ByteRange, ObjectStore } from '../../ports/object-store.ts'
import { isNotFound } from '../../storage/remote/remote-segment.ts'

export function watchedStore(
  store: ObjectStore,
  onGetFailed: (key: string, range: ByteRange | undefined) => void,
): ObjectStore {
  return {
    url: store.url,
    put: (key, bytes, options) => store.put(key, bytes, options),
    get: (key, range) =>
      store.get(key, range).catch((error: unknown) => {
        if (!isNotFound(error)) onGetFailed(key, range)
        throw error
      }),
    list: (directory, after) => store.list(directory, after),
    remove: (keys) => store.remove(keys),
    close: () => store.close(),
  }
}
