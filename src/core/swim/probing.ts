// The SWIM failure detector. It probes one member per period in shuffled round-robin order, which
// bounds the time between probes of each member:
//
//     0        pingTimeout                                                    period (both times the health factor)
//     ├─ ping ──────┼─ ping-request to helpers ── each pings it too ──────────────┤ no ack: suspect
//     │             │                             ack, or nack at 80 % of theirs  │
//
// A member that others suspect is probed next, so that the suspicion is quickly refuted or
// confirmed. A helper's nack shows that only the target is unreachable; missing nacks suggest a
// local fault. Dead members are pinged with back-off so that a healed partition is noticed.

import type { Address } from '../../base/address.ts'
import type { BootIdentity } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import { type SwimHost, shuffled } from './host.ts'
import { compareBoots, isLive } from './order.ts'
import type { MemberRecord } from './table.ts'

/** Fraction of the ping time-out after which a nack is sent, so that it arrives in time. */
const NACK_SHARE = 0.8
/** Limit on concurrent indirect pings for other members. */
const RELAYS_MAX = 256

interface Probe {
  readonly target: NodeId
  readonly life: BootIdentity
  readonly sequence: number
  readonly helpersDue: number
  readonly ends: number
  readonly helpers: Set<NodeId>
  readonly nacks: Set<NodeId>
  asked: boolean
  answered: boolean
}

/** A ping for another member. */
interface Relay {
  readonly target: NodeId
  readonly asker: NodeId
  readonly askerAt: Address
  readonly askerSequence: number
  readonly nackAt: number
  readonly ends: number
  nacked: boolean
}

export class FailureDetector {
  private readonly host: SwimHost
  private readonly suspect: (node: NodeId) => void
  private probe: Probe | undefined
  private nextPeriod: number
  private order: NodeId[] = []
  private relays = new Map<number, Relay>()
  private sequence: number

  constructor(host: SwimHost, suspect: (node: NodeId) => void) {
    this.host = host
    this.suspect = suspect
    this.sequence = host.below(0x1_0000_0000)
    // Jitter keeps members that start together from probing together.
    this.nextPeriod = host.now + host.below(host.options.settings.periodMs)
  }

  // Time.

  tick(): void {
    const { now } = this.host
    const { probe } = this
    if (probe !== undefined && !probe.asked && !probe.answered && now >= probe.helpersDue) {
      this.askHelpers(probe)
    }
    this.tickRelays()
    if (now >= this.nextPeriod) {
      this.finishProbe()
      this.begin()
    }
    this.probeDead()
  }

  get nextTick(): number {
    const { probe, nextPeriod } = this
    let next = nextPeriod
    if (probe !== undefined && !probe.asked && !probe.answered) {
      next = Math.min(next, probe.helpersDue)
    }
    for (const relay of this.relays.values()) {
      next = Math.min(next, relay.nacked ? relay.ends : relay.nackAt)
    }
    for (const known of this.host.table.dead()) next = Math.min(next, known.probeAt)
    return next
  }

  /** Extends deadlines after a process pause, so that queued responses still count. */
  shift(ms: number): void {
    this.nextPeriod += ms
    const { probe } = this
    if (probe !== undefined) {
      this.probe = { ...probe, helpersDue: probe.helpersDue + ms, ends: probe.ends + ms }
    }
  }

  // This member's probes.

  private begin(): void {
    const { host } = this
    const { periodMs, pingTimeoutMs } = host.options.settings
    const { factor } = host.health
    this.nextPeriod = host.now + periodMs * factor
    const target = this.nextTarget()
    if (target === undefined) {
      host.health.better()
      return
    }
    host.counters.probes++
    this.probe = {
      target: target.member.node,
      life: target.member,
      sequence: this.nextSequence(),
      helpersDue: host.now + pingTimeoutMs * factor,
      ends: this.nextPeriod,
      helpers: new Set(),
      nacks: new Set(),
      asked: false,
      answered: false,
    }
    this.ping(target, this.probe.sequence)
  }

  private nextTarget(): MemberRecord | undefined {
    const { table } = this.host
    // Two passes, because all members remaining in the current round may be gone.
    for (let turn = 0; turn < 2; turn++) {
      for (let node = this.order.pop(); node !== undefined; node = this.order.pop()) {
        const known = table.get(node)
        if (known !== undefined && isLive(known.member.state)) return known
      }
      this.order = shuffled(
        this.host,
        table.live().map(({ member }) => member.node),
      )
    }
    return undefined
  }

