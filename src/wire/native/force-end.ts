// FORCE_END ends a stuck open segment when no replica is known to be complete. The client first
// makes a dry run, then sends the segment and the chosen end.
//
//   request   text topic │ u32 range │ i64 segment │ i64 end       both -1 for a dry run
//   response  i64 segment │ i64 high watermark │ list answer │ list 16B node id of a replica that has not answered
//   answer    16B node id │ i64 end │ text why it is unsure (empty: it is sure)

import { readList, writeList } from '../../base/cursor.ts'
import type { ForceEndRequest, ForceEndResponse } from '../../model/cluster/admin.ts'
import { readNodeId, writeId } from '../../model/id-bytes.ts'
import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'

export const forceEnd: Message<ForceEndRequest, ForceEndResponse> = {
  operation: OPERATION.FORCE_END,
  writeRequest: (w, q) => {
    w.text(q.topic).u32(q.range).i64(q.segment).i64(q.end)
  },
  readRequest: (r) => ({ topic: r.text(), range: r.u32(), segment: r.i64(), end: r.i64() }),
  writeResponse: (w, s) => {
    w.i64(s.segment).i64(s.highWatermark)
    writeList(w, s.answers, (_, { node, end, unsure = '' }) => {
      writeId(w, node)
      w.i64(end).text(unsure)
    })
    writeList(w, s.silent, (_, node) => writeId(w, node))
  },
  readResponse: (r) => {
    const segment = r.i64()
    const highWatermark = r.i64()
    const answers = readList(r, 26, () => {
      const node = readNodeId(r)
      const end = r.i64()
      const unsure = r.text()
      return { node, end, unsure: unsure === '' ? undefined : unsure }
    })
    return { segment, highWatermark, answers, silent: readList(r, 16, () => readNodeId(r)) }
  },
}
