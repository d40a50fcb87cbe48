// Finishes the start-up of metadata shards that had no quorum when the broker started. Each goes
// through the same steps as at start-up: catch up, apply segment ends, serve, remove deleted data.

import type { Scope } from '../../base/scope.ts'
import type { Broker } from '../../broker/broker.ts'
import { finishDeletions, settleRecovered } from '../../broker/maintenance/recovery.ts'
import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import type { BrokerParts } from '../../broker/parts.ts'

/** The stop of `scope` waits for the storage changes in progress. */
export function activateDeferredShards(
  scope: Scope,
  metadata: ShardedLog,
  parts: BrokerParts,
  broker: Broker,
  onFailed: (error: Error) => void,
): void {
  let queue = Promise.resolve()
  const activate = async (shard: number): Promise<void> => {
    if (scope.stopped) return
    await settleRecovered(parts, undefined, metadata.topicsOf(shard))
    if (scope.stopped) return
    broker.whileRecovering(() => metadata.activate(shard))
    parts.ports.log.info('a metadata shard has a quorum again; its topics are served', { shard })
    await finishDeletions(parts, (topicId) => metadata.shardOf(topicId) === shard)
    metadata.finishRecovery((topicId) => broker.needsTopic(topicId))
  }
  for (const shard of metadata.deferred) {
    metadata.catchUp(shard).then(
      () => {
        queue = scope.track(queue.then(() => activate(shard)).catch(onFailed))
      },
      // The metadata log was closed, or it failed and has reported that itself.
      () => {},
    )
  }
}
