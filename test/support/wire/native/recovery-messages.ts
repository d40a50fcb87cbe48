// Generators for the messages of a recovery.

import { SHARD_SOURCES } from '../../../../src/model/cluster/recovery.ts'
import * as wire from '../../../../src/wire/native/recovery.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

const text = fc.string({ unit: 'binary', maxLength: 8 })
const count = fc.nat()
const offset = fc.maxSafeNat()
const id = fc.stringMatching(/^[0-9a-f]{32}$/)
const position = fc.record({ broker: count, segment: count, entry: offset })
const batches = fc.array(fc.record({ partition: count, batch: fc.uint8Array() }))
const page = fc.record({ topic: text, topicId: id, batches, damage: text, next: position })

const request = fc.record({ brokers: fc.array(text), dryRun: fc.boolean() })
const shard = { shard: count, source: fc.constantFrom(...SHARD_SOURCES), topics: count }
const loss = { topic: text, partition: count, offset, nextOffset: offset, isExact: fc.boolean() }
const report = {
  isNeeded: fc.boolean(),
  brokers: fc.array(fc.record({ nodeId: id, nodeNumber: count, name: text })),
  shards: fc.array(fc.record({ ...shard, completeAsOfMs: offset })),
  losses: fc.array(fc.record({ ...loss, isStateLost: fc.boolean() })),
  omittedLosses: count,
  orphanedSegments: count,
}

export const RECOVERY_MESSAGES = [
  {
    name: 'RECOVER_AND_REPORT',
    message: wire.recoverAndReport,
    request,
    response: fc.record(report),
  },
  {
    name: 'READ_ORPHANS',
    message: wire.readOrphans,
    request: position,
    response: fc.record({ page: fc.option(page, { nil: undefined }) }),
  },
  {
    name: 'RESUME_COLLECTION',
    message: wire.resumeCollection,
    request: fc.constant({}),
    response: fc.constant({}),
  },
] as unknown as readonly MessageCase[]
