// The range state sections of each topic.

import { GROUPS_SECTION } from '../../core/group/group-table.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { OFFSETS_SECTION } from '../../core/offsets/offset-store.ts'
import { PARTITION_TRANSACTIONS_SECTION } from '../../core/producers/partition-transactions.ts'
import { SOURCES_SECTION } from '../../core/producers/source-positions.ts'
import { TRANSACTIONS_SECTION } from '../../core/transactions/transaction-table.ts'
import type { SectionType } from '../../model/segment/state-section.ts'
import {
  ASSIGNMENTS_TOPIC,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../model/topic/system-topics.ts'

const BY_TOPIC = new Map<string, readonly SectionType[]>([
  [OFFSETS_TOPIC, [OFFSETS_SECTION, PARTITION_TRANSACTIONS_SECTION]],
  [ASSIGNMENTS_TOPIC, [GROUPS_SECTION]],
  [TRANSACTIONS_TOPIC, [TRANSACTIONS_SECTION]],
])
const OF_USER_TOPIC = [SOURCES_SECTION, PARTITION_TRANSACTIONS_SECTION]

export function sectionTypesOf(topic: Pick<Topic, 'name'>): readonly SectionType[] {
  return BY_TOPIC.get(topic.name) ?? OF_USER_TOPIC
}
