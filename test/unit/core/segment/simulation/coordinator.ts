// A simulated coordinator that runs the reconciler under test for one term. Once deposed, it keeps
// sending requests and fences for a while, but its proposals do not commit.

import type { Command } from '../../../../../src/core/metadata/commands.ts'
import type { Segment } from '../../../../../src/core/metadata/types.ts'
import { LeaseGrantor } from '../../../../../src/core/segment/lease-grantor.ts'
import { RangeReconciler } from '../../../../../src/core/segment/range-reconciler.ts'
import type {
  OpenCandidates,
  ProposalOutcome,
  ReconcilerEffect,
  ReconcilerView,
  ReplicaPolicy,
  SealedCandidates,
} from '../../../../../src/core/segment/reconciler-types.ts'
import {
  type SealedEffect,
  SealedSegmentReconciler,
  type SealedView,
} from '../../../../../src/core/segment/sealed-segment-reconciler.ts'
import type { EndReason, LeadersEnd } from '../../../../../src/core/segment/types.ts'
import type { NodeId } from '../../../../../src/model/ids.ts'
import { RANGE, SHARD, TIMING, TOPIC } from './constants.ts'
import type { Process } from './process.ts'
import type { World } from './world.ts'

const SEALED_TICK_MS = 100

interface LeaseAsked {
  readonly seq: number
  readonly boot: number
  readonly oldestSyncMs: number
  readonly index: number
  readonly unfit: readonly (readonly [number, EndReason])[]
}

export class Coordinator {
  readonly host: Process
  readonly term: number
  /** Its Raft lease holds. */
  confirms = true
  /** It knows that it does not lead any more. */
  over = false
  applied = 0
  private readonly world: World
  private readonly electedAtMs: number
  private reconciler: RangeReconciler | undefined
  private readonly desk = new LeaseGrantor(TIMING)
  /** By segment. */
  private readonly sealed = new Map<number, SealedSegmentReconciler>()
  private nextSealedMs = 0
  private tokens = 0

  constructor(host: Process, term: number) {
    this.host = host
    this.world = host.world
    this.term = term
    this.electedAtMs = host.now
  }

  get acts(): boolean {
    return this.host.up && !this.over && this.reconciler !== undefined
  }

  /** It has applied an entry of its own term. */
  begins(): void {
    this.desk.onElected(SHARD, this.electedAtMs)
    this.applies()
    this.takesCare()
  }

  /** An idle reconciler can be discarded, because the lease grantor holds the lasting state. */
  private takesCare(): void {
    const view = this.view()
    if (view === undefined) return
    const leader = view.segment.replicas[0] as NodeId
    this.reconciler = new RangeReconciler({
      view,
      timing: TIMING,
      confirmedMs: this.desk.lastConfirmedMs(SHARD, leader),
      token: () => `${this.host.broker.name}${this.term}.${this.tokens++}`,
    })
  }

  /** All that has committed so far. */
  applies(): void {
    if (this.term !== this.world.register.term) return
    this.applied = this.world.register.index
    const view = this.view()
    if (view !== undefined) this.reconciler?.onMetadataApplied(view, this.host.now)
    for (const segment of this.segments) {
      this.sealed.get(segment.segment)?.onMetadataApplied(this.sealedView(segment))
    }
  }

  private get segments(): readonly Segment[] {
    return this.world.register.segments(this.applied)
  }

  private get policy(): ReplicaPolicy {
    const { replicationFactor, minInsyncReplicas } = this.world.profile
    return { replicationFactor, minInsyncReplicas }
  }

  private view(): ReconcilerView | undefined {
    const segment = this.segments.at(-1)
    if (segment === undefined) return undefined
    const { trustsLease } = this.world.profile
    return { topicId: TOPIC, range: RANGE, segment, policy: this.policy, trustsLease }
  }

  private sealedView(segment: Segment): SealedView {
    return { topicId: TOPIC, range: RANGE, segment, policy: this.policy }
  }

  // ---- inputs

  leaseAsked(from: NodeId, { seq, boot, oldestSyncMs, unfit }: LeaseAsked): void {
    const { reconciler, host, world } = this
    if (!this.acts || reconciler === undefined) return
    for (const [number, why] of unfit) {
      if (number === this.segments.at(-1)?.segment) reconciler.onReplicaUnfit(from, boot, why)
    }
    if (!this.confirms) return
    const asked = { from, boot, oldestSyncMs, shards: [SHARD] }
    if (this.desk.request(asked, host.now).shards.length === 0) return
    const open = this.segments.at(-1)
    const withheld = reconciler.isLeaseWithheld && open !== undefined ? [open.segment] : []
    if (open?.replicas[0] === from) reconciler.onLeaseConfirmed(from, host.now, boot)
    const index = this.applied
    world.net.tell(host, from, `lease ${seq} as of ${index}`, (to) => {
      if (to?.boot === boot) to.leaseAnswered(seq, index, withheld)
    })
  }

  gave(from: NodeId, boot: number, number: number, given: LeadersEnd): void {
    if (!this.acts || number !== this.segments.at(-1)?.segment) return
    this.reconciler?.onLeaderEnd(from, boot, given, this.host.now)
  }

  // ---- actions

