// Gives the plans of resets, trims and policy changes their view of the cluster.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { type Deadline, deadlineIn, remainingMs, within } from '../../base/timing.ts'
import { disconnected } from '../../broker/api.ts'
import { hasBacklog } from '../../model/group/lag.ts'
import { readerOf } from '../../model/group/readers.ts'
import type { TopicReaders } from '../../model/group/summary.ts'
import type { PlanSource } from '../../model/plan/source.ts'
import { PREVIEW_WITHIN_MS } from '../../model/plan/timings.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Call } from './route.ts'
import { findSameTopic, type SameTopic } from './same-topic.ts'

const MEMORY_PER_PARTITION = 2048
const CONCURRENT_GROUPS = 8

export function planSource(call: Call, sameTopic: SameTopic): PlanSource {
  const { api, context, ports, signal } = call
  let lookups: Deadline | undefined
  const optional: PlanSource['optional'] = async (lookUp) => {
    lookups ??= deadlineIn(ports.clock, PREVIEW_WITHIN_MS, signal)
    if (remainingMs(ports.clock, lookups) === 0) return undefined
    return await within(ports.clock, lookups, 'a preview', lookUp()).catch((error: unknown) => {
      if (!(error instanceof EastGuardError)) throw error
      return undefined
    })
  }
  const group: PlanSource['group'] = (name) =>
    api.offsets.describe(context, name).catch((error: unknown) => {
      if (!hasCode(error, 'UNKNOWN_GROUP')) throw error
      return undefined
    })
  return {
    nowMs: () => ports.clock.wall(),
    async topic(name) {
      const topic = await findSameTopic(call, name, sameTopic)
      // The body may be small, but the work and the response grow with the topic.
      const bytes = topic.policy.partitions * MEMORY_PER_PARTITION
      if (!(await call.memory.lastingCharge('polls').add(bytes))) throw disconnected()
      return topic
    },
    async offsets({ topicId }, partitions, at, isolation) {
      const queries = partitions.map((partition) => ({ topicId, partition, at, isolation }))
      return (await api.records.findOffsets(context, queries)).map((found) => {
        if (found instanceof EastGuardError) throw found
        return found
      })
    },
    group,
    progress: (name) => api.offsets.describeProgress(context, name),
    readers: (topic) => readersOf(call, topic, { group, optional }),
    segmentSizes: ({ topicId }) => api.topics.segmentSizes(context, topicId),
    undoWindowMs: async ({ name }) => (await api.topics.describeRemovals(context, [name])).windowMs,
    optional,
  }
}

async function readersOf(
  { api, context }: Call,
  { name, topicId }: TopicView,
  source: Pick<PlanSource, 'group' | 'optional'>,
): Promise<TopicReaders> {
  const listed = await api.offsets.listReaders(context, topicId)
  const names = listed.map(({ group }) => group).filter(hasBacklog)
  const groups: TopicReaders['groups'][number][] = []
  const unavailable: string[] = []
  await forEachConcurrently(names, CONCURRENT_GROUPS, async (group) => {
    const found = await source.optional(() => source.group(group))
    if (found === undefined) unavailable.push(group)
    else groups.push(readerOf(found, name))
  })
  return { groups: groups.sort((a, b) => (a.group < b.group ? -1 : 1)), unavailable }
}
