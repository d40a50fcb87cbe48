// Measures the margin on request. The leader of shard 0 also measures it periodically, for the
// metrics and the alert; if every broker did, the calls would grow with the square of their number.

import { EastGuardError } from '../../base/errors.ts'
import { marginOf } from '../../core/margin/margin.ts'
import { shortfallsOf } from '../../core/margin/shortfalls.ts'
import { unitOf } from '../../core/metadata/servers.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type { Shortfall } from '../../model/cluster/moves.ts'
import type { NodeId } from '../../model/ids.ts'
import type { VoterPlacement } from '../metadata/types.ts'
import type { MarginState } from '../monitoring/rules.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { Surveyor } from './surveyor.ts'

interface Dependencies extends Uses<'options' | 'ports' | 'metadata'> {
  readonly placement: VoterPlacement
  readonly surveyor: Surveyor
}

const GAUGES = [
  ['brokers', 'eastguard_margin_brokers', 'Brokers that the cluster can lose'],
  ['survivesZone', 'eastguard_margin_zones', '1 if the cluster can lose any one zone'],
  [
    'isReduced',
    'eastguard_margin_reduced',
    '1 if the margin is less than the configuration implies',
  ],
] as const

export class MarginMeter {
  private readonly deps: Dependencies
  private reducedSinceMs: number | undefined
  /** The last periodic measurement. Undefined unless this broker leads shard 0. */
  state: MarginState | undefined

  constructor(deps: Dependencies) {
    this.deps = deps
    for (const [field, name, help] of GAUGES) {
      deps.ports.metrics.family({
        name,
        help: `${help}; reported by the leader of shard 0`,
        type: 'gauge',
        read: () => (this.state ? [{ labels: {}, value: Number(this.state.margin[field]) }] : []),
      })
    }
  }

  async describe(stopping: readonly NodeId[]): Promise<Margin> {
    const survey = await this.deps.surveyor.surveyWithFaults()
    const unknown = stopping.find((node) => !survey.brokers.has(node))
    if (unknown === undefined) return marginOf(survey, stopping)
    throw new EastGuardError('UNKNOWN_BROKER', `there is no broker with the node id ${unknown}`)
  }

  async shortfalls(rooms: ReadonlyMap<NodeId, number>): Promise<readonly Shortfall[]> {
    return shortfallsOf(await this.deps.surveyor.storedSets(), rooms)
  }

  async measure(): Promise<void> {
    const { options, metadata, placement, ports } = this.deps
    const isDue = placement.registryLeader() === options.nodeId
    const margin = isDue ? await this.describe([]) : undefined
    const now = ports.clock.monotonic()
    this.reducedSinceMs = margin?.isReduced === true ? (this.reducedSinceMs ?? now) : undefined
    this.state = margin && {
      margin,
      unit: unitOf(metadata.state.nodes),
      reducedMs: now - (this.reducedSinceMs ?? now),
    }
  }
}
