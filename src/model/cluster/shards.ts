// Maps topics to metadata shards, which divide the 32-bit hash space of topic names equally. A
// topic id starts with the hash of its name, so either one gives the shard without a lookup.
//
//   topic id   u32 xxh32(name) │ 12 random bytes

import { concatBytes, putU32, toHex, utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { type TopicId, topicId } from '../ids.ts'
import { SHARDS_MAX } from './swim.ts'

/** The shard that holds cluster-wide metadata in addition to its topics. */
export const CLUSTER_SHARD = 0
/** Random bytes in a topic id, after the name hash. */
export const TOPIC_ID_RANDOM_BYTES = 12

export function isShardCount(count: number): boolean {
  return Number.isInteger(Math.log2(count)) && count >= 1 && count <= SHARDS_MAX
}

/** `shards`: a power of two. */
export function shardOfName(name: string, shards: number): number {
  return shardOfHash(hashOfName(name), shards)
}

export function shardOfTopic(id: TopicId, shards: number): number {
  return shardOfHash(hashOfTopic(id), shards)
}

export function hashOfName(name: string): number {
  return xxh32(utf8(name))
}

/** The hash of the topic's name. */
export function hashOfTopic(id: TopicId): number {
  return Number.parseInt(id.slice(0, 8), 16)
}

/** `random` is TOPIC_ID_RANDOM_BYTES random bytes, so a recreated topic gets a new id. */
export function newTopicId(name: string, random: Uint8Array): TopicId {
  const hash = new Uint8Array(4)
  putU32(hash, 0, hashOfName(name))
  return topicId(toHex(concatBytes([hash, random])))
}

export function shardOfHash(hash: number, shards: number): number {
  return Math.floor((hash / 2 ** 32) * shards)
}
