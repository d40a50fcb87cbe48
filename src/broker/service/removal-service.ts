// Opens undo windows, and lists, undoes and purges the removals that wait in them.

import {
  expiredAfterUndo,
  noPendingRemoval,
  pendingRemovalOf,
  undonePolicy,
} from '../../core/metadata/pending-removals.ts'
import type { Topic, UndoWindow } from '../../core/metadata/types.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import {
  REMOVAL_KEYS,
  type RemovalOutcome,
  type RemovalRef,
  valueOf,
} from '../../model/topic/removal.ts'
import type { TopicsApi } from '../api/topics.ts'
import { refused } from '../metadata/refused.ts'
import { IN_CLUSTER_SHARD } from '../metadata/topic-lookup.ts'
import type { ServiceDeps } from './dependencies.ts'

/**
 * The window for a removal that begins now, if the cluster has one. Rejects with
 * METADATA_UNAVAILABLE, so that no removal goes without a window that was set.
 */
export async function openWindow({
  metadata,
  config,
  wallClocks,
}: ServiceDeps): Promise<UndoWindow | undefined> {
  await metadata.readBarrier(IN_CLUSTER_SHARD)
  const windowMs = config.undoWindowMs
  if (windowMs === 0) return undefined
  const sinceMs = Math.max(0, Math.floor(wallClocks.latest()))
  return { sinceMs, deadlineMs: sinceMs + windowMs }
}

export function removalCalls(
  deps: ServiceDeps,
): Pick<TopicsApi, 'listWithRemovals' | 'describeRemovals' | 'undo' | 'purge'> {
  const { metadata } = deps
  return {
    async listWithRemovals() {
      await metadata.readBarrierOnAll()
      return await deps.topicList.withRemovals()
    },
    async describeRemovals(_context, names) {
      const topics = await Promise.all(names.map((name) => metadata.readBarrier({ name })))
      const found = topics.flatMap((topic) => {
        const pending = topic && pendingRemovalOf(topic)
        return topic && pending ? { topic, ...pending } : []
      })
      const sizes = await deps.topicUsage.bytesOf(
        found.map(({ topic }) => deps.removals.keptSegments(topic)),
      )
      const removals = found.map(({ topic, topicId, kind, deadlineMs }, i) => ({
        topic: topic.name,
        topicId,
        kind,
        deadlineMs,
        bytes: sizes[i] ?? 0,
        previous: kind === 'policy' ? previousValues(topic) : {},
        expired: expiredAfterUndo(topic, deps.wallClocks.latest()),
      }))
      return { windowMs: deps.config.undoWindowMs, removals }
    },
    undo: (_context, name, removal) => end(deps, name, removal, 'undo'),
    purge: (_context, name, removal) => end(deps, name, removal, 'purge'),
  }
}

function previousValues(topic: Topic): Partial<TopicPolicy> {
  const previous = undonePolicy(topic)
  const changed = REMOVAL_KEYS.filter(
    (key) => valueOf(previous, key) !== valueOf(topic.policy, key),
  )
  return Object.fromEntries(changed.map((key) => [key, valueOf(previous, key)]))
}

async function end(
  { metadata, dropping }: ServiceDeps,
  name: string,
  { topicId, kind: removal, deadlineMs }: RemovalRef,
  outcome: RemovalOutcome,
): Promise<void> {
  // The caller's grant is for the name, so the id must belong to that.
  if ((await metadata.readBarrier({ name }))?.topicId !== topicId)
    throw refused(noPendingRemoval(name))
  const result = await metadata.propose({
    kind: 'EndRemoval',
    topicId,
    removal,
    deadlineMs,
    outcome,
  })
  if (!result.ok) throw refused(result.code === 'UNKNOWN_TOPIC' ? noPendingRemoval(name) : result)
  await dropping.get(topicId)
}