  tick(candidates: OpenCandidates & SealedCandidates): void {
    const { reconciler, host } = this
    if (!this.acts || reconciler === undefined) return
    reconciler.updateBrokers(candidates)
    for (const effect of reconciler.tick(host.now)) this.does(effect)
    if (reconciler.idle && this.world.chance.below(20) === 0) this.takesCare()
    if (host.now < this.nextSealedMs) return
    this.nextSealedMs = host.now + SEALED_TICK_MS
    for (const segment of this.segments.slice(0, -1)) this.tickSealed(segment, candidates)
  }

  private tickSealed(segment: Segment, candidates: OpenCandidates & SealedCandidates): void {
    const { host, sealed } = this
    const { segment: number } = segment
    let reconciler = sealed.get(number)
    if (reconciler === undefined) {
      reconciler = new SealedSegmentReconciler(this.sealedView(segment), TIMING)
      sealed.set(number, reconciler)
    }
    reconciler.updateBrokers(candidates, host.now)
    for (const effect of reconciler.tick(host.now)) this.doesSealed(number, effect)
  }

  private doesSealed(number: number, effect: SealedEffect): void {
    switch (effect.kind) {
      case 'inspect':
        for (const node of effect.to) this.inspect(node, number)
        return
      case 'settle':
        return this.proposeSealed(number, {
          ...target(number),
          kind: 'SettleSegment',
          digest: effect.digest,
        })
      case 'reassign': {
        const { change, replica, seen } = effect
        const command = { kind: 'ReassignSegment', change, replica, seen } as const
        return this.proposeSealed(number, { ...target(number), ...command })
      }
      case 'log':
        return this.trace(`${effect.text} ${JSON.stringify(effect.detail)}`)
    }
  }

  private proposeSealed(number: number, command: Command): void {
    this.world.register.propose(this.term, command, (outcome) => {
      if (this.acts) this.sealed.get(number)?.onProposalOutcome(outcome, this.host.now)
    })
  }

  private inspect(node: NodeId, number: number): void {
    const { host, world } = this
    this.tell(node, `inspect segment ${number}`, (to) => {
      const answer = to.broker.inspect(to, number)
      if (answer === undefined) return
      world.net.tell(to, host.id, `segment ${number} is ${answer.kind}`, () => {
        if (this.acts) this.sealed.get(number)?.onInspectAnswer(to.id, answer, host.now, to.boot)
      })
    })
  }

  private does(effect: ReconcilerEffect): void {
    const open = this.segments.at(-1)
    if (open === undefined) return
    const { segment: number } = open
    switch (effect.kind) {
      case 'ask-end':
        return this.tell(effect.to, `ask for an end: ${effect.why}`, (to) => {
          to.leading.get(number)?.asked(effect.attempt, effect.why)
        })
      case 'fence':
        for (const node of effect.to) this.fence(node, number)
        return
      case 'stage':
        return this.stage(number, effect)
      case 'roll':
        return this.roll(number, effect)
      case 'cancel':
        return this.propose({ ...target(number), kind: 'CancelEnd', attempt: effect.attempt })
      case 'count-intact':
      case 'end-refused':
        return
      case 'log':
        return this.trace(`${effect.text} ${JSON.stringify(effect.detail)}`)
    }
  }

  private fence(node: NodeId, number: number): void {
    const { host, world } = this
    this.tell(node, `fence segment ${number}`, (to) => {
      to.broker.fence(to, number, (answer) => {
        world.net.tell(to, host.id, `fenced at ${answer.end}`, () => {
          if (!this.acts || number !== this.segments.at(-1)?.segment) return
          this.reconciler?.onFenceAnswer(to.id, answer, host.now)
        })
      })
    })
  }

  private stage(number: number, effect: ReconcilerEffect & { kind: 'stage' }): void {
    const { host, world } = this
    const { token, end, tailFrom, replicas } = effect
    const order = { segment: number, token, end, tailFrom, replicas }
    this.tell(effect.to, `stage ${token} at ${end}, tail from ${tailFrom}`, (to) => {
      to.desk.order(order, (outcome) => {
        world.net.tell(to, host.id, `staged ${token}`, () => {
          if (this.acts) this.reconciler?.onStageReport(to.id, token, outcome, host.now)
        })
      })
    })
  }

  private roll(number: number, effect: ReconcilerEffect & { kind: 'roll' }): void {
    const { attempt, end, tailFrom, nextOffsets, placement } = effect
    this.trace(
      `proposes to seal segment ${number} at ${end} under ${placement.token}, attempt ${attempt}`,
    )
    this.world.seize(this.host, 'a roll is proposed')
    this.propose({
      ...target(number),
      kind: 'RollSegment',
      attempt,
      endEntry: end,
      tailFrom,
      nextOffsets,
      placement,
      timeMs: 0,
    })
  }

  private propose(command: Command): void {
    this.world.register.propose(this.term, command, (outcome: ProposalOutcome) => {
      if (this.acts) this.reconciler?.onProposalOutcome(outcome, this.host.now)
    })
  }

  private tell(node: NodeId, what: string, run: (to: Process) => void): void {
    this.world.net.tell(this.host, node, what, (to) => {
      if (to !== undefined) run(to)
    })
  }

  private trace(text: string): void {
    this.world.trace(`coordinator ${this.host.broker.name}/${this.term}: ${text}`)
  }
}

function target(segment: number): { topicId: typeof TOPIC; range: number; segment: number } {
  return { topicId: TOPIC, range: RANGE, segment }
}
