// The metadata snapshot format, used for checkpoints and for lagging Raft members.
//
//   u16 version (12 or 13), i64 applied index, i64 next producer id, [8] u32 deleted epoch,
//   bool founded, then 16B cluster id, u32 shards, i64 founded at, [5] u16 feature level (0: none recorded),
//     [7] text id of its object store (empty: none), [7] i64 collections, [8] CLUSTER_DETAILS, [11] CLUSTER_LOCK
//   u32 next node number, u32 nodes, then each:
//     16B node id, u32 number, u8 role, [5] u16 feature level, [8] NODE_DETAILS, [9] NODE_SERVER
//   [5] ACCESS, [10] the names of the locked users, [11] GROUP_CONFIGS
//   u32 topics, then each topic:
//     16B id, text name, policy, i64 created at, i64 version, u32 next range, text creation token,
//     log start offsets, u32 ranges, then each range:
//       u32 number, u32 first partition, u32 end partition, u32s parents, u32s children, u32 segments, then each:
//         i64 number, i64 end entry (-1: open), replicas, first offsets, i64 opened at, u32 attempt, token,
//         digest of the state, [3] digest of the entries, [3] optional tail (i64 from, holders, token),
//         [4] optional i64 bytes, [5] optional i64 generation, [7] optional upload (model/segment/upload.ts)
//       [13] bool: the open segment is marked for acks=1
//     [5] optional compaction state, [8] optional i64 epoch base, [12] REMOVALS (topic-codec.ts)
//   [8] the list of reservations, if there are any
//
// Versions 2 to 13 are read. Version 13 needs feature level 6, and is written only if a segment is
// marked. A field marked [n] is missing below version n, and the policy is positional below version 5.
// Topics are written in creation order, so equal states have equal bytes. Decoding checks the
// invariants.

import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { CREDENTIAL, GRANT, QUOTA, TOKEN } from '../../model/access/codec.ts'
import type { User } from '../../model/access/types.ts'
import { GROUP_CONFIGS } from '../../model/group/config.ts'
import { CLUSTER_ID, NODE_ID } from '../../model/id-bytes.ts'
import { putUser } from './access.ts'
import {
  CLOCK_RECORD,
  NODE_PROFILE,
  NODE_ROLE,
  RESERVATION,
  RESTART_RENEWAL,
  SERVER_CORE,
} from './fields.ts'
import { listGroupConfigs } from './group-configs.ts'
import { stateFault } from './invariants.ts'
import { emptyState, putTopic } from './machine.ts'
import { putReservation } from './reservations.ts'
import {
  isMarked,
  readTopic,
  VERSION_OF_LEVEL_3,
  VERSION_WITH_MARKS,
  VERSION_WITH_REMOVALS,
  VERSION_WITH_UPLOADS,
  writeTopic,
} from './topic-codec.ts'
import type { AccessState, MetadataState } from './types.ts'

const VERSION_WITH_SERVERS = 9
const VERSION_WITH_LOCKS = 10
const VERSION_WITH_GROUP_CONFIGS = 11
const VERSION_NEWEST = VERSION_WITH_MARKS
const VERSION_OLDEST = 2
const NODE_BYTES = 21
const TOPIC_BYTES_MIN = 100

const USER: s.Schema<User> = s.struct({
  name: s.text,
  generation: s.u53,
  credentials: s.list(CREDENTIAL),
  grants: s.list(GRANT),
  quota: QUOTA,
  tokens: s.list(TOKEN),
})
const CONFIG_ENTRY = s.struct({ key: s.text, value: s.text, changedBy: s.text, changedAtMs: s.u53 })
const CLUSTER_DETAILS = s.struct({
  voters: s.omittable(s.undefinedAs(0, s.u8)),
  clock: s.omittable(s.optional(CLOCK_RECORD)),
  recovery: s.omittable(
    s.optional(s.struct({ banned: s.list(NODE_ID), isCollectionSuspended: s.bool })),
  ),
  config: s.omittable(s.optional(s.list(CONFIG_ENTRY))),
})
const CLUSTER_LOCK = s.struct({
  restartLock: s.omittable(s.optional(s.struct({ ...RESTART_RENEWAL, sinceMs: s.u53 }))),
})
const NODE_DETAILS = s.struct({
  profile: s.omittable(s.optional(NODE_PROFILE)),
  replacedBy: s.omittable(s.optional(NODE_ID)),
})
const NODE_SERVER = s.struct({ server: s.omittable(s.optional(SERVER_CORE)) })
const RESERVATIONS = s.list(s.struct(RESERVATION))
const LOCKED = s.list(s.text)
const ACCESS = s.struct({ version: s.u53, decoySeed: s.text, users: s.list(USER) })

