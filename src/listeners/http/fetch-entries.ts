// One fetch for an HTTP read. The call's response charge covers the entries.

import { type FetchedPartition, startFetch } from '../../broker/api.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Positions } from './read-cursor.ts'
import type { Call } from './route.ts'

export const PAGE_BYTES: number = 1024 * 1024
const PARTITION_BYTES = 256 * 1024

export interface ReadTopic {
  readonly topicId: TopicId
  readonly isolation: 'committed' | 'uncommitted'
}

/** Returns a result for each partition, in the order of `positions`. */
export function fetchEntries(
  { api, context, ports, signal, responseCharge: memory }: Call,
  { topicId, isolation }: ReadTopic,
  positions: Positions,
  maxWaitMs: number,
): Promise<readonly FetchedPartition[]> {
  signal.throwIfAborted()
  const partitions = Array.from(positions, ([partition, offset]) => ({
    topicId,
    partition,
    offset,
    isolation,
    maxBytes: PARTITION_BYTES,
  }))
  const query = { partitions, minBytes: 1, maxBytes: PAGE_BYTES, maxWaitMs, memory }
  const pending = startFetch(api.records, context, ports.clock, query)
  return new Promise((resolve, reject) => {
    const cancel = (): void => {
      pending.cancel()
      reject(signal.reason)
    }
    signal.addEventListener('abort', cancel)
    void pending.result.then((result) => {
      signal.removeEventListener('abort', cancel)
      resolve(result)
    })
  })
}

/** The next offset that can be read, if the fetch has met lost records. */
export function offsetAfterLoss({ error }: FetchedPartition): number | undefined {
  const next = error?.code === 'RECORDS_LOST' ? error.detail['nextOffset'] : undefined
  return typeof next === 'number' ? next : undefined
}
