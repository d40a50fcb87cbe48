// Creates the replication transport. Call its `listen` only once the Broker exists.

import { DataTransport } from '../../broker/transport/data/data-transport.ts'
import { DATA_SETTINGS } from '../../broker/transport/data/settings.ts'
import type { DataReceiver } from '../../broker/transport/data/types.ts'
import { type MetadataOptions, memoryOf } from './metadata.ts'

/** Undefined for a stand-alone broker. */
export function dataLinks(
  options: MetadataOptions,
  receive: DataReceiver,
): DataTransport | undefined {
  const { ports, discovery, cluster, dataDir } = options
  const { data } = discovery
  if (data === undefined) return undefined
  return new DataTransport({
    ports: { ...ports, streams: data.streams },
    identity: { clusterId: cluster.id, nodeId: dataDir.nodeId, starts: dataDir.starts },
    directory: { addressOf: (node) => discovery.dataAddressOf(node) },
    settings: DATA_SETTINGS,
    memory: memoryOf(options),
    versions: options.settings.capabilities?.dataVersions,
    receive,
    onRefusedAsOld: (by) => options.onRefusedAsOld(by),
  })
}
