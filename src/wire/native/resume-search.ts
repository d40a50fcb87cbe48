// RESUME_SEARCH continues a LIST_OFFSETS timestamp search from a given segment. A broker searches
// until it reaches a segment it does not hold, and names that segment in a NOT_REPLICA redirect.
//
//   request   list { 16B topic id │ u32 partition │ i64 at │ i64 from segment } (at most 1,000)
//   response  same as LIST_OFFSETS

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
