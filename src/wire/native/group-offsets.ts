// Committed offsets and group administration. Layouts: docs/reference/native-protocol.md.

import { readList, writeList } from '../../base/cursor.ts'
import type {
  ClaimRequest,
  ClaimResult,
  CommitRequest,
  GroupOffsets,
  GroupSummary,
  ResetRequest,
} from '../../model/group/offsets.ts'
import {
  readClaim,
  readCommit,
  readGroup,
  readOffset,
  readPartitionList,
  readReset,
  readSummary,
  writeClaim,
  writeCommit,
  writeGroup,
  writeOffset,
  writeReset,
  writeSummary,
} from '../../model/group/offsets-codec.ts'
import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'

type Empty = Record<string, never>
const EMPTY_RESPONSE = { writeResponse: (): void => {}, readResponse: (): Empty => ({}) }

export const claimOffsets: Message<ClaimRequest, ClaimResult> = {
  operation: OPERATION.CLAIM_OFFSETS,
  writeRequest: writeClaim,
  readRequest: readClaim,
  writeResponse: (w, s) => writeList(w.i64(s.incarnation), s.offsets, writeOffset),
  readResponse: (r) => ({ incarnation: r.u53(), offsets: readPartitionList(r, readOffset) }),
}

export const commitOffsets: Message<CommitRequest, Empty> = {
  operation: OPERATION.COMMIT_OFFSETS,
  writeRequest: writeCommit,
  readRequest: readCommit,
  ...EMPTY_RESPONSE,
}

export const fetchOffsets: Message<
  { readonly group: string; readonly liveMembers: boolean },
  GroupOffsets
> = {
  operation: OPERATION.FETCH_OFFSETS,
  writeRequest: (w, q) => void w.text(q.group).bool(q.liveMembers),
  readRequest: (r) => ({ group: r.text(), liveMembers: r.bool() }),
  writeResponse: (w, s) => {
    writeList(writeGroup(w, s), s.offsets, (_, each) => writeOffset(w, each).text(each.topic))
  },
  readResponse: (r) => ({
    ...readGroup(r),
    offsets: readPartitionList(r, () => ({ ...readOffset(r), topic: r.text() })),
  }),
}

export const resetOffsets: Message<ResetRequest, Empty> = {
  operation: OPERATION.RESET_OFFSETS,
  writeRequest: writeReset,
  readRequest: readReset,
  ...EMPTY_RESPONSE,
}

export const deleteGroup: Message<{ readonly group: string }, Empty> = {
  operation: OPERATION.DELETE_GROUP,
  writeRequest: (w, q) => void w.text(q.group),
  readRequest: (r) => ({ group: r.text() }),
  ...EMPTY_RESPONSE,
}

export const listGroups: Message<Empty, { readonly groups: readonly GroupSummary[] }> = {
  operation: OPERATION.LIST_GROUPS,
  writeRequest: () => {},
  readRequest: () => ({}),
  writeResponse: (w, s) => writeList(w, s.groups, writeSummary),
  readResponse: (r) => ({ groups: readList(r, 3, readSummary) }),
}
