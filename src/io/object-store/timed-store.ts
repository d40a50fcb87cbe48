// What the real stores share: argument checks, the time-out, closing, and the form of errors.

import { directoryProblem, keyProblem, removalProblem } from '../../base/object-keys.ts'
import {
  type ByteRange,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../../ports/object-store.ts'

/** Gets only valid arguments. `signal` aborts when the caller has been told that the call failed. */
export interface Backend {
  put(key: string, bytes: Uint8Array, ifAbsent: boolean, signal: AbortSignal): Promise<void>
  get(key: string, range: ByteRange | undefined, signal: AbortSignal): Promise<Uint8Array>
  list(directory: string, after: string, signal: AbortSignal): Promise<ObjectPage>
  remove(keys: readonly string[], signal: AbortSignal): Promise<void>
  /** Classifies anything else than an ObjectStoreError that a call threw. */
  explain(error: unknown): ObjectStoreError
  close?(): void
}

export function timedStore(url: string, timeoutMs: number, backend: Backend): ObjectStore {
  const running = new Set<(reason: string) => void>()
  let closed = false

  function call<T>(
    action: string,
    problem: string | undefined,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      // The original error is not kept as the cause, because it may hold a signed request.
      const fail = ({ fault, message }: Pick<ObjectStoreError, 'fault' | 'message'>): void =>
        reject(new ObjectStoreError(fault, `cannot ${action} in ${url}: ${message}`))
      if (closed) return fail({ fault: 'unavailable', message: 'the store is closed' })
      if (problem !== undefined) return fail({ fault: 'denied', message: problem })
      const controller = new AbortController()
      const forget = (): void => {
        clearTimeout(timer)
        running.delete(abort)
      }
      const abort = (message: string): void => {
        forget()
        fail({ fault: 'unavailable', message })
        controller.abort()
      }
      const timer = setTimeout(abort, timeoutMs, `timed out after ${timeoutMs} ms`)
      running.add(abort)
      work(controller.signal)
        .finally(forget)
        .then(resolve, (error: unknown) =>
          fail(error instanceof ObjectStoreError ? error : backend.explain(error)),
        )
    })
  }

  return {
    url,
    put: (key, bytes, options) =>
      call(`write ${key}`, keyProblem(key), (signal) =>
        backend.put(key, bytes, options?.ifAbsent === true, signal),
      ),
    get: (key, range) =>
      call(`read ${key}`, keyProblem(key, range), (signal) => backend.get(key, range, signal)),
    list: (directory, after = '') =>
      call(`list ${directory}`, directoryProblem(directory), (signal) =>
        backend.list(directory, after, signal),
      ),
    remove: (keys) =>
      call(
        `remove ${keys.length === 1 ? keys[0] : `${keys.length} objects`}`,
        removalProblem(keys),
        (signal) => backend.remove([...keys], signal),
      ),
    close(): void {
      closed = true
      for (const abort of running) abort('the store is closed')
      backend.close?.()
    },
  }
}
