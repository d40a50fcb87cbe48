// State and outputs shared by the components of a SWIM member.

import type { Address } from '../../base/address.ts'
import type { NamedCluster, PacketBody, ShardHint, SyncRequest } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Gossip } from './gossip.ts'
import type { Health } from './health.ts'
import type { MemberTable } from './table.ts'
import type { Counters, SwimEvent, SwimOptions } from './types.ts'

export interface SwimHost {
  readonly options: SwimOptions
  /** The cluster identity sent to other members. */
  readonly namedCluster: NamedCluster | undefined
  /** In ms, on this member's clock. */
  readonly now: number
  readonly joined: boolean
  readonly table: MemberTable
  readonly gossip: Gossip
  readonly health: Health
  readonly hints: ReadonlyMap<number, ShardHint>
  readonly counters: Counters
  /** `node` is the recipient, if known. A suspect or dead one is also sent its own state. */
  send(to: Address, node: NodeId | undefined, body: PacketBody): void
  sync(to: Address, request: SyncRequest): void
  emit(event: SwimEvent): void
  /** Returns a random integer in [0, below). */
  below(below: number): number
}

export function shuffled<T>(host: SwimHost, values: readonly T[]): T[] {
  const list = [...values]
  for (let i = list.length - 1; i > 0; i--) {
    const j = host.below(i + 1)
    const swapped = list[i] as T
    list[i] = list[j] as T
    list[j] = swapped
  }
  return list
}
