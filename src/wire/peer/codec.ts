// Codec for the messages in a MESSAGES frame: a u8 kind, then a self-delimiting body. A new message
// needs a new kind and a higher PEER_VERSION.

import type { ByteReader, ByteWriter } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import type { NodeId } from '../../model/ids.ts'
import { readRaft, writeRaft } from './raft.ts'
import { SEGMENT_MESSAGES } from './segments.ts'
import { HEARTBEAT_MESSAGES, type PeerMessage, SHARD_MESSAGES } from './shards.ts'

const RAFT = 0
const DECLARED = s.union('kind', { ...SHARD_MESSAGES, ...SEGMENT_MESSAGES, ...HEARTBEAT_MESSAGES })

export function writeMessage(w: ByteWriter, message: PeerMessage): void {
  if (message.kind === 'raft') writeRaft(w.u8(RAFT).u32(message.shard), message.message)
  else DECLARED.write(w, message)
}

/** Snapshot bytes in the result share memory with the input. */
export function readMessage(r: ByteReader, from: NodeId, to: NodeId): PeerMessage {
  const kind = r.u8()
  if (kind === RAFT) return { kind: 'raft', shard: r.u32(), message: readRaft(r, from, to) }
  return DECLARED.variantOf(kind).read(r)
}
