// Promise-based fetch with long polling on top of RecordsApi.

import { EastGuardError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import { Fetch, type FetchedPartition, type FetchLimits, type FetchPart } from '../read/fetch.ts'
import type { ReadPosition, RecordsApi } from './records.ts'
import type { RequestContext } from './request-context.ts'

/** Caps on what a request may ask for. */
const WAIT_MS_MAX = 3_600_000
const BYTES_MAX = 16 * 1024 * 1024

export interface FetchQuery extends FetchLimits {
  readonly partitions: readonly (ReadPosition & { readonly maxBytes: number })[]
}

export interface PendingFetch {
  /** One result per partition, in order. Never rejects, and never resolves once cancelled. */
  readonly result: Promise<readonly FetchedPartition[]>
  /** The largest possible result: `maxBytes` plus one batch, since batches are not split. */
  readonly resultBytesMax: number
  /** Stops waiting and resolves with the records available now. */
  finish(): void
  cancel(): void
}

export function startFetch(
  records: RecordsApi,
  context: RequestContext,
  clock: Clock,
  query: FetchQuery,
): PendingFetch {
  let batchBytes = 0
  const parts = query.partitions.map((position) => {
    const cursor = records.openReader(context, position)
    if (!(cursor instanceof EastGuardError)) batchBytes = Math.max(batchBytes, cursor.batchBytesMax)
    return { cursor, maxBytes: position.maxBytes }
  })
  let fetch: Fetch
  return {
    result: new Promise((resolve) => {
      fetch = fetchParts(records, clock, parts, query, resolve)
      fetch.start()
    }),
    resultBytesMax: Math.min(query.maxBytes, BYTES_MAX) + batchBytes,
    finish: () => fetch.finish(),
    cancel: () => fetch.cancel(),
  }
}

/** For a caller that has opened the readers itself. It must start the result. */
export function fetchParts(
  records: RecordsApi,
  clock: Clock,
  parts: FetchPart[],
  asked: FetchLimits,
  done: (partitions: FetchedPartition[]) => void,
): Fetch {
  const maxBytes = Math.min(asked.maxBytes, BYTES_MAX)
  const limits = {
    maxWaitMs: Math.min(asked.maxWaitMs, WAIT_MS_MAX),
    minBytes: Math.min(asked.minBytes, maxBytes),
    maxBytes,
    skipsGaps: asked.skipsGaps ?? false,
    isRotated: asked.isRotated ?? false,
    memory: asked.memory,
  }
  const fetch = new Fetch(clock, parts, limits, (partitions) => {
    const hasError = partitions.some(({ error }) => error !== undefined)
    records.observeFetch(clock.monotonic() - fetch.readStartMs, hasError)
    done(partitions)
  })
  return fetch
}
