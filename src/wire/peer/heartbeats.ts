// Codec for the coalesced Raft heartbeats of many shards.
//
//   heartbeats       number count │ each: number shard │ number term │ number round │ number commit
//   heartbeat-acks   number count │ each: number shard │ number term │ number round

import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import { readNumber, writeNumber } from './fields.ts'
import type { HeartbeatMessage, ShardHeartbeat, ShardRound } from './types.ts'

/** The largest `metadata_shards`. */
const SHARDS_MAX = 4096

export function writeHeartbeats(w: ByteWriter, message: HeartbeatMessage): void {
  writeNumber(w, message.shards.length)
  if (message.kind === 'heartbeat-acks') {
    for (const one of message.shards) writeRound(w, one)
    return
  }
  for (const one of message.shards) {
    writeRound(w, one)
    writeNumber(w, one.commit)
  }
}

function writeRound(w: ByteWriter, { shard, term, round }: ShardRound): void {
  writeNumber(w, shard)
  writeNumber(w, term)
  writeNumber(w, round)
}

export function readHeartbeats(r: ByteReader, kind: HeartbeatMessage['kind']): HeartbeatMessage {
  return kind === 'heartbeats'
    ? { kind, shards: readAll(r, readHeartbeat) }
    : { kind, shards: readAll(r, readRound) }
}

function readAll<T>(r: ByteReader, read: (r: ByteReader) => T): T[] {
  const count = readNumber(r)
  if (count > SHARDS_MAX) throw new Truncated(`heartbeats for ${count} shards`)
  const all: T[] = []
  while (all.length < count) all.push(read(r))
  return all
}

function readRound(r: ByteReader): ShardRound {
  return { shard: readNumber(r), term: readNumber(r), round: readNumber(r) }
}

function readHeartbeat(r: ByteReader): ShardHeartbeat {
  return { shard: readNumber(r), term: readNumber(r), round: readNumber(r), commit: readNumber(r) }
}
