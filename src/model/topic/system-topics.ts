// The names of the system topics, and how groups map to their partitions.

import { utf8 } from '../../base/bytes.ts'
import { SYSTEM_PARTITIONS } from '../segment/state-section.ts'
import { partitionOf } from './partitioner.ts'

export const OFFSETS_TOPIC = '__eastguard_offsets'
export const ASSIGNMENTS_TOPIC = '__eastguard_assignments'
export const TRANSACTIONS_TOPIC = '__eastguard_transactions'
export const SYSTEM_TOPICS: readonly string[] = [
  OFFSETS_TOPIC,
  ASSIGNMENTS_TOPIC,
  TRANSACTIONS_TOPIC,
]

/** The partition that holds a group, or a transactional id, in its system topic. */
export function groupPartition(group: string): number {
  return partitionOf(utf8(group), SYSTEM_PARTITIONS)
}
