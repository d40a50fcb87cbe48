// Client side of one SWIM state sync: connect, send the request, read the response, close.

import type { Clock } from '../../ports/clock.ts'
import type { Address, Connection, Streams } from '../../ports/streams.ts'
import { FRAME } from '../../wire/peer/frame.ts'
import { SyncReader, syncFrame } from './sync-frames.ts'

export interface RequestSyncOptions {
  readonly ports: { readonly streams: Streams; readonly clock: Clock }
  readonly to: Address
  readonly request: Uint8Array
  /** Timeout for the whole exchange, including connecting. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/** Resolves with the response; rejects on a timeout, abort or connection failure. */
export async function requestSync(options: RequestSyncOptions): Promise<Uint8Array> {
  const { ports, to, request, timeoutMs, signal } = options
  const until = ports.clock.monotonic() + timeoutMs
  const connection = await ports.streams.connect(to, { timeoutMs, signal })
  return new Promise((resolve, reject) => {
    const reader = new SyncReader(FRAME.SYNC_ANSWER)
    const fail = (reason: string): void => {
      end(connection)
      reject(new Error(reason))
    }
    const end = (ended: Connection): void => {
      timer.cancel()
      signal.removeEventListener('abort', abort)
      ended.destroy()
    }
    const abort = (): void => fail('the membership sync was cancelled')
    const timer = ports.clock.after(until - ports.clock.monotonic(), () =>
      fail(`sync timed out after ${timeoutMs} ms`),
    )
    connection.handle({
      onData: (chunk) => {
        const found = reader.read(chunk)
        if (found === undefined) return
        if ('fault' in found) return fail(`membership sync failed: ${found.fault}`)
        end(connection)
        resolve(found.bytes)
      },
      onClose: (error) =>
        fail(error?.message ?? 'the peer closed the connection without responding'),
    })
    signal.addEventListener('abort', abort)
    if (signal.aborted) return abort()
    connection.write([syncFrame(FRAME.SYNC, request)])
  })
}
