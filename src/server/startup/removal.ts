// Starts monitoring whether this broker has been removed from the cluster.

import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import { segmentsHeld } from '../../model/cluster/segments-held.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import { DecommissionWatcher } from '../lifecycle/decommission-watcher.ts'
import type { ServerOptions } from '../types.ts'

/** Undefined without an `onRemoved` hook. */
export function watchRemoval(
  { ports, hooks }: ServerOptions,
  { nodeId }: DataDir,
  { state, shards, deferred }: ShardedLog,
): DecommissionWatcher | undefined {
  if (hooks.onRemoved === undefined) return undefined
  return new DecommissionWatcher({
    clock: ports.clock,
    log: ports.log,
    removed: () => state.nodes.get(nodeId)?.role === 'removed',
    held: () => {
      const kept = shards.places().filter(({ members }) => members.includes(nodeId))
      return deferred.size + kept.length + segmentsHeld(state.topics.values(), nodeId)
    },
    onEmpty: () => hooks.onRemoved?.(),
  })
}
