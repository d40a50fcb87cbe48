// The metadata snapshot format, used for checkpoints and for lagging Raft members.
//
//   u16 version (5 or 6), i64 applied index, i64 next producer id,
//   bool founded, then 16B cluster id, u32 shards, i64 founded at; u32 next node number, u32 nodes, then each:
//     16B node id, u32 number, u8 role
//   [from version 5, the cluster and each node end with a u16 feature level; 0: none recorded]
//   [from version 5: the users, see ACCESS below]
//   u32 topics, then each topic:
//     16B id, text name, policy, i64 created at, i64 version, u32 next range, text creation token,
//     log start offsets, u32 ranges, then each range:
//       u32 number, u32 first partition, u32 end partition, u32s parents, u32s children, u32 segments, then each:
//         i64 number, i64 end entry (-1: open), replicas, first offsets, i64 opened at, u32 attempt, token,
//         digest of the state, [from version 3: digest of the entries, bool tail, then i64 from, holders, token],
//         [from version 4: bool size, then i64 bytes], [from version 5: bool, then i64 generation]
//     [from version 5: bool, then the compaction state, see COMPACTION below]
//
// Topics are written in creation order, so equal states have equal bytes. Decoding checks the
// invariants. Older versions are still read: 4 has a positional policy, 3 has no sizes, and 2 has
// no digests or tails.
//
// Version 6 has the layout of version 5 and may hold policy keys of feature level 2 and Kafka
// configs. It is written only for a state that needs it. Such a state comes only from commands of
// that level, so a snapshot never outruns the cluster's level, which most shards do not know.

import { ByteReader, ByteWriter, readList, Truncated, writeList } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { CREDENTIAL, GRANT, QUOTA, TOKEN } from '../../model/access/codec.ts'
import type { User } from '../../model/access/types.ts'
import { BASE_FEATURE_LEVEL } from '../../model/cluster/versions.ts'
import { CLUSTER_ID, NODE_ID, NODE_IDS, TOPIC_ID } from '../../model/id-bytes.ts'
import type { CompactionState } from '../../model/topic/compaction.ts'
import { storedRequirement } from '../../model/topic/stored-policy.ts'
import { putUser } from './access.ts'
import { CHECKPOINTS, COMPACTION_JOB, NODE_ROLE, OFFSETS } from './fields.ts'
import { stateFault } from './invariants.ts'
import { emptyState, putTopic } from './machine.ts'
import { POLICY, readPositionalPolicy } from './policy-codec.ts'
import { activeOf } from './topic.ts'
import type { AccessState, MetadataState, Range, Segment, Tail, Topic } from './types.ts'

const VERSION = 6
const VERSION_OF_BASE_LEVEL = 5
const VERSION_OLDEST = 2
const NODE_BYTES = 21
const OPEN = -1
const TOPIC_BYTES_MIN = 100
const RANGE_BYTES_MIN = 24
const SEGMENT_BYTES_MIN = 37

const NUMBERS = s.list(s.u32)
const OPTIONAL_NUMBER = s.optional(s.u53)
const TAIL: s.Schema<Tail | undefined> = s.optional(
  s.struct({ from: s.u53, holders: NODE_IDS, token: s.text }),
)

const USER: s.Schema<User> = s.struct({
  name: s.text,
  generation: s.u53,
  credentials: s.list(CREDENTIAL),
  grants: s.list(GRANT),
  quota: QUOTA,
  tokens: s.list(TOKEN),
})
const ACCESS = s.struct({ version: s.u53, decoySeed: s.text, users: s.list(USER) })

const COMPACTION: s.Schema<CompactionState> = s.struct({
  nextGeneration: s.u53,
  jobs: s.list(s.struct({ generation: s.u53, ...COMPACTION_JOB })),
  checkpoints: CHECKPOINTS,
})

export function encodeSnapshot(state: MetadataState): Uint8Array {
  const w = new ByteWriter(4096)
  w.u16(versionFor(state)).i64(state.appliedIndex).i64(state.nextProducerId)
  writeCluster(w, state)
  ACCESS.write(w, { ...state.access, users: [...state.access.users.values()] })
  w.u32(state.topics.size)
  for (const topic of state.topics.values()) writeTopic(w, topic)
  return w.finish()
}

function versionFor({ topics }: MetadataState): number {
  for (const { policy } of topics.values()) {
    if (storedRequirement(policy).level > BASE_FEATURE_LEVEL) return VERSION
  }
  return VERSION_OF_BASE_LEVEL
}

