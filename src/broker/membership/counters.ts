// Membership metrics: members by state, and the counters kept by core/swim.

import type { Swim } from '../../core/swim/swim.ts'
import type { Counters } from '../../core/swim/types.ts'
import type { MemberState } from '../../model/cluster/swim.ts'
import type { Counter, Metrics } from '../../ports/metrics.ts'

const COUNTED: readonly (readonly [kept: keyof Counters, name: string, help: string])[] = [
  ['probes', 'probes', 'SWIM probes sent to other brokers'],
  ['probesFailed', 'failed_probes', 'SWIM probes that timed out'],
  ['suspicions', 'suspicions', 'Suspicions raised after a failed probe by this broker'],
  ['refutations', 'refutations', 'Suspicions about this broker that it refuted'],
  ['syncs', 'syncs', 'Membership syncs started by this broker'],
  ['syncsFailed', 'failed_syncs', 'Membership syncs that failed'],
  ['foreign', 'foreign_packets', 'Membership messages from other clusters'],
  ['outdated', 'outdated_packets', 'Membership messages from an earlier boot of the sender'],
  ['misdirected', 'misdirected_pings', 'Pings that were meant for another broker'],
  ['dropped', 'dropped_news', 'Membership updates and requests dropped at a size limit'],
]

const STATES: readonly (readonly [state: MemberState, help: string])[] = [
  ['alive', 'Other brokers that are alive'],
  ['suspect', 'Other brokers suspected of having failed'],
  ['dead', 'Other brokers declared dead'],
  ['left', 'Other brokers that left'],
]

export class MembersMetrics {
  readonly malformed: Counter
  /** Packets that failed decryption. */
  readonly undecryptable: Counter
  private readonly swim: Swim
  private readonly counters: readonly (readonly [keyof Counters, Counter])[]
  private readonly exported: Counters

  constructor(metrics: Metrics, swim: Swim) {
    this.swim = swim
    this.exported = { ...swim.counters }
    this.malformed = metrics.counter(
      'eastguard_members_malformed_packets_total',
      'Malformed membership packets and syncs',
    )
    this.undecryptable = metrics.counter(
      'eastguard_members_unopened_packets_total',
      'Membership packets that no configured cluster key could decrypt',
    )
    this.counters = COUNTED.map(([field, name, help]) => [
      field,
      metrics.counter(`eastguard_members_${name}_total`, help),
    ])
    for (const [state, help] of STATES) {
      metrics.gauge(`eastguard_members_${state}`, help, () => this.count(state))
    }
    metrics.gauge(
      'eastguard_members_without_udp',
      'Other brokers that answer probes over TCP but not over UDP',
      () => swim.withoutUdp().length,
    )
  }

  private count(state: MemberState): number {
    let count = 0
    for (const { member } of this.swim.table.all()) if (member.state === state) count++
    return count
  }

  update(): void {
    const { exported, swim } = this
    for (const [field, counter] of this.counters) {
      const more = swim.counters[field] - exported[field]
      if (more === 0) continue
      counter.add(more)
      exported[field] += more
    }
  }
}
