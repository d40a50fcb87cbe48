// The fetch requests in flight on one connection.

import type { EastGuardError } from '../../base/errors.ts'
import type { FetchedPartition, PendingFetch } from '../../broker/api.ts'
import { fetchedParts } from '../../wire/native/fetch.ts'
import type { ResponseWriter } from './response-writer.ts'

export class FetchHandler {
  private readonly writer: ResponseWriter
  private readonly waiting = new Map<PendingFetch, () => void>()

  constructor(writer: ResponseWriter) {
    this.writer = writer
  }

  /** Resolves when the response is queued, or the fetch is cancelled. */
  respond(requestId: number, fetch: PendingFetch): Promise<void> {
    return new Promise((resolve) => {
      this.waiting.set(fetch, resolve)
      void fetch.result.then((result) => {
        if (!this.waiting.delete(fetch)) return
        const partitions = result.map(fetched)
        for (const part of fetchedParts(requestId, { partitions })) this.writer.push(part)
        resolve()
      })
    })
  }

  /** Ends all long polls and responds with the records available now. */
  finish(): void {
    for (const fetch of this.waiting.keys()) fetch.finish()
  }

  /** Cancels all fetches after the client has disconnected. */
  cancel(): void {
    for (const [fetch, resolve] of this.waiting) {
      fetch.cancel()
      resolve()
    }
    this.waiting.clear()
  }
}

function fetched({ error, highWatermark, logStart, entries }: FetchedPartition): {
  error: EastGuardError['code'] | undefined
  highWatermark: number
  logStart: number
  batches: Uint8Array[]
} {
  return {
    error: error?.code,
    highWatermark,
    logStart,
    batches: entries.map((entry) => entry.batch),
  }
}
