// The links on the data port, once the broker knows who it is. They receive from when `listen` was called: by then there is a
// broker that knows what to do with it.

import { DataTransport } from '../../broker/transport/data/data-transport.ts'
import { DATA_SETTINGS } from '../../broker/transport/data/settings.ts'
import type { DataReceiver } from '../../broker/transport/data/types.ts'
import { type MetadataOptions, memoryOf } from './metadata.ts'

/** Undefined when the broker stays alone. */
export function dataLinks(
  options: MetadataOptions,
  receive: DataReceiver,
): DataTransport | undefined {
  const { ports, neighbourhood, cluster, dataDir } = options
  const { data } = neighbourhood
  if (data === undefined) return undefined
  return new DataTransport({
    ports: { ...ports, streams: data.streams },
    identity: { clusterId: cluster.id, nodeId: dataDir.nodeId, starts: dataDir.starts },
    directory: { addressOf: (node) => neighbourhood.dataAddressOf(node) },
    settings: DATA_SETTINGS,
    memory: memoryOf(options),
    receive,
    onRefusedAsOld: (by) => options.onRefusedAsOld(by),
  })
}
