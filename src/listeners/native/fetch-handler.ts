// The fetch requests in flight on one connection. Each counts its largest possible response against
// the connection's byte limit.

import type { EastGuardError } from '../../base/errors.ts'
import type { FetchedPartition, PendingFetch } from '../../broker/api.ts'
import { fetchedParts } from '../../wire/native/fetch.ts'
import type { ResponseWriter } from './response-writer.ts'

export class FetchHandler {
  private readonly writer: ResponseWriter
  private readonly onTaken: (bytes: number) => void
  private readonly onAnswered: (bytes: number) => void
  private readonly waiting = new Set<PendingFetch>()

  constructor(
    writer: ResponseWriter,
    onTaken: (bytes: number) => void,
    onAnswered: (bytes: number) => void,
  ) {
    this.writer = writer
    this.onTaken = onTaken
    this.onAnswered = onAnswered
  }

  /** `requestBytes` is the estimated memory of the decoded request. */
  track(requestId: number, fetch: PendingFetch, requestBytes: number): void {
    const bytes = requestBytes + fetch.resultBytesMax
    this.onTaken(bytes)
    this.waiting.add(fetch)
    void this.respond(requestId, fetch, bytes)
  }

  private async respond(requestId: number, fetch: PendingFetch, bytes: number): Promise<void> {
    const partitions = (await fetch.result).map(fetched)
    if (!this.waiting.delete(fetch)) return
    for (const part of fetchedParts(requestId, { partitions })) this.writer.push(part)
    this.onAnswered(bytes)
  }

  /** Ends all long polls and responds with the records available now. */
  finish(): void {
    for (const waiting of this.waiting) waiting.finish()
  }

  /** Cancels all fetches after the client has disconnected. */
  cancel(): void {
    for (const waiting of this.waiting) waiting.cancel()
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
