// How errors name a broker: by the number that the CLI, the console and Kafka clients show.

import type { NodeId } from '../../model/ids.ts'
import type { MetadataLog } from '../metadata/types.ts'

export type BrokerNamer = (node: NodeId) => string

/** For a broker that has not registered, and so has no number. */
export function byNodeId(node: NodeId): string {
  return `broker ${node}`
}

export function byNumber(metadata: Pick<MetadataLog, 'state'>): BrokerNamer {
  return (node) => {
    const number = metadata.state.nodes.get(node)?.number
    return number === undefined ? byNodeId(node) : `broker ${number}`
  }
}
