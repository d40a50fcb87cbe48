// CreateTopic    16B topic id, text name, policy, u32 count + placements, text creation token, bool ifNotExists,
//                bool system, i64 time
// DeleteTopic    16B topic id
// AlterTopic     16B topic id, changes
// AddPartitions  16B topic id, u32 partitions, placement, i64 time. Version 2 also scales the retention.

import { type ByteReader, type ByteWriter, readList, writeList } from '../../../base/cursor.ts'
import { readTopicId, writeId } from '../../../model/id-bytes.ts'
import type { AddPartitions, AlterTopic, CreateTopic, DeleteTopic } from '../commands.ts'
import { readPlacement, writePlacement } from '../fields.ts'
import {
  readChanges,
  readPolicy,
  readPositionalChanges,
  readPositionalPolicy,
  writePolicy,
} from './policy.ts'

/** An empty replica list and two empty texts. */
const PLACEMENT_BYTES_MIN = 5

export function writeCreateTopic(w: ByteWriter, command: CreateTopic): void {
  writeId(w, command.topicId)
  w.text(command.name)
  writePolicy(w, command.policy)
  writeList(w, command.placement, writePlacement)
  w.text(command.creationToken).bool(command.ifNotExists).bool(command.system).i64(command.timeMs)
}
export function readCreateTopic(r: ByteReader, version: number): CreateTopic {
  return {
    kind: 'CreateTopic',
    topicId: readTopicId(r),
    name: r.text(),
    policy: version >= 2 ? readPolicy(r) : readPositionalPolicy(r),
    placement: readList(r, PLACEMENT_BYTES_MIN, readPlacement),
    creationToken: r.text(),
    ifNotExists: r.bool(),
    system: r.bool(),
    timeMs: r.u53(),
  }
}

export function writeDeleteTopic(w: ByteWriter, command: DeleteTopic): void {
  writeId(w, command.topicId)
}
export function readDeleteTopic(r: ByteReader): DeleteTopic {
  return { kind: 'DeleteTopic', topicId: readTopicId(r) }
}

export function writeAlterTopic(w: ByteWriter, command: AlterTopic): void {
  writeId(w, command.topicId)
  writePolicy(w, command.changes)
}
export function readAlterTopic(r: ByteReader, version: number): AlterTopic {
  return {
    kind: 'AlterTopic',
    topicId: readTopicId(r),
    changes: version >= 2 ? readChanges(r) : readPositionalChanges(r),
  }
}

export function writeAddPartitions(w: ByteWriter, command: AddPartitions): void {
  writeId(w, command.topicId)
  w.u32(command.partitions)
  writePlacement(w, command.placement)
  w.i64(command.timeMs)
}
export function readAddPartitions(r: ByteReader, version: number): AddPartitions {
  return {
    kind: 'AddPartitions',
    topicId: readTopicId(r),
    partitions: r.u32(),
    placement: readPlacement(r),
    timeMs: r.u53(),
    ...(version >= 2 && { scaleRetention: true }),
  }
}