export function encodeSnapshot(state: MetadataState): Uint8Array {
  const w = new ByteWriter(4096)
  const topics = [...state.topics.values()]
  const hasMarks = topics.some(({ active }) => active.some(isMarked))
  const version = hasMarks ? VERSION_WITH_MARKS : VERSION_WITH_REMOVALS
  w.u16(version).i64(state.appliedIndex).i64(state.nextProducerId).u32(state.deletedEpoch)
  writeCluster(w, state)
  const users = [...state.access.users.values()]
  ACCESS.write(w, { ...state.access, users })
  LOCKED.write(
    w,
    users.flatMap(({ name, isLocked }) => (isLocked ? name : [])),
  )
  GROUP_CONFIGS.write(w, listGroupConfigs(state))
  w.u32(topics.length)
  for (const topic of topics) writeTopic(w, topic, version)
  if (state.reservations.size > 0) RESERVATIONS.write(w, [...state.reservations.values()].flat())
  return w.finish()
}

/** Throws Truncated. */
export function decodeSnapshot(bytes: Uint8Array): MetadataState {
  const r = new ByteReader(bytes)
  const version = r.u16()
  if (version < VERSION_OLDEST || version > VERSION_NEWEST) {
    throw new Truncated(`unsupported metadata snapshot version ${version}`)
  }
  const state = emptyState()
  state.appliedIndex = r.u53()
  state.nextProducerId = r.u53()
  if (version >= VERSION_OF_LEVEL_3) state.deletedEpoch = r.u32()
  readCluster(r, state, version)
  if (version >= 5) readAccess(r, state.access, version)
  if (version >= VERSION_WITH_GROUP_CONFIGS)
    for (const { group, config } of GROUP_CONFIGS.read(r)) state.groupConfigs.set(group, config)
  const topics = r.count(TOPIC_BYTES_MIN)
  for (let i = 0; i < topics; i++) putTopic(state, readTopic(r, version))
  if (version >= VERSION_OF_LEVEL_3 && r.left > 0)
    for (const reservation of RESERVATIONS.read(r)) putReservation(state, reservation)
  r.done()
  const fault = state.topics.size === topics ? stateFault(state) : 'a topic id occurs twice'
  if (fault !== undefined) throw new Truncated(fault)
  return state
}

function readAccess(r: ByteReader, access: AccessState, snapshot: number): void {
  const { version, decoySeed, users } = ACCESS.read(r)
  access.version = version
  access.decoySeed = decoySeed
  const locked = new Set(snapshot >= VERSION_WITH_LOCKS ? LOCKED.read(r) : [])
  for (const user of users)
    putUser(access, locked.has(user.name) ? { isLocked: true, ...user } : user)
}

function writeCluster(w: ByteWriter, { cluster, nodes, nextNodeNumber }: MetadataState): void {
  w.bool(cluster !== undefined)
  if (cluster !== undefined) {
    w.hex(cluster.clusterId)
    w.u32(cluster.shards)
      .i64(cluster.foundedAtMs)
      .u16(cluster.featureLevel ?? 0)
    w.text(cluster.objectStoreId ?? '').i64(cluster.collections ?? 0)
    CLUSTER_DETAILS.write(w, cluster)
    CLUSTER_LOCK.write(w, cluster)
  }
  w.u32(nextNodeNumber).u32(nodes.size)
  for (const [node, { number, role, supportedLevel, ...details }] of nodes) {
    w.hex(node)
    w.u32(number)
    NODE_ROLE.write(w, role)
    w.u16(supportedLevel ?? 0)
    NODE_DETAILS.write(w, details)
    NODE_SERVER.write(w, details)
  }
}
function readCluster(r: ByteReader, state: MetadataState, snapshot: number): void {
  const readLevel = (): number => (snapshot >= 5 ? r.u16() : 0)
  if (r.bool()) {
    state.cluster = { clusterId: CLUSTER_ID.read(r), shards: r.u32(), foundedAtMs: r.u53() }
    const featureLevel = readLevel()
    if (featureLevel > 0) state.cluster = { ...state.cluster, featureLevel }
    const objectStoreId = snapshot >= VERSION_WITH_UPLOADS ? r.text() : ''
    const collections = snapshot >= VERSION_WITH_UPLOADS ? r.i64() : 0
    if (objectStoreId !== '') state.cluster = { ...state.cluster, objectStoreId }
    if (collections !== 0) state.cluster = { ...state.cluster, collections }
    if (snapshot >= VERSION_OF_LEVEL_3)
      state.cluster = { ...state.cluster, ...CLUSTER_DETAILS.read(r) }
    if (snapshot >= VERSION_WITH_GROUP_CONFIGS)
      state.cluster = { ...state.cluster, ...CLUSTER_LOCK.read(r) }
  }
  state.nextNodeNumber = r.u32()
  for (let left = r.count(NODE_BYTES); left > 0; left--) {
    const node = NODE_ID.read(r)
    const number = r.u32()
    if (number >= state.nextNodeNumber)
      throw new Truncated(`node number ${number} was never assigned`)
    const role = NODE_ROLE.read(r)
    const supportedLevel = readLevel()
    const details = snapshot >= VERSION_OF_LEVEL_3 && NODE_DETAILS.read(r)
    state.nodes.set(node, {
      number,
      role,
      ...(supportedLevel > 0 && { supportedLevel }),
      ...details,
      ...(snapshot >= VERSION_WITH_SERVERS && NODE_SERVER.read(r)),
    })
  }
}
