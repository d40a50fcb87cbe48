// Partitions as strings, so that sets and maps can hold them.

import { appendTo } from '../../../base/collections/maps.ts'
import type { GrantedPartitions, TopicPartitions } from '../../../model/group/consumer-group.ts'

/** A topic id in hexadecimal, followed by the partition number. */
export type PartitionKey = string

const ID_LENGTH = 32

export function keyOf(topicId: string, partition: number): PartitionKey {
  return topicId + String(partition)
}

export function topicIdOf(key: PartitionKey): string {
  return key.slice(0, ID_LENGTH)
}

export function partitionOf(key: PartitionKey): number {
  return Number(key.slice(ID_LENGTH))
}

export function keysOf(list: readonly TopicPartitions[]): PartitionKey[] {
  return list.flatMap(({ topicId, partitions }) => partitions.map((each) => keyOf(topicId, each)))
}

export function listOf(keys: Iterable<PartitionKey>): TopicPartitions[] {
  const byTopic = new Map<string, number[]>()
  for (const key of keys) appendTo(byTopic, topicIdOf(key), partitionOf(key))
  return Array.from(byTopic, ([topicId, partitions]) => ({
    topicId,
    partitions: partitions.sort((a, b) => a - b),
  }))
}

export function epochsOf(list: readonly GrantedPartitions[]): Map<PartitionKey, number> {
  return new Map(list.flatMap((each) => keysOf([each]).map((key) => [key, each.epoch] as const)))
}

export function grantsOf(epochs: ReadonlyMap<PartitionKey, number>): GrantedPartitions[] {
  const byEpoch = new Map<number, PartitionKey[]>()
  for (const [key, epoch] of epochs) appendTo(byEpoch, epoch, key)
  return [...byEpoch].flatMap(([epoch, keys]) => listOf(keys).map((each) => ({ ...each, epoch })))
}
