// Supplies the totals of the shards that this broker hosts to the brokers that do not.

import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import { type BrokerOptions } from '../common/options.ts'
import type { RangeAlert } from '../coordinator/types.ts'
import type { MetadataLog } from '../metadata/types.ts'

import { livenessOf } from './describe-cluster.ts'
import type { TopicTotals } from './topic-totals.ts'

/** Every subscriber of every shard asks, so the totals are computed at most this often. */
const AGE_MS_MAX = 250

interface Dependencies {
  readonly ports: { readonly clock: Clock }
  readonly options: BrokerOptions
  readonly metadata: MetadataLog
  readonly totals: TopicTotals
  readonly control: { alerts(): readonly RangeAlert[] }
}

export function serveShardTotals({
  ports,
  options,
  metadata,
  totals,
  control,
}: Dependencies): void {
  const reports = new Map<number, Uint8Array | undefined>()
  let leaving: readonly NodeId[] = []
  let refreshedMs = Number.NEGATIVE_INFINITY
  metadata.serveTotals((shard) => {
    const now = ports.clock.monotonic()
    if (now - refreshedMs > AGE_MS_MAX) {
      refreshedMs = now
      reports.clear()
      totals.refresh(livenessOf(options, metadata.state), control.alerts())
      leaving = [...metadata.state.nodes].flatMap(([node, { role }]) =>
        role === 'member' ? [] : [node],
      )
    }
    if (!reports.has(shard)) reports.set(shard, totals.encode(shard, leaving))
    return reports.get(shard)
  })
}
