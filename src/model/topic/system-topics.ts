// The names of the system topics, and how groups map to their partitions.

import { utf8 } from '../../base/bytes.ts'
import { SYSTEM_PARTITIONS } from '../segment/state-section.ts'
import { partitionOf } from './partitioner.ts'

export const OFFSETS_TOPIC = '__eastguard_offsets'
export const ASSIGNMENTS_TOPIC = '__eastguard_assignments'

/** The partition that holds the group in either system topic. */
export function groupPartition(group: string): number {
  return partitionOf(utf8(group), SYSTEM_PARTITIONS)
}

/** The number of topics, not counting the system topics. */
export function userTopicCount(byName: ReadonlyMap<string, unknown>): number {
  return byName.size - Number(byName.has(OFFSETS_TOPIC)) - Number(byName.has(ASSIGNMENTS_TOPIC))
}
