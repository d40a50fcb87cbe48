// The range state sections of each topic.

import type { Topic } from '../../core/metadata/types.ts'
import type { SectionType } from '../../model/state-section.ts'

const BY_TOPIC = new Map<string, readonly SectionType[]>([])

export function sectionTypesOf(topic: Topic): readonly SectionType[] {
  return BY_TOPIC.get(topic.name) ?? []
}
