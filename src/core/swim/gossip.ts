// Gossip dissemination: piggybacks the latest update per subject on outgoing packets, least-sent
// first. Each is sent O(log members) times, which reaches all members with high probability.

import type { PacketBody, ShardHint, Update } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import type { PacketSizes, SwimSettings } from './types.ts'

interface Broadcast<V> {
  readonly value: V
  readonly bytes: number
  readonly order: number
  transmits: number
}

/** A retransmission queue with one update per subject. */
class BroadcastQueue<K, V> {
  private readonly bySubject = new Map<K, Broadcast<V>>()
  private order = 0

  get size(): number {
    return this.bySubject.size
  }

  add(subject: K, value: V, bytes: number): void {
    this.bySubject.set(subject, { value, bytes, order: this.order++, transmits: 0 })
  }

  has(subject: K): boolean {
    return this.bySubject.has(subject)
  }

  remove(subject: K): void {
    this.bySubject.delete(subject)
  }

  removeIf(matches: (value: V) => boolean): void {
    for (const [subject, { value }] of this.bySubject) {
      if (matches(value)) this.bySubject.delete(subject)
    }
  }

  /** Selects the updates that fit: least-sent first, then newest. */
  take(times: number, fits: (subject: K, bytes: number) => boolean): readonly V[] {
    const chosen: V[] = []
    const byNeed = [...this.bySubject].sort(
      ([, a], [, b]) => a.transmits - b.transmits || b.order - a.order,
    )
    for (const [subject, broadcast] of byNeed) {
      if (!fits(subject, broadcast.bytes)) continue
      chosen.push(broadcast.value)
      broadcast.transmits++
      if (broadcast.transmits >= times) this.bySubject.delete(subject)
    }
    return chosen
  }
}

export interface GossipPayload {
  readonly updates: readonly Update[]
  readonly hints: readonly ShardHint[]
}

/** A packet stores its update count in one byte. */
const UPDATES_MAX = 255

export class Gossip {
  private readonly updates = new BroadcastQueue<NodeId, Update>()
  private readonly hints = new BroadcastQueue<number, ShardHint>()
  private readonly settings: SwimSettings
  private readonly sizes: PacketSizes

  constructor(settings: SwimSettings, sizes: PacketSizes) {
    this.settings = settings
    this.sizes = sizes
  }

  /** Whether any update or hint is queued. */
  get waiting(): boolean {
    return this.updates.size > 0 || this.hints.size > 0
  }

  enqueue(update: Update): void {
    this.updates.add(update.member.node, update, this.sizes.update(update))
  }

  enqueueHint(hint: ShardHint): void {
    this.hints.add(hint.shard, hint, this.sizes.hint)
  }

  hasUpdateFor(node: NodeId): boolean {
    return this.updates.has(node)
  }

  forget(node: NodeId): void {
    this.updates.remove(node)
  }

  forgetDeaths(): void {
    this.updates.removeIf(({ member }) => member.state === 'dead')
  }

  /** Selects the gossip to piggyback on `body`. `first` is always included. */
  load(body: PacketBody, members: number, first: Update | undefined): GossipPayload {
    const { sizes, settings } = this
    const times = settings.retransmits * Math.ceil(Math.log10(members + 1))
    const updates: Update[] = []
    let freeBytes = sizes.room(body)
    if (first !== undefined) {
      updates.push(first)
      freeBytes -= sizes.update(first)
    }
    let count = updates.length
    const more = this.updates.take(times, (node, bytes) => {
      if (bytes > freeBytes || count === UPDATES_MAX || node === first?.member.node) return false
      freeBytes -= bytes
      count++
      return true
    })
    let hintsLeft = Math.min(settings.hintsPerPacket, Math.floor(freeBytes / sizes.hint))
    const hints = this.hints.take(times, () => hintsLeft-- > 0)
    return { updates: [...updates, ...more], hints }
  }
}
