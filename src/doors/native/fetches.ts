// The fetches of one connection that wait for their answers. Each counts what it may return from the moment it is taken:
// `max bytes`, and one batch, since a batch comes whole.

import { EastGuardError } from '../../base/errors.ts'
import type { Broker } from '../../broker/broker.ts'
import { Fetch, type FetchedPartition } from '../../broker/read/fetch.ts'
import type { ReadingClient } from '../../broker/read/file-reads.ts'
import { type FetchRequest, fetchedParts } from '../../wire/native/fetch.ts'
import type { ResponseWriter } from './response-writer.ts'

/** A long poll waits no longer, whatever it asks for. */
const WAIT_MS_MAX = 3_600_000
/** What one fetch may take of its client's bytes in flight, whatever it asks for. */
const BYTES_MAX = 16 * 1024 * 1024

export class Fetches {
  private readonly broker: Broker
  private readonly outbox: ResponseWriter
  private readonly client: ReadingClient
  private readonly onTaken: (bytes: number) => void
  private readonly onAnswered: (bytes: number) => void
  private readonly waiting = new Set<Fetch>()

  constructor(
    broker: Broker,
    outbox: ResponseWriter,
    client: ReadingClient,
    onTaken: (bytes: number) => void,
    onAnswered: (bytes: number) => void,
  ) {
    this.broker = broker
    this.outbox = outbox
    this.client = client
    this.onTaken = onTaken
    this.onAnswered = onAnswered
  }

  /** `requestBytes`: what the request itself takes while it waits. */
  take(requestId: number, request: FetchRequest, requestBytes: number): void {
    const maxBytes = Math.min(request.maxBytes, BYTES_MAX)
    let batchBytes = 0
    const parts = request.partitions.map(({ topicId, partition, offset, maxBytes: most }) => {
      const cursor = this.broker.cursor(topicId, partition, offset, this.client)
      if (!(cursor instanceof EastGuardError)) {
        batchBytes = Math.max(batchBytes, cursor.runtime.topic.policy.maxMessageBytes)
      }
      return { cursor, maxBytes: most }
    })
    const limits = {
      maxWaitMs: Math.min(request.maxWaitMs, WAIT_MS_MAX),
      minBytes: Math.min(request.minBytes, maxBytes),
      maxBytes,
    }
    const bytes = requestBytes + maxBytes + batchBytes
    this.onTaken(bytes)
    const { clock } = this.broker.parts.ports
    const waiting = new Fetch(clock, parts, limits, (partitions) => {
      this.waiting.delete(waiting)
      const answer = fetchedParts(requestId, { partitions: partitions.map(fetched) })
      for (const part of answer) this.outbox.push(part)
      this.onAnswered(bytes)
    })
    this.waiting.add(waiting)
    waiting.start()
  }

  /** All are answered with what there is. */
  finish(): void {
    for (const waiting of this.waiting) waiting.finish()
  }

  /** The client is gone. */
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