  /** Inserts a new member at a random position in the current round. */
  addTarget(node: NodeId): void {
    if (this.order.includes(node)) return
    this.order.splice(this.host.below(this.order.length + 1), 0, node)
  }

  /** Makes the member the next probe target. */
  next(node: NodeId): void {
    this.order = this.order.filter((other) => other !== node)
    this.order.push(node)
  }

  /** Sends one ping, whose ack can carry a refutation. */
  pingOnce(known: MemberRecord): void {
    this.ping(known, this.nextSequence())
  }

  private askHelpers(probe: Probe): void {
    const { host } = this
    const { target, sequence } = probe
    probe.asked = true
    const known = host.table.get(target)
    if (known === undefined) return
    const others = host.table
      .live()
      .filter(({ member }) => member.state === 'alive' && member.node !== target)
    for (const { member } of shuffled(host, others).slice(0, host.options.settings.helpers)) {
      probe.helpers.add(member.node)
      host.send(member.profile.cluster, member.node, {
        kind: 'ping-request',
        sequence,
        target,
        address: known.member.profile.cluster,
      })
    }
  }

  private finishProbe(): void {
    const { host, probe } = this
    this.probe = undefined
    if (probe === undefined) return
    if (probe.answered) {
      host.health.better()
      return
    }
    const known = host.table.get(probe.target)
    // Ignore the failure if the target died, left or restarted during the probe.
    if (known === undefined || !isLive(known.member.state)) return
    if (compareBoots(known.member, probe.life) !== 0) return
    host.counters.probesFailed++
    const { helpers, nacks } = probe
    host.health.worse(helpers.size === 0 ? 1 : helpers.size - nacks.size)
    this.suspect(probe.target)
  }

  // Dead members.

  private probeDead(): void {
    const { host } = this
    const { deadProbeMaxMs } = host.options.settings
    for (const known of host.table.dead()) {
      if (host.now < known.probeAt) continue
      known.probeWaitMs = Math.min(deadProbeMaxMs, 2 * known.probeWaitMs)
      known.probeAt = host.now + known.probeWaitMs * (0.75 + host.options.chance() / 2)
      this.ping(known, this.nextSequence())
    }
  }

  private ping({ member }: MemberRecord, sequence: number): void {
    const { node, profile } = member
    this.host.send(profile.cluster, node, { kind: 'ping', sequence, to: node })
  }

  private nextSequence(): number {
    this.sequence = (this.sequence + 1) >>> 0
    return this.sequence
  }

  // Answers.

  onAck(from: NodeId, sequence: number): void {
    const { probe } = this
    if (probe?.sequence === sequence && (from === probe.target || probe.helpers.has(from))) {
      probe.answered = true
      return
    }
    const relay = this.relays.get(sequence)
    if (relay === undefined || relay.target !== from) return
    this.relays.delete(sequence)
    this.host.send(relay.askerAt, relay.asker, { kind: 'ack', sequence: relay.askerSequence })
  }

  onNack(from: NodeId, sequence: number): void {
    const { probe } = this
    if (probe?.sequence === sequence && probe.helpers.has(from)) probe.nacks.add(from)
  }

  // Indirect probes for other members.

  onPingRequest(
    asker: NodeId,
    askerAt: Address,
    { sequence, target, address }: { sequence: number; target: NodeId; address: Address },
  ): void {
    const { host } = this
    const { pingTimeoutMs, periodMs } = host.options.settings
    if (this.relays.size >= RELAYS_MAX) {
      host.counters.dropped++
      return
    }
    const own = this.nextSequence()
    this.relays.set(own, {
      target,
      asker,
      askerAt,
      askerSequence: sequence,
      nackAt: host.now + pingTimeoutMs * NACK_SHARE,
      ends: host.now + periodMs,
      nacked: false,
    })
    const at = host.table.get(target)?.member.profile.cluster ?? address
    host.send(at, target, { kind: 'ping', sequence: own, to: target })
  }

  private tickRelays(): void {
    const { host } = this
    for (const [sequence, relay] of this.relays) {
      if (!relay.nacked && host.now >= relay.nackAt) {
        relay.nacked = true
        host.send(relay.askerAt, relay.asker, { kind: 'nack', sequence: relay.askerSequence })
      }
      if (host.now >= relay.ends) this.relays.delete(sequence)
    }
  }
}
