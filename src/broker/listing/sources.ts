// Which brokers to ask about the topics of a shard.

import { groupBy } from '../../base/collections/maps.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import { type BrokerOptions, isUp, type PeerInfo } from '../common/options.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

export interface ListingDeps {
  readonly clock: Clock
  readonly calls: Pick<PeerCalls, 'call' | 'register'>
  readonly metadata: Pick<
    MetadataLog,
    | 'state'
    | 'topic'
    | 'topicNamed'
    | 'localTopics'
    | 'onChange'
    | 'isComplete'
    | 'shardOf'
    | 'appliedOf'
  >
  readonly options: Pick<BrokerOptions, 'shards'> & {
    others(): readonly Pick<PeerInfo, 'nodeId' | 'state'>[]
  }
}

export function shardCount({ state }: Pick<MetadataLog, 'state'>): number {
  return state.cluster?.shards ?? 1
}

/**
 * Groups items by the broker to ask for their shard: the leader, or else another member, but a
 * suspected broker last. Items with no source left to ask are under undefined.
 */
export function bySource<T>(
  { options }: ListingDeps,
  items: readonly T[],
  shardOf: (item: T) => number,
  mayAsk: (node: NodeId) => boolean,
): Map<NodeId | undefined, T[]> {
  const states = new Map(
    options
      .others()
      .filter(isUp)
      .map(({ nodeId, state }) => [nodeId, state]),
  )
  const sources = options.shards().map(({ leader, members }) => {
    const nodes = (leader === undefined ? members : [leader, ...members]).filter(mayAsk)
    const first = (state: PeerInfo['state']) => nodes.find((node) => states.get(node) === state)
    return first('alive') ?? first('suspect')
  })
  return groupBy(items, (item) => sources[shardOf(item)])
}
