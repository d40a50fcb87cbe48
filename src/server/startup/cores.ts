// Lets the caller start the further cores of this broker's server.

import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import { countServers } from '../../model/cluster/servers.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { advertisedAddress } from './advertised.ts'
import type { MetadataOptions } from './metadata.ts'
import type { Startup } from './state.ts'

/** A new core must register in shard 0. */
const NO_QUORUM =
  'metadata shard 0 has no quorum; if its replicas are lost, see docs/operate/disaster.md#recover-from-a-lost-majority'

export async function offerCores(
  { hooks, settings, fatal }: Startup,
  { dataDir, discovery }: MetadataOptions,
  metadata: ShardedLog,
): Promise<void> {
  if (hooks.onCores === undefined) return
  const opened = hooks.onCores({
    dirs: dataDir.cores,
    stored: await dataDir.cores.prepare(),
    seed: advertisedAddress(settings, 'cluster', discovery.address.port),
    refusal: () => (metadata.deferred.has(CLUSTER_SHARD) ? NO_QUORUM : undefined),
    countServers: () =>
      countServers(
        [...metadata.state.nodes].filter(([, { role }]) => role !== 'removed'),
        ([node, { server }]) => server?.id ?? node,
      ),
    isRemoved: () => metadata.state.nodes.get(dataDir.nodeId)?.role === 'removed',
  })
  if (opened !== undefined) await fatal.unlessAborted(opened)
}
