// Graceful leave: pings every member with this member's `left` state until all have acknowledged it
// or `leaveMs` has passed.

import type { NodeId } from '../../model/ids.ts'
import { type SwimHost, shuffled } from './host.ts'
import type { MemberRecord } from './table.ts'

/** Pings per round. In a large cluster, gossip reaches many members first. */
const PINGS_MAX = 32

export class GracefulLeave {
  /** The deadline for acknowledgements. */
  readonly ends: number
  private readonly host: SwimHost
  private readonly sequence: number
  private readonly acked = new Set<NodeId>()

  constructor(host: SwimHost) {
    this.host = host
    this.sequence = host.below(0x1_0000_0000)
    this.ends = host.now + host.options.settings.leaveMs
  }

  private unacked(): MemberRecord[] {
    return this.host.table.live().filter(({ member }) => !this.acked.has(member.node))
  }

  announce(): void {
    const { host, sequence } = this
    for (const { member } of shuffled(host, this.unacked()).slice(0, PINGS_MAX)) {
      const { node, profile } = member
      host.send(profile.cluster, node, { kind: 'ping', sequence, to: node })
    }
  }

  onAck(from: NodeId, sequence: number): void {
    if (sequence === this.sequence) this.acked.add(from)
  }

  get isOver(): boolean {
    return this.host.now >= this.ends || this.unacked().length === 0
  }
}
