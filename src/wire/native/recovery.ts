// Recovery from the permanent loss of brokers.

import * as s from '../../base/schema.ts'
import {
  LOST_BROKERS_MAX,
  type OrphanPage,
  type RecoveryReport,
  SHARD_SOURCES,
} from '../../model/cluster/recovery.ts'
import { NODE_ID, TOPIC_ID } from '../../model/id-bytes.ts'
import { OPERATION } from './operations.ts'

const SHARD = s.struct({
  shard: s.u32,
  source: s.choice(SHARD_SOURCES),
  topics: s.u32,
  completeAsOfMs: s.omittable(s.optional(s.i64)),
})
const LOSS = s.struct({
  topic: s.text,
  partition: s.u32,
  offset: s.i64,
  nextOffset: s.i64,
  isExact: s.bool,
  isStateLost: s.bool,
})
const REPORT: s.Schema<RecoveryReport> = s.struct({
  isNeeded: s.bool,
  brokers: s.list(s.struct({ nodeId: NODE_ID, nodeNumber: s.u32, name: s.text })),
  shards: s.list(SHARD),
  losses: s.list(LOSS),
  omittedLosses: s.u32,
  orphanedSegments: s.u32,
})

/** The broker resolves the numbers, names or ids, because a client cannot without shard 0. */
export const recoverAndReport = {
  operation: OPERATION.RECOVER_AND_REPORT,
  request: s.struct({
    brokers: s.list(s.text, { max: [LOST_BROKERS_MAX, 'brokers'] }),
    dryRun: s.bool,
  }),
  response: REPORT,
}

const POSITION = s.struct({ broker: s.u32, segment: s.u32, entry: s.u53 })
const PAGE: s.Schema<OrphanPage> = s.struct({
  topic: s.text,
  topicId: TOPIC_ID,
  batches: s.list(s.struct({ partition: s.u32, batch: s.blobCopy })),
  damage: s.text,
  next: POSITION,
})

/** There is no page after the last one. */
export const readOrphans = {
  operation: OPERATION.READ_ORPHANS,
  request: POSITION,
  response: s.struct({ page: s.optional(PAGE) }),
}

export const resumeCollection = {
  operation: OPERATION.RESUME_COLLECTION,
  request: s.empty,
  response: s.empty,
}
