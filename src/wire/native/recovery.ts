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

const SHARD = { shard: s.u32, source: s.choice(SHARD_SOURCES), topics: s.u32 }
const LOSS = { topic: s.text, partition: s.u32, offset: s.i64, nextOffset: s.i64, isExact: s.bool }
const REPORT = {
  isNeeded: s.bool,
  brokers: s.list(s.struct({ nodeId: NODE_ID, nodeNumber: s.u32, name: s.text })),
  shards: s.list(s.struct(SHARD)),
  losses: s.list(s.struct(LOSS)),
  omittedLosses: s.u32,
  orphanedSegments: s.u32,
}

/** The broker resolves the numbers, names or ids, because a client cannot without shard 0. */
export const recoverMetadata = {
  operation: OPERATION.RECOVER_METADATA,
  request: s.struct({
    brokers: s.list(s.text, { max: [LOST_BROKERS_MAX, 'brokers'] }),
    dryRun: s.bool,
  }),
  response: s.struct(REPORT),
}

const FULL_REPORT: s.Schema<RecoveryReport> = s.struct({
  ...REPORT,
  shards: s.list(s.struct({ ...SHARD, completeAsOfMs: s.omittable(s.optional(s.i64)) })),
  losses: s.list(s.struct({ ...LOSS, isStateLost: s.bool })),
})

/** The same recovery, with a fuller report. Brokers of release 0.3.0 lack it. */
export const recoverAndReport = {
  operation: OPERATION.RECOVER_AND_REPORT,
  request: recoverMetadata.request,
  response: FULL_REPORT,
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
