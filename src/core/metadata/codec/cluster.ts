// FoundCluster  16B cluster id, u32 shards, i64 time
// AddNode       16B node id
// SetNodeRole   16B node id, u8 role
// AddNumberedNode  16B node id, u32 number
// SetSupportedLevel  16B node id, u16 level

import type { ByteReader, ByteWriter } from '../../../base/cursor.ts'
import { readClusterId, readNodeId, writeId } from '../../../model/id-bytes.ts'
import { NODE_ROLES, type NodeRole } from '../../../model/topic/metadata.ts'
import type {
  AddNode,
  AddNumberedNode,
  FoundCluster,
  SetNodeRole,
  SetSupportedLevel,
} from '../commands.ts'
import { malformed } from '../fields.ts'

export function writeFoundCluster(w: ByteWriter, command: FoundCluster): void {
  writeId(w, command.clusterId)
  w.u32(command.shards).i64(command.timeMs)
}
export function readFoundCluster(r: ByteReader): FoundCluster {
  return {
    kind: 'FoundCluster',
    clusterId: readClusterId(r),
    shards: r.u32(),
    timeMs: r.u53(),
  }
}

export function writeAddNode(w: ByteWriter, command: AddNode): void {
  writeId(w, command.nodeId)
}
export function readAddNode(r: ByteReader): AddNode {
  return { kind: 'AddNode', nodeId: readNodeId(r) }
}

export function writeAddNumberedNode(w: ByteWriter, command: AddNumberedNode): void {
  writeId(w, command.nodeId)
  w.u32(command.number)
}
export function readAddNumberedNode(r: ByteReader): AddNumberedNode {
  return { kind: 'AddNumberedNode', nodeId: readNodeId(r), number: r.u32() }
}

export function writeSetNodeRole(w: ByteWriter, command: SetNodeRole): void {
  writeId(w, command.nodeId)
  writeNodeRole(w, command.role)
}
export function readSetNodeRole(r: ByteReader): SetNodeRole {
  return { kind: 'SetNodeRole', nodeId: readNodeId(r), role: readNodeRole(r) }
}

export function writeSetSupportedLevel(w: ByteWriter, command: SetSupportedLevel): void {
  writeId(w, command.nodeId)
  w.u16(command.level)
}
export function readSetSupportedLevel(r: ByteReader): SetSupportedLevel {
  return { kind: 'SetSupportedLevel', nodeId: readNodeId(r), level: r.u16() }
}

export function writeNodeRole(w: ByteWriter, role: NodeRole): void {
  w.u8(NODE_ROLES.indexOf(role))
}
export function readNodeRole(r: ByteReader): NodeRole {
  const number = r.u8()
  const role = NODE_ROLES[number]
  if (role === undefined) throw malformed(`unknown node role ${number}`)
  return role
}
