// The topics of a cluster, although no broker may have them all.

import type { Topic } from '../core/metadata/types.ts'
import type { RunningBroker } from '../server/types.ts'

/** From the most advanced full copy of each shard. */
export function newestTopics(
  brokers: readonly { readonly shards: RunningBroker['shards'] | undefined }[],
): readonly Topic[] {
  const running = brokers.flatMap(({ shards }) => shards ?? [])
  return Array.from({ length: running[0]?.count ?? 0 }, (_, shard) => {
    const newest = running
      .map((shards) => shards.stateMachineOf(shard))
      .reduce((best, copy) => (copy.appliedIndex > best.appliedIndex ? copy : best))
    return [...newest.topics.values()]
  }).flat()
}

/** The latest version of a topic that any running broker has. */
export function newestTopic(
  machines: readonly { readonly shards: RunningBroker['shards'] | undefined }[],
  name: string,
): Topic | undefined {
  let newest: Topic | undefined
  for (const { shards } of machines) {
    for (let shard = 0; shard < (shards?.count ?? 0); shard++) {
      const topic = shards?.stateMachineOf(shard).state.topicsByName.get(name)
      if (topic !== undefined && topic.version > (newest?.version ?? -1)) newest = topic
    }
  }
  return newest
}
