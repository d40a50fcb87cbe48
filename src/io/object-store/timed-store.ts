// The common part of the real stores: argument checks, the queue, the time-out, closing, and the form of errors.
//
// A call times out when it makes no progress, so a slow link only makes it take longer. A queued call
// has no time-out of its own. It fails when the running ones all hang.

import { directoryProblem, keyProblem, removalProblem } from '../../base/object-keys.ts'
import { TIMER_MS_MAX } from '../../base/timing.ts'
import {
  type ByteRange,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../../ports/object-store.ts'

/**
 * Bytes that the operating system has taken leave its buffers unobserved. Each MiB of them adds one
 * time-out, up to this many.
 */
const BUFFERED_MIB_MAX = 3

export interface Call {
  /** Aborts when the caller has been told that the call failed. */
  readonly signal: AbortSignal
  /** Restarts the time-out. `sentBytes` have been written so far, but not confirmed. */
  readonly onProgress: (sentBytes?: number) => void
}

/** Gets only valid arguments. */
export interface Backend {
  readonly callsMax: number
  put(key: string, bytes: Uint8Array, ifAbsent: boolean, call: Call): Promise<void>
  get(key: string, range: ByteRange | undefined, call: Call): Promise<Uint8Array>
  list(directory: string, after: string, call: Call): Promise<ObjectPage>
  remove(keys: readonly string[], call: Call): Promise<void>
  /** Classifies anything else than an ObjectStoreError that a call threw. */
  explain(error: unknown): ObjectStoreError
  close(): void
}

interface Task {
  start(): void
  abort(reason: string): void
}

function callQueue(url: string, timeoutMs: number, backend: Backend) {
  const running = new Set<Task>()
  const queued = new Set<Task>()
  /** Counts the signs of progress of all calls. */
  let steps = 0
  let closed = false

  function startQueued(): void {
    for (const task of queued) {
      if (running.size >= backend.callsMax) return
      queued.delete(task)
      running.add(task)
      task.start()
    }
  }

  function run<T>(
    action: string,
    problem: string | undefined,
    work: (call: Call) => Promise<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      // The original error is not kept as the cause, because it may hold a signed request.
      const fail = ({ fault, message }: Pick<ObjectStoreError, 'fault' | 'message'>): void =>
        reject(new ObjectStoreError(fault, `cannot ${action} in ${url}: ${message}`))
      if (closed) return fail({ fault: 'unavailable', message: 'the store is closed' })
      if (problem !== undefined) return fail({ fault: 'denied', message: problem })
      const controller = new AbortController()
      let timer: NodeJS.Timeout | undefined
      const wait = (sentBytes: number): void => {
        const factor = 1 + Math.min(BUFFERED_MIB_MAX, sentBytes / 2 ** 20)
        const waitMs = Math.min(TIMER_MS_MAX, Math.floor(timeoutMs * factor))
        const stepsBefore = steps
        clearTimeout(timer)
        timer = setTimeout(() => {
          const failed = steps === stepsBefore ? [...queued, task] : [task]
          for (const each of failed) each.abort(`timed out after ${waitMs} ms without progress`)
        }, waitMs)
      }
      const onProgress = (sentBytes: number = 0): void => {
        if (!running.has(task)) return
        steps++
        wait(sentBytes)
      }
      const end = (): void => {
        clearTimeout(timer)
        queued.delete(task)
        if (running.delete(task)) startQueued()
      }
      const task: Task = {
        start(): void {
          wait(0)
          work({ signal: controller.signal, onProgress })
            .finally(() => {
              if (running.has(task)) steps++
              end()
            })
            .then(resolve, (error: unknown) =>
              fail(error instanceof ObjectStoreError ? error : backend.explain(error)),
            )
        },
        abort(message): void {
          fail({ fault: 'unavailable', message })
          controller.abort()
          end()
        },
      }
      queued.add(task)
      startQueued()
    })
  }

  function close(): void {
    closed = true
    for (const task of [...queued, ...running]) task.abort('the store is closed')
    backend.close()
  }

  return { run, close }
}

export function timedStore(url: string, timeoutMs: number, backend: Backend): ObjectStore {
  const { run, close } = callQueue(url, timeoutMs, backend)
  return {
    url,
    put: (key, bytes, options) =>
      run(`write ${key}`, keyProblem(key), (call) =>
        backend.put(key, bytes, options?.ifAbsent === true, call),
      ),
    get: (key, range) =>
      run(`read ${key}`, keyProblem(key, range), (call) => backend.get(key, range, call)),
    list: (directory, after = '') =>
      run(`list ${directory}`, directoryProblem(directory), (call) =>
        backend.list(directory, after, call),
      ),
    remove(keys): Promise<void> {
      const copy = [...keys]
      const what = keys.length === 1 ? keys[0] : `${keys.length} objects`
      return run(`remove ${what}`, removalProblem(keys), (call) => backend.remove(copy, call))
    },
    close,
  }
}
