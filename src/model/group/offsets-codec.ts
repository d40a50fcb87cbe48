// Encodings of the types in offsets.ts. The offsets log, its snapshots and the native protocol
// share them, so a change needs a new version of each. Readers throw Truncated.

import {
  type ByteReader,
  type ByteWriter,
  readItems,
  readList,
  Truncated,
  writeList,
} from '../../base/cursor.ts'
import { readTopicId } from '../id-bytes.ts'
import { PARTITIONS_MAX } from '../topic/policy.ts'
import {
  type ClaimRequest,
  type CommitRequest,
  GROUP_KINDS,
  type GroupMember,
  type GroupSummary,
  type OffsetCommit,
  type ResetRequest,
  type StoredGroup,
  type TopicPartition,
} from './offsets.ts'

const PARTITION_BYTES = 20

export function writePartition(w: ByteWriter, { topicId, partition }: TopicPartition): ByteWriter {
  return w.hex(topicId).u32(partition)
}
export function readPartition(r: ByteReader): TopicPartition {
  return { topicId: readTopicId(r), partition: r.u32() }
}

export function readPartitionList<T>(r: ByteReader, read: (r: ByteReader) => T): readonly T[] {
  const count = r.count(PARTITION_BYTES)
  if (count <= PARTITIONS_MAX) return readItems(r, count, read)
  throw new Truncated(`${count} partitions, at most ${PARTITIONS_MAX} are allowed`)
}

export function writeOffset(w: ByteWriter, commit: OffsetCommit): ByteWriter {
  return writePartition(w, commit).i64(commit.offset).text(commit.metadata)
}
export function readOffset(r: ByteReader): OffsetCommit {
  return { topicId: readTopicId(r), partition: r.u32(), offset: r.i64(), metadata: r.text() }
}

export function writeSummary(w: ByteWriter, { group, kind }: GroupSummary): ByteWriter {
  return w.text(group).u8(GROUP_KINDS.indexOf(kind))
}
export function readSummary(r: ByteReader): GroupSummary {
  const group = r.text()
  const kind = GROUP_KINDS[r.u8()]
  if (kind === undefined) throw new Truncated('unknown group kind')
  return { group, kind }
}

export function writeMembers(w: ByteWriter, members: readonly GroupMember[]): void {
  writeList(w, members, (_, { memberId, clientId, assignment }) => {
    w.text(memberId).text(clientId).u32(assignment.length)
    for (const { topic, partitions } of assignment) {
      w.text(topic).u32(partitions.length)
      for (const partition of partitions) w.u32(partition)
    }
  })
}
export function readMembers(r: ByteReader): readonly GroupMember[] {
  return readList(r, 8, () => ({
    memberId: r.text(),
    clientId: r.text(),
    assignment: readList(r, 6, () => ({
      topic: r.text(),
      partitions: readList(r, 4, () => r.u32()),
    })),
  }))
}

export function writeGroup(w: ByteWriter, group: StoredGroup): ByteWriter {
  writeSummary(w, group).i64(group.incarnation).i64(group.version).i64(group.generation)
  writeMembers(w, group.members)
  return w.blob(group.record)
}
export function readGroup(r: ByteReader): StoredGroup {
  return {
    ...readSummary(r),
    incarnation: r.u53(),
    version: r.u53(),
    generation: r.i64(),
    members: readMembers(r),
    record: new Uint8Array(r.blob()),
  }
}

export function writeClaim(w: ByteWriter, { group, partitions }: ClaimRequest): void {
  writeList(w.text(group), partitions, (_, claim) => writePartition(w, claim).i64(claim.epoch))
}
export function readClaim(r: ByteReader): ClaimRequest {
  return {
    group: r.text(),
    partitions: readPartitionList(r, () => ({ ...readPartition(r), epoch: r.u53() })),
  }
}

export function writeCommit(w: ByteWriter, request: CommitRequest): void {
  w.text(request.group).i64(request.incarnation).bool(request.rewind)
  writeList(w, request.offsets, (_, commit) => writeOffset(w, commit).i64(commit.epoch))
}
export function readCommit(r: ByteReader): CommitRequest {
  return {
    group: r.text(),
    incarnation: r.u53(),
    rewind: r.bool(),
    offsets: readPartitionList(r, () => ({ ...readOffset(r), epoch: r.u53() })),
  }
}

export function writeReset(w: ByteWriter, request: ResetRequest): void {
  writeList(writeSummary(w, request), request.offsets, writeOffset)
}
export function readReset(r: ByteReader): ResetRequest {
  return { ...readSummary(r), offsets: readPartitionList(r, readOffset) }
}
