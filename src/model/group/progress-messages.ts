// The requests and results that carry progress. It travels as the bytes of progress-codec.ts, so
// that invalid progress does not make its commit invalid. Empty bytes stand for none.

import * as s from '../../base/schema.ts'
import { PARTITIONS_MAX } from '../topic/policy.ts'
import {
  CLAIM_RESULT,
  COMMIT_REQUEST,
  groupPartitionList,
  RESET_REQUEST,
  TOPIC_PARTITION,
} from './offsets.ts'
import { RECORD_ACTIONS } from './progress.ts'

/** The progress of the offset with the same index. The list may be shorter than the offsets. */
const PROGRESS_LIST = s.list(s.blob, { max: [PARTITIONS_MAX, 'partitions'] })

export const PROGRESS_COMMIT = { ...COMMIT_REQUEST, progress: PROGRESS_LIST }
export type ProgressCommit = s.Struct<typeof PROGRESS_COMMIT>

const TRAILING_U32: s.Schema<number | undefined> = {
  minBytes: 0,
  write(w, value) {
    if (value !== undefined) w.u32(value)
  },
  read: (r) => (r.left === 0 ? undefined : r.u32()),
}

export const PROGRESS_COMMIT_RESULT = s.struct({
  /** Always true. */
  isSupported: s.bool,
  /** The indexes of the offsets that were committed without their progress. */
  refused: s.list(s.u32),
  /** By how much the group's keys and records may still grow. Only after progress of format 2. */
  freeBytes: s.omittable(TRAILING_U32),
})
export type ProgressCommitResult = s.ValueOf<typeof PROGRESS_COMMIT_RESULT>

const ACTION = { action: s.choice(RECORD_ACTIONS), offset: s.u53 }
const RECORD_REQUEST = { id: s.u53, ...ACTION }
export const PARTITION_PROGRESS = { progress: s.blob, requests: s.list(s.struct(RECORD_REQUEST)) }

export const PROGRESS_QUERY = { group: s.text, partitions: groupPartitionList(TOPIC_PARTITION) }
export type ProgressQuery = s.Struct<typeof PROGRESS_QUERY>

export const FETCHED_PROGRESS = s.struct({
  /** Always true. There is one item for each partition of the query. */
  isSupported: s.bool,
  partitions: groupPartitionList(PARTITION_PROGRESS),
})
export type FetchedProgress = s.ValueOf<typeof FETCHED_PROGRESS>

/** Undefined only from a broker of release 0.5.0 whose cluster is below feature level 5. */
export const CLAIMED_PROGRESS = s.optional(
  s.struct({ claim: CLAIM_RESULT, partitions: groupPartitionList(PARTITION_PROGRESS) }),
)
export type ClaimedProgress = s.ValueOf<typeof CLAIMED_PROGRESS>

/** In id order. */
export const GROUP_REQUESTS = s.list(s.struct({ ...TOPIC_PARTITION, ...RECORD_REQUEST }))
export type GroupRequests = s.ValueOf<typeof GROUP_REQUESTS>

export const NEW_RECORD_REQUEST = { group: s.text, ...TOPIC_PARTITION, ...ACTION }
export type NewRecordRequest = s.Struct<typeof NEW_RECORD_REQUEST>

export const DESCRIBED_PROGRESS = groupPartitionList({
  ...TOPIC_PARTITION,
  topic: s.text,
  committed: s.i64,
  /** Of the oldest unfinished record: 0 if there is none, undefined if unknown. */
  ageMs: s.undefinedAs(-1, s.i64),
  /** The caller may not see error texts, so the progress has none. */
  hidesErrors: s.bool,
  ...PARTITION_PROGRESS,
})
export type DescribedProgress = s.ValueOf<typeof DESCRIBED_PROGRESS>

/** The progress in one partition of the offsets topic, as a backup stores it. */
export const PROGRESS_PAGE = s.list(
  s.struct({
    group: s.text,
    partitions: groupPartitionList({ ...TOPIC_PARTITION, progress: s.blob }),
  }),
)
export type ProgressPage = s.ValueOf<typeof PROGRESS_PAGE>

/** A group's offsets and progress in a restored topic. */
export const RESTORED_GROUP = { ...RESET_REQUEST, progress: PROGRESS_LIST }
