// The usage of listed topics. Measuring a topic needs its segments, so one that is unknown here is
// measured by a member of its shard.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { type TopicUsage, UNKNOWN_USAGE } from '../../model/topic/usage.ts'
import { json } from '../rpc/json.ts'
import { Pacer, select } from './sorted.ts'
import { bySource, type ListingDeps } from './sources.ts'
import { USAGE_TIMEOUT_MS } from './timings.ts'

const TOPICS_PER_CALL = 500

const FIGURE = z.number().nullable()
const USAGE = {
  name: 'topics.usage',
  request: s.struct({ topicIds: s.list(TOPIC_ID), total: s.u32 }),
  response: json<readonly TopicUsage[]>(
    z.array(
      z.object({
        bytes: FIGURE,
        records: FIGURE,
        recordsIsUpperBound: z.boolean(),
        recordsPerSecond: FIGURE,
      }),
    ),
  ),
}

/** Measures local topics. They are part of a request for `total` topics. */
type Measure = (topicIds: readonly TopicId[], total: number) => Promise<readonly TopicUsage[]>

export type ClusterUsage = (topicIds: readonly TopicId[]) => Promise<readonly TopicUsage[]>

/** The figures of a topic that no broker measures are null. */
export function clusterUsage(deps: ListingDeps, measure: Measure): ClusterUsage {
  const { calls, metadata, clock } = deps
  calls.register(USAGE, ({ topicIds, total }) => measure(topicIds, total))
  return async (all) => {
    const total = all.length
    const remote = new Map<TopicId, TopicUsage | undefined>()
    const silent = new Set<NodeId>()
    const askAll = async (topicIds: readonly TopicId[]): Promise<void> => {
      const shardOf = (topicId: TopicId): number => metadata.shardOf(topicId)
      const groups = bySource(deps, topicIds, shardOf, (node) => !silent.has(node))
      await Promise.all([...groups].flatMap(([node, group]) => (node ? [ask(node, group)] : [])))
    }
    const ask = async (node: NodeId, group: readonly TopicId[]): Promise<void> => {
      for (let at = 0; at < group.length; at += TOPICS_PER_CALL) {
        const topicIds = group.slice(at, at + TOPICS_PER_CALL)
        try {
          const usages = await calls.call(node, USAGE, { topicIds, total }, USAGE_TIMEOUT_MS)
          for (const [i, topicId] of topicIds.entries()) remote.set(topicId, usages[i])
        } catch (error) {
          if (!(error instanceof EastGuardError)) throw error
          silent.add(node)
          return await askAll(group.slice(at))
        }
      }
    }
    const unknown = await select(new Pacer(clock), all, (topicId) =>
      metadata.topic(topicId) === 'unknown' ? topicId : undefined,
    )
    if (unknown.length === 0) return await measure(all, total)
    const [local] = await Promise.all([measure(all, total), askAll(unknown)])
    return all.map((topicId, i) => remote.get(topicId) ?? local[i] ?? UNKNOWN_USAGE)
  }
}
