// Giving up a record is final, so no retry may promise another attempt.

import type { RecordRequest, TrackedRecord } from './progress.ts'

/** The offset in this record or batch that is given up, or will be when the owner applies `requests`. */
export function givenUpIn(
  { offset, lastOffset, state }: TrackedRecord,
  requests: readonly RecordRequest[],
): number | undefined {
  if (state === 'given-up') return offset
  return requests.find(
    (each) => each.action === 'give-up' && offset <= each.offset && each.offset <= lastOffset,
  )?.offset
}
