// RESIZE_RANGES splits a range or merges two. Repeating a completed request returns its result.
//
//   request   text topic │ bool merge │ u32 range │ u32 operand
//   response  list u32 new range, in partition order
//
// The operand of a merge is the other range. That of a split is the first partition of the right
// child, or 0 for the middle.

import { readList, writeList } from '../../base/cursor.ts'
import type { ResizeRequest } from '../../model/topic/resize.ts'
import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'

export const resizeRanges: Message<
  { readonly topic: string; readonly change: ResizeRequest },
  { readonly ranges: readonly number[] }
> = {
  operation: OPERATION.RESIZE_RANGES,
  writeRequest: (w, { topic, change }) => {
    w.text(topic).bool(change.kind === 'merge')
    if (change.kind === 'merge') w.u32(change.left).u32(change.right)
    else w.u32(change.range).u32(change.at ?? 0)
  },
  readRequest: (r) => {
    const topic = r.text()
    if (r.bool()) return { topic, change: { kind: 'merge', left: r.u32(), right: r.u32() } }
    const range = r.u32()
    const at = r.u32()
    return { topic, change: { kind: 'split', range, ...(at > 0 && { at }) } }
  },
  writeResponse: (w, { ranges }) => writeList(w, ranges, (_, range) => w.u32(range)),
  readResponse: (r) => ({ ranges: readList(r, 4, () => r.u32()) }),
}
