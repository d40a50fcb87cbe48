// The metadata snapshot format, used for checkpoints and for lagging Raft members.
//
//   u16 version (5 or 6), i64 applied index, i64 next producer id,
//   bool founded, then 16B cluster id, u32 shards, i64 founded at; u32 next node number, u32 nodes, then each:
//     16B node id, u32 number, u8 role
//   [from version 5, the cluster and each node end with a u16 feature level; 0: none recorded]
//   [from version 5: users, see codec/access.ts]
//   u32 topics, then each topic:
//     16B id, text name, policy, i64 created at, i64 version, u32 next range, text creation token,
//     log start offsets, u32 ranges, then each range:
//       u32 number, u32 first partition, u32 end partition, u32s parents, u32s children, u32 segments, then each:
//         i64 number, i64 end entry (-1: open), replicas, first offsets, i64 opened at, u32 attempt, token,
//         digest of the state, [from version 3: digest of the entries, bool tail, then i64 from, holders, token],
//         [from version 4: bool size, then i64 bytes], [from version 5: bool, then i64 generation]
//     [from version 5: bool, then the compaction state, see codec/compaction.ts]
//
// Topics are written in creation order, so equal states have equal bytes. Decoding checks the
// invariants. Older versions are still read: 4 has a positional policy, 3 has no sizes, and 2 has
// no digests or tails.
//
// Version 6 has the layout of version 5 and may hold policy keys of feature level 2. It is written
// only for a state that needs it. Such a state comes only from commands of that level, so a
// snapshot never outruns the cluster's level, which most shards do not know.

import { ByteReader, ByteWriter, readList, writeList } from '../../base/cursor.ts'
import { BASE_FEATURE_LEVEL } from '../../model/cluster/versions.ts'
import {
  readClusterId,
  readNodeId,
  readNodeIds,
  readTopicId,
  writeId,
  writeNodeIds,
} from '../../model/id-bytes.ts'
import { policyRequirement } from '../../model/topic/policy-keys.ts'
import { readAccess, writeAccess } from './codec/access.ts'
import { readNodeRole, writeNodeRole } from './codec/cluster.ts'
import { readCompactionState, writeCompactionState } from './codec/compaction.ts'
import { readPolicy, readPositionalPolicy, writePolicy } from './codec/policy.ts'
import {
  malformed,
  readNumbers,
  readOffsets,
  readSize,
  writeNumbers,
  writeOffsets,
  writeSize,
} from './fields.ts'
import { stateFault } from './invariants.ts'
import { emptyState, putTopic } from './machine.ts'
import { activeOf } from './topic.ts'
import type { MetadataState, Range, Segment, Tail, Topic } from './types.ts'

const VERSION = 6
const VERSION_OF_BASE_LEVEL = 5
const VERSION_OLDEST = 2
const NODE_BYTES = 21
const OPEN = -1
const TOPIC_BYTES_MIN = 100
const RANGE_BYTES_MIN = 24
const SEGMENT_BYTES_MIN = 37

export function encodeSnapshot(state: MetadataState): Uint8Array {
  const w = new ByteWriter(4096)
  w.u16(versionFor(state)).i64(state.appliedIndex).i64(state.nextProducerId)
  writeCluster(w, state)
  writeAccess(w, state.access)
  w.u32(state.topics.size)
  for (const topic of state.topics.values()) writeTopic(w, topic)
  return w.finish()
}

function versionFor({ topics }: MetadataState): number {
  for (const { policy } of topics.values()) {
    if (policyRequirement(policy).level > BASE_FEATURE_LEVEL) return VERSION
  }
  return VERSION_OF_BASE_LEVEL
}

/** Throws Truncated. */
export function decodeSnapshot(bytes: Uint8Array): MetadataState {
  const r = new ByteReader(bytes)
  const version = r.u16()
  if (version < VERSION_OLDEST || version > VERSION) {
    throw malformed(`unsupported metadata snapshot version ${version}`)
  }
  const state = emptyState()
  state.appliedIndex = r.u53()
  state.nextProducerId = r.u53()
  readCluster(r, state, version)
  if (version >= 5) readAccess(r, state.access)
  const topics = r.count(TOPIC_BYTES_MIN)
  for (let i = 0; i < topics; i++) putTopic(state, readTopic(r, version))
  r.done()
  const fault = state.topics.size === topics ? stateFault(state) : 'a topic id occurs twice'
  if (fault !== undefined) throw malformed(fault)
  return state
}