/** Throws Truncated. */
export function decodeSnapshot(bytes: Uint8Array): MetadataState {
  const r = new ByteReader(bytes)
  const version = r.u16()
  if (version < VERSION_OLDEST || version > VERSION) {
    throw new Truncated(`unsupported metadata snapshot version ${version}`)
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
  if (fault !== undefined) throw new Truncated(fault)
  return state
}

function readAccess(r: ByteReader, access: AccessState): void {
  const { version, decoySeed, users } = ACCESS.read(r)
  access.version = version
  access.decoySeed = decoySeed
  for (const user of users) putUser(access, user)
}

function writeCluster(w: ByteWriter, { cluster, nodes, nextNodeNumber }: MetadataState): void {
  w.bool(cluster !== undefined)
  if (cluster !== undefined) {
    w.hex(cluster.clusterId)
    w.u32(cluster.shards)
      .i64(cluster.foundedAtMs)
      .u16(cluster.featureLevel ?? 0)
  }
  w.u32(nextNodeNumber).u32(nodes.size)
  for (const [node, { number, role, supportedLevel }] of nodes) {
    w.hex(node)
    w.u32(number)
    NODE_ROLE.write(w, role)
    w.u16(supportedLevel ?? 0)
  }
}
function readCluster(r: ByteReader, state: MetadataState, snapshot: number): void {
  const readLevel = (): number => (snapshot >= 5 ? r.u16() : 0)
  if (r.bool()) {
    state.cluster = { clusterId: CLUSTER_ID.read(r), shards: r.u32(), foundedAtMs: r.u53() }
    const featureLevel = readLevel()
    if (featureLevel > 0) state.cluster = { ...state.cluster, featureLevel }
  }
  state.nextNodeNumber = r.u32()
  for (let left = r.count(NODE_BYTES); left > 0; left--) {
    const node = NODE_ID.read(r)
    const number = r.u32()
    if (number >= state.nextNodeNumber)
      throw new Truncated(`node number ${number} was never assigned`)
    const role = NODE_ROLE.read(r)
    const supportedLevel = readLevel()
    state.nodes.set(node, { number, role, ...(supportedLevel > 0 && { supportedLevel }) })
  }
}

function writeTopic(w: ByteWriter, topic: Topic): void {
  w.hex(topic.topicId)
  w.text(topic.name)
  POLICY.write(w, topic.policy)
  w.i64(topic.createdAtMs).i64(topic.version).u32(topic.nextRange).text(topic.creationToken)
  OFFSETS.write(w, topic.logStartOffsets)
  w.u32(topic.ranges.length)
  for (const range of topic.ranges) writeRange(w, range)
  w.bool(topic.compaction !== undefined)
  if (topic.compaction !== undefined) COMPACTION.write(w, topic.compaction)
}
function readTopic(r: ByteReader, snapshot: number): Topic {
  const topicId = TOPIC_ID.read(r)
  const name = r.text()
  const policy = snapshot >= 5 ? POLICY.read(r) : readPositionalPolicy(r)
  const createdAtMs = r.u53()
  const version = r.u53()
  const nextRange = r.u32()
  const creationToken = r.text()
  const logStartOffsets = OFFSETS.read(r)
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
    ...(snapshot >= 5 && r.bool() && { compaction: COMPACTION.read(r) }),
  }
}

function writeRange(w: ByteWriter, range: Range): void {
  w.u32(range.range).u32(range.firstPartition).u32(range.endPartition)
  NUMBERS.write(w, range.parents)
  NUMBERS.write(w, range.children)
  writeList(w, range.segments, writeSegment)
}
function readRange(r: ByteReader, snapshot: number): Range {
  const range = r.u32()
  const firstPartition = r.u32()
  const endPartition = r.u32()
  const parents = NUMBERS.read(r)
  const children = NUMBERS.read(r)
  const segments = readList(r, SEGMENT_BYTES_MIN, () => readSegment(r, snapshot))
  const state = children.length === 0 ? 'active' : 'sealed'
  return { range, state, firstPartition, endPartition, segments, parents, children }
}

function writeSegment(w: ByteWriter, segment: Segment): void {
  w.i64(segment.segment).i64(segment.endEntry ?? OPEN)
  NODE_IDS.write(w, segment.replicas)
  OFFSETS.write(w, segment.firstOffsets)
  w.i64(segment.openedAtMs).u32(segment.attempt).text(segment.token).text(segment.stateDigest)
  TAIL.write(w.text(segment.digest), segment.tail)
  OPTIONAL_NUMBER.write(w, segment.bytes)
  OPTIONAL_NUMBER.write(w, segment.generation)
}
function readSegment(r: ByteReader, snapshot: number): Segment {
  const segment = r.u53()
  const endEntry = r.i64()
  if (endEntry < OPEN) throw new Truncated(`the end of segment ${segment} is ${endEntry}`)
  const rest = {
    segment,
    replicas: NODE_IDS.read(r),
    firstOffsets: OFFSETS.read(r),
    openedAtMs: r.u53(),
    attempt: r.u32(),
    token: r.text(),
    stateDigest: r.text(),
    digest: snapshot >= 3 ? r.text() : '',
    tail: snapshot >= 3 ? TAIL.read(r) : undefined,
    ...(snapshot >= 4 && r.bool() && { bytes: r.u53() }),
    ...(snapshot >= 5 && r.bool() && { generation: r.u53() }),
  }
  return endEntry === OPEN ? { ...rest, state: 'open' } : { ...rest, state: 'sealed', endEntry }
}
