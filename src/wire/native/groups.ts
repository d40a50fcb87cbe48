// Group membership, committed offsets and group administration.

import * as s from '../../base/schema.ts'
import {
  GROUP_UPDATE,
  PUBLISH_REQUEST,
  PUBLISH_RESULT,
  WATCH_REQUEST,
} from '../../model/group/membership.ts'
import {
  CLAIM_REQUEST,
  CLAIM_RESULT,
  COMMIT_REQUEST,
  GROUP_OFFSETS,
  GROUP_SUMMARY,
  RESET_REQUEST,
} from '../../model/group/offsets.ts'
import {
  CLAIMED_PROGRESS,
  DESCRIBED_PROGRESS,
  FETCHED_PROGRESS,
  GROUP_REQUESTS,
  NEW_RECORD_REQUEST,
  PROGRESS_COMMIT,
  PROGRESS_COMMIT_RESULT,
  PROGRESS_QUERY,
} from '../../model/group/progress-messages.ts'
import { OUTPUTS_QUERY, STORED_OUTPUTS } from '../../model/group/source-span.ts'
import { OPERATION } from './operations.ts'

/** Appends a message to a group's log. */
export const groupPublish = {
  operation: OPERATION.GROUP_PUBLISH,
  request: PUBLISH_REQUEST,
  response: PUBLISH_RESULT,
}

/** Waits for the group to change. */
export const groupWatch = {
  operation: OPERATION.GROUP_WATCH,
  request: WATCH_REQUEST,
  response: GROUP_UPDATE,
}

export const claimOffsets = {
  operation: OPERATION.CLAIM_OFFSETS,
  request: s.struct(CLAIM_REQUEST),
  response: CLAIM_RESULT,
}

export const commitOffsets = {
  operation: OPERATION.COMMIT_OFFSETS,
  request: s.struct(COMMIT_REQUEST),
  response: s.empty,
}

export const fetchOffsets = {
  operation: OPERATION.FETCH_OFFSETS,
  request: s.struct({ group: s.text, liveMembers: s.bool }),
  response: GROUP_OFFSETS,
}

export const resetOffsets = {
  operation: OPERATION.RESET_OFFSETS,
  request: s.struct(RESET_REQUEST),
  response: s.empty,
}

export const deleteGroup = {
  operation: OPERATION.DELETE_GROUP,
  request: s.struct({ group: s.text }),
  response: s.empty,
}

export const listGroups = {
  operation: OPERATION.LIST_GROUPS,
  request: s.empty,
  response: s.struct({ groups: s.list(s.struct(GROUP_SUMMARY)) }),
}

export const commitProgress = {
  operation: OPERATION.COMMIT_PROGRESS,
  request: s.struct(PROGRESS_COMMIT),
  response: PROGRESS_COMMIT_RESULT,
}

export const fetchProgress = {
  operation: OPERATION.FETCH_PROGRESS,
  request: s.struct(PROGRESS_QUERY),
  response: FETCHED_PROGRESS,
}

export const fetchRecordRequests = {
  operation: OPERATION.FETCH_RECORD_REQUESTS,
  request: s.struct({ group: s.text }),
  response: s.struct({ requests: GROUP_REQUESTS }),
}

export const findOutputs = {
  operation: OPERATION.FIND_OUTPUTS,
  request: s.struct(OUTPUTS_QUERY),
  response: s.struct({ outputs: STORED_OUTPUTS }),
}

export const addRecordRequest = {
  operation: OPERATION.ADD_RECORD_REQUEST,
  request: s.struct(NEW_RECORD_REQUEST),
  response: s.empty,
}

// Only the responses below carry progress of format 2.

export const claimProgress = {
  operation: OPERATION.CLAIM_PROGRESS,
  request: claimOffsets.request,
  response: s.struct({ claimed: CLAIMED_PROGRESS }),
}

export const describeProgressDetails = {
  operation: OPERATION.DESCRIBE_PROGRESS_DETAILS,
  request: s.struct({ group: s.text }),
  response: s.struct({ partitions: DESCRIBED_PROGRESS }),
}