function writeCluster(w: ByteWriter, { cluster, nodes, nextNodeNumber }: MetadataState): void {
  w.bool(cluster !== undefined)
  if (cluster !== undefined) {
    writeId(w, cluster.clusterId)
    w.u32(cluster.shards)
      .i64(cluster.foundedAtMs)
      .u16(cluster.featureLevel ?? 0)
  }
  w.u32(nextNodeNumber).u32(nodes.size)
  for (const [node, { number, role, supportedLevel }] of nodes) {
    writeId(w, node)
    w.u32(number)
    writeNodeRole(w, role)
    w.u16(supportedLevel ?? 0)
  }
}
function readCluster(r: ByteReader, state: MetadataState, snapshot: number): void {
  const readLevel = (): number => (snapshot >= 5 ? r.u16() : 0)
  if (r.bool()) {
    state.cluster = { clusterId: readClusterId(r), shards: r.u32(), foundedAtMs: r.u53() }
    const featureLevel = readLevel()
    if (featureLevel > 0) state.cluster = { ...state.cluster, featureLevel }
  }
  state.nextNodeNumber = r.u32()
  for (let left = r.count(NODE_BYTES); left > 0; left--) {
    const node = readNodeId(r)
    const number = r.u32()
    if (number >= state.nextNodeNumber) throw malformed(`node number ${number} was never assigned`)
    const role = readNodeRole(r)
    const supportedLevel = readLevel()
    state.nodes.set(node, { number, role, ...(supportedLevel > 0 && { supportedLevel }) })
  }
}

function writeTopic(w: ByteWriter, topic: Topic): void {
  writeId(w, topic.topicId)
  w.text(topic.name)
  writePolicy(w, topic.policy)
  w.i64(topic.createdAtMs).i64(topic.version).u32(topic.nextRange).text(topic.creationToken)
  writeOffsets(w, topic.logStartOffsets)
  w.u32(topic.ranges.length)
  for (const range of topic.ranges) writeRange(w, range)
  w.bool(topic.compaction !== undefined)
  if (topic.compaction !== undefined) writeCompactionState(w, topic.compaction)
}
function readTopic(r: ByteReader, snapshot: number): Topic {
  const topicId = readTopicId(r)
  const name = r.text()
  const policy = snapshot >= 5 ? readPolicy(r) : readPositionalPolicy(r)
  const createdAtMs = r.u53()
  const version = r.u53()
  const nextRange = r.u32()
  const creationToken = r.text()
  const logStartOffsets = readOffsets(r)
  const ranges = readList(r, RANGE_BYTES_MIN, () => readRange(r, snapshot))
  return {
    name,
    topicId,
    policy,
    createdAtMs,
    version,
    ranges,
    active: activeOf(ranges),
    nextRange,
    logStartOffsets,
    creationToken,
    ...(snapshot >= 5 && r.bool() && { compaction: readCompactionState(r) }),
  }
}

function writeRange(w: ByteWriter, range: Range): void {
  w.u32(range.range).u32(range.firstPartition).u32(range.endPartition)
  writeNumbers(w, range.parents)
  writeNumbers(w, range.children)
  writeList(w, range.segments, writeSegment)
}
function readRange(r: ByteReader, snapshot: number): Range {
  const range = r.u32()
  const firstPartition = r.u32()
  const endPartition = r.u32()
  const parents = readNumbers(r)
  const children = readNumbers(r)
  const segments = readList(r, SEGMENT_BYTES_MIN, () => readSegment(r, snapshot))
  const state = children.length === 0 ? 'active' : 'sealed'
  return { range, state, firstPartition, endPartition, segments, parents, children }
}

function writeSegment(w: ByteWriter, segment: Segment): void {
  w.i64(segment.segment).i64(segment.endEntry ?? OPEN)
  writeNodeIds(w, segment.replicas)
  writeOffsets(w, segment.firstOffsets)
  w.i64(segment.openedAtMs).u32(segment.attempt).text(segment.token).text(segment.stateDigest)
  w.text(segment.digest).bool(segment.tail !== undefined)
  if (segment.tail !== undefined) writeTail(w, segment.tail)
  writeSize(w, segment.bytes)
  w.bool(segment.generation !== undefined)
  if (segment.generation !== undefined) w.i64(segment.generation)
}
function readSegment(r: ByteReader, snapshot: number): Segment {
  const segment = r.u53()
  const endEntry = r.i64()
  if (endEntry < OPEN) throw malformed(`the end of segment ${segment} is ${endEntry}`)
  const rest = {
    segment,
    replicas: readNodeIds(r),
    firstOffsets: readOffsets(r),
    openedAtMs: r.u53(),
    attempt: r.u32(),
    token: r.text(),
    stateDigest: r.text(),
    digest: snapshot >= 3 ? r.text() : '',
    tail: snapshot >= 3 && r.bool() ? readTail(r) : undefined,
    ...(snapshot >= 4 && readSize(r)),
    ...(snapshot >= 5 && r.bool() && { generation: r.u53() }),
  }
  return endEntry === OPEN ? { ...rest, state: 'open' } : { ...rest, state: 'sealed', endEntry }
}

function writeTail(w: ByteWriter, { from, holders, token }: Tail): void {
  w.i64(from)
  writeNodeIds(w, holders)
  w.text(token)
}
function readTail(r: ByteReader): Tail {
  return { from: r.u53(), holders: readNodeIds(r), token: r.text() }
}
