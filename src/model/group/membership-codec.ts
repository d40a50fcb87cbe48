// The encoding of group messages and snapshots, shared by the log, range state and the native
// protocol. Readers throw Truncated on malformed bytes and on values beyond the limits.
//
//   message    u8 kind │ join: profile │ topics │ bool rejoin
//                      │ others: i64 member id │ the kind's list, if it has one
//   profile    text consumer id │ text instance id │ text client name │ u32 session timeout
//   topics     list { text name │ 16B topic id │ u32 partitions }
//   snapshot   i64 version
//              │ list { i64 member id │ i64 heartbeat offset │ i64 heartbeat time │ bool replaced
//                       │ profile │ topics }
//              │ list { 16B topic id │ u32 partition │ i64 epoch │ i64 member id }

import { toHex } from '../../base/bytes.ts'
import {
  type ByteReader,
  type ByteWriter,
  readItems,
  Truncated,
  writeList,
} from '../../base/cursor.ts'
import { topicId } from '../ids.ts'
import { topicNameFault } from '../topic/name.ts'
import {
  GROUP_MEMBERS_MAX,
  GROUP_PARTITIONS_MAX,
  type GroupMessage,
  type GroupSnapshot,
  type LastHeartbeat,
  MEMBER_NAME_MAX,
  MEMBER_TOPICS_MAX,
  type MemberProfile,
  type PartitionEpoch,
  type PartitionId,
  SESSION_TIMEOUT_MS_MAX,
  SESSION_TIMEOUT_MS_MIN,
  type SubscribedTopic,
} from './membership.ts'

/** The index is stored, so only append. */
const KINDS = ['join', 'heartbeat', 'leave', 'subscribe', 'evict', 'acquire', 'release'] as const

export function writeGroupMessage(w: ByteWriter, message: GroupMessage): void {
  w.u8(KINDS.indexOf(message.kind))
  if (message.kind === 'join') {
    writeProfile(w, message.profile)
    writeTopics(w, message.topics)
    w.bool(message.rejoin)
    return
  }
  w.i64(message.memberId)
  if (message.kind === 'subscribe') writeTopics(w, message.topics)
  else if (message.kind === 'evict') writeHeartbeats(w, message.targets)
  else if (message.kind === 'acquire') writeList(w, message.partitions, writePartition)
  else if (message.kind === 'release') writeList(w, message.partitions, writeEpoch)
}

export function readGroupMessage(r: ByteReader): GroupMessage {
  const kind = KINDS[r.u8()]
  if (kind === undefined) throw new Truncated('unknown kind of group message')
  if (kind === 'join')
    return { kind, profile: readProfile(r), topics: readTopics(r), rejoin: r.bool() }
  const memberId = r.u53()
  switch (kind) {
    case 'heartbeat':
    case 'leave':
      return { kind, memberId }
    case 'subscribe':
      return { kind, memberId, topics: readTopics(r) }
    case 'evict':
      return { kind, memberId, targets: readHeartbeats(r) }
    case 'acquire':
      return { kind, memberId, partitions: readPartitions(r, readPartition) }
    case 'release':
      return { kind, memberId, partitions: readPartitions(r, readEpoch) }
  }
}

export function writeGroupSnapshot(w: ByteWriter, snapshot: GroupSnapshot): void {
  w.i64(snapshot.version)
  writeList(w, snapshot.members, (_, member) => {
    w.i64(member.memberId).i64(member.heartbeatOffset).i64(member.heartbeatTimeMs)
    w.bool(member.replaced)
    writeProfile(w, member.profile)
    writeTopics(w, member.topics)
  })
  writeList(w, snapshot.owners, (_, owner) => {
    writeEpoch(w, owner)
    w.i64(owner.memberId)
  })
}

export function readGroupSnapshot(r: ByteReader): GroupSnapshot {
  return {
    version: r.i64(),
    members: readMembers(r, () => ({
      memberId: r.u53(),
      heartbeatOffset: r.u53(),
      heartbeatTimeMs: r.i64(),
      replaced: r.bool(),
      profile: readProfile(r),
      topics: readTopics(r),
    })),
    owners: readPartitions(r, () => ({ ...readEpoch(r), memberId: r.u53() })),
  }
}

export function writeHeartbeats(w: ByteWriter, heartbeats: readonly LastHeartbeat[]): void {
  writeList(w, heartbeats, (_, each) => w.i64(each.memberId).i64(each.heartbeatOffset))
}

export function readHeartbeats(r: ByteReader): readonly LastHeartbeat[] {
  return readMembers(r, () => ({ memberId: r.u53(), heartbeatOffset: r.u53() }))
}

function writeProfile(w: ByteWriter, profile: MemberProfile): void {
  w.text(profile.consumerId).text(profile.instanceId).text(profile.clientName)
  w.u32(profile.sessionTimeoutMs)
}

function readProfile(r: ByteReader): MemberProfile {
  return {
    consumerId: readName(r),
    instanceId: readName(r),
    clientName: readName(r),
    sessionTimeoutMs: inRange(
      'the session timeout',
      r.u32(),
      SESSION_TIMEOUT_MS_MAX,
      SESSION_TIMEOUT_MS_MIN,
    ),
  }
}

function writeTopics(w: ByteWriter, topics: readonly SubscribedTopic[]): void {
  writeList(w, topics, (_, topic) => w.text(topic.name).hex(topic.topicId).u32(topic.partitions))
}

function readTopics(r: ByteReader): readonly SubscribedTopic[] {
  return readItems(r, inRange('the topic count', r.u32(), MEMBER_TOPICS_MAX), () => ({
    name: readTopicName(r),
    topicId: topicId(toHex(r.raw(16))),
    partitions: r.u32(),
  }))
}

function writePartition(w: ByteWriter, id: PartitionId): void {
  w.hex(id.topicId).u32(id.partition)
}

function readPartition(r: ByteReader): PartitionId {
  return { topicId: topicId(toHex(r.raw(16))), partition: r.u32() }
}

function writeEpoch(w: ByteWriter, owned: PartitionEpoch): void {
  writePartition(w, owned)
  w.i64(owned.epoch)
}

function readEpoch(r: ByteReader): PartitionEpoch {
  return { ...readPartition(r), epoch: r.u53() }
}

function readMembers<T>(r: ByteReader, read: (r: ByteReader) => T): readonly T[] {
  return readItems(r, inRange('the member count', r.u32(), GROUP_MEMBERS_MAX), read)
}

function readPartitions<T>(r: ByteReader, read: (r: ByteReader) => T): readonly T[] {
  return readItems(r, inRange('the partition count', r.u32(), GROUP_PARTITIONS_MAX), read)
}

function readTopicName(r: ByteReader): string {
  const name = r.text()
  const fault = topicNameFault(name)
  if (fault !== undefined) throw new Truncated(fault)
  return name
}

function readName(r: ByteReader): string {
  const name = r.text()
  inRange('the length of a name', name.length, MEMBER_NAME_MAX)
  return name
}

function inRange(what: string, value: number, max: number, min: number = 0): number {
  if (value >= min && value <= max) return value
  throw new Truncated(`${what} is ${value}; ${min} to ${max} is allowed`)
}
