// A group as a reader of one topic.

import type { GroupOffsets } from './offsets.ts'
import type { TopicReaders } from './summary.ts'

/** Its offsets are those of its assigned or committed partitions. */
export function readerOf(
  { group, kind, members, offsets: commits }: GroupOffsets,
  topic: string,
): TopicReaders['groups'][number] {
  const byPartition = new Map<number, number | null>()
  for (const each of members.flatMap(({ assignment }) => assignment))
    if (each.topic === topic)
      for (const partition of each.partitions) byPartition.set(partition, null)
  for (const each of commits) if (each.topic === topic) byPartition.set(each.partition, each.offset)
  const offsets = Array.from(byPartition, ([partition, offset]) => ({ topic, partition, offset }))
  offsets.sort((a, b) => a.partition - b.partition)
  return { group, kind, state: members.length > 0 ? 'active' : 'empty', offsets }
}
