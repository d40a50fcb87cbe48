// What the metadata records about a segment's copy in the object store.

import * as s from '../../base/schema.ts'

/** Begins the id of an upload that a restore made before its topic existed. */
export const RESTORED_ID_PREFIX = 'r'
export const UPLOAD_ID_BYTES = 8

/** An id becomes part of object keys, so it is validated. */
const UPLOAD_ID = s.checked(s.text, (id) =>
  /^r?[0-9a-f]{16}$/.test(id) ? undefined : 'invalid upload id',
)

export const UPLOAD = s.struct({
  /** Random, so that two attempts never write the same key. */
  id: UPLOAD_ID,
  /** The number of objects besides the index, and their total size. */
  parts: s.u32,
  bytes: s.u53,
  /** The greatest record timestamp, so that a search by time can skip the segment. */
  maxTimestamp: s.i64,
  hasTransactions: s.bool,
})
export type Upload = s.ValueOf<typeof UPLOAD>
