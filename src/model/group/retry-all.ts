// Retries all waiting records of a group, for the SDK and the HTTP API.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { hasCode } from '../../base/has-code.ts'
import { givenUpIn } from './given-up.ts'
import { ALL_RECORDS } from './progress.ts'
import { decodeProgress, isDetailed } from './progress-codec.ts'
import type { DescribedProgress, NewRecordRequest } from './progress-messages.ts'

const CONCURRENT_REQUESTS = 16

/** Resolves with the number of records. An owner that writes format 1 needs a request for each. */
export async function retryAll(
  group: string,
  described: DescribedProgress,
  store: (request: NewRecordRequest) => Promise<unknown>,
): Promise<number> {
  let count = 0
  const requests = described.flatMap((each) => {
    const { topicId, partition, committed, progress } = each
    const offsets = (decodeProgress(progress)?.progress.records ?? [])
      .filter(
        (record) =>
          record.lastOffset >= committed && givenUpIn(record, each.requests) === undefined,
      )
      .map(({ offset }) => Math.max(offset, committed))
    count += offsets.length
    return (offsets.length > 0 && isDetailed(progress) ? [ALL_RECORDS] : offsets).map(
      (offset): NewRecordRequest => ({ group, topicId, partition, action: 'retry', offset }),
    )
  })
  await forEachConcurrently(requests, CONCURRENT_REQUESTS, async (request) => {
    await store(request).catch((error: unknown) => {
      // The record has finished or was given up meanwhile.
      if (!hasCode(error, 'RECORD_NOT_WAITING')) throw error
    })
  })
  return count
}
