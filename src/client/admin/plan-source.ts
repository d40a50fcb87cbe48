// Gives the plans of resets, trims and policy changes their view of the cluster.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import type { PlanSource } from '../../model/plan/source.ts'
import { ENVELOPE_BYTES } from '../../model/segment/entry.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { listGroups } from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'
import { fetchOffsets } from '../offsets/committed.ts'
import { highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import { fetchGroupProgress } from '../offsets/progress.ts'
import { readersAmong } from './groups.ts'
import { listRemovals } from './removals.ts'
import { queryReplicas } from './replicas.ts'

export function planSource(cluster: Cluster, deadline: Deadline): PlanSource {
  const { clock } = cluster.ports
  return {
    nowMs: () => clock.wall(),
    topic: async (name) => (await cluster.freshRoute(name, deadline)).view,
    async offsets({ name, topicId }, partitions, at, isolation) {
      const known = await cluster.route(name, deadline)
      const isCurrent =
        known.view.topicId === topicId &&
        partitions.every((partition) => partition < known.view.policy.partitions)
      const route = isCurrent ? known : await cluster.freshRoute(name, deadline)
      if (at === 'latest' && isolation === 'uncommitted')
        return highWatermarks(cluster, route, partitions, deadline)
      const position = typeof at === 'number' ? { timestampMs: at } : at
      const level = isolation === 'uncommitted' ? 'read-uncommitted' : 'read-committed'
      return offsetsAt(cluster, route, partitions, position, deadline, level)
    },
    group: (name) => fetchOffsets(cluster, name, deadline, true),
    progress: (group) => fetchGroupProgress(cluster, group, deadline),
    async readers({ name }) {
      const { groups } = await cluster.call('listing groups', listGroups, {}, deadline)
      return readersAmong(cluster, groups, name, deadline)
    },
    segmentSizes: async (topic) =>
      heldSizes([topic, ...(await queryReplicas(cluster, topic, deadline)).values()]),
    undoWindowMs: async ({ name }) => (await listRemovals(cluster, name, deadline)).windowMs,
    optional: async (lookUp) =>
      clock.monotonic() < deadline.atMs ? await lookUp().catch(unlessFatal) : undefined,
  }
}

/** Ignores the failure of a lookup that only informs. */
export function unlessFatal(error: unknown): undefined {
  if (!(error instanceof EastGuardError)) throw error
  // A further call would repeat a failed login, and brokers throttle those.
  if (['ABORTED', 'CLOSED', 'AUTHENTICATION_FAILED'].includes(error.code)) throw error
  return undefined
}

/** Each broker reports only its own copies. */
function heldSizes(views: readonly TopicView[]): Map<string, number> {
  const sizes = new Map<string, number>()
  for (const { range, segments } of views.flatMap(({ ranges }) => ranges)) {
    for (const { segment, held } of segments) {
      if (held === undefined) continue
      const key = `${range}/${segment}`
      sizes.set(key, Math.max(held.bytes - held.entries * ENVELOPE_BYTES, sizes.get(key) ?? 0))
    }
  }
  return sizes
}
