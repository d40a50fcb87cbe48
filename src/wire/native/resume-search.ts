// RESUME_SEARCH: LIST_OFFSETS by time, from a segment on. No broker need hold all segments of a partition: each searches until it
// lacks one, and names that one in its NOT_REPLICA.
//
//   request   list { 16B topic id │ u32 partition │ i64 at │ i64 from segment } (at most 1,000)
//   response  as of LIST_OFFSETS

import { toHex } from '../../base/bytes.ts'
import { writeList } from '../../base/cursor.ts'
import { topicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { type ListOffsetsRequest, type ListOffsetsResponse, listOffsets } from './list-offsets.ts'
import { type Message, readBounded } from './message.ts'
import { OPERATION } from './operations.ts'

type Search = ListOffsetsRequest['partitions'][number] & { readonly fromSegment: number }

export interface ResumeSearchRequest {
  readonly partitions: readonly Search[]
}

export const resumeSearch: Message<ResumeSearchRequest, ListOffsetsResponse> = {
  operation: OPERATION.RESUME_SEARCH,
  writeRequest: (w, q) => {
    writeList(w, q.partitions, (_, p) => {
      w.hex(p.topicId).u32(p.partition).i64(p.at).i64(p.fromSegment)
    })
  },
  readRequest: (r) => ({
    partitions: readBounded(r, 36, REQUEST_PARTITIONS_MAX, 'partitions', () => ({
      topicId: topicId(toHex(r.raw(16))),
      partition: r.u32(),
      at: r.i64(),
      fromSegment: r.i64(),
    })),
  }),
  writeResponse: (w, s) => listOffsets.writeResponse(w, s),
  readResponse: (r) => listOffsets.readResponse(r),
}
