// Runs one sealed segment reconciler in isolation and records a transcript.

import type { SealedCandidates } from '../../../../src/core/segment/reconciler-types.ts'
import {
  type SealedEffect,
  SealedSegmentReconciler,
  type SealedView,
} from '../../../../src/core/segment/sealed-segment-reconciler.ts'
import { type InspectAnswer, SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { onePerServer } from '../../../../src/model/cluster/servers.ts'
import { type NodeId, topicId } from '../../../../src/model/ids.ts'
import { brokersWith } from '../../../support/conditions.ts'
import { idOf, named, nameOf } from './reconciler-script.ts'

export const WHOLE: InspectAnswer = { kind: 'whole', digest: 'd' }
export const PART: InspectAnswer = { kind: 'part', end: 3 }

type Change = Exclude<SealedEffect, { kind: 'inspect' | 'log' }>

/** Scripted brokers, and a log that applies each proposal on the next tick unless stalled. */
export class World {
  nowMs = 0
  view: SealedView
  readonly reconciler: SealedSegmentReconciler
  readonly holds: Map<NodeId, InspectAnswer> = new Map()
  readonly dead: Set<NodeId> = new Set()
  readonly leaving: Set<NodeId> = new Set()
  readonly removed: Set<NodeId> = new Set()
  readonly expectedBack: Set<NodeId> = new Set()
  /** The brokers that have space for writes, but not for a repair. */
  withoutRoom = ''
  readonly full: Set<NodeId> = new Set()
  /** The brokers that are cores of one server. */
  siblings = ''
  readonly boots: Map<NodeId, number> = new Map()
  readonly told: string[] = []
  readonly alarms: string[] = []
  /** The inspected brokers, with one entry per inspection. */
  readonly asked: string[] = []
  readonly silent: Set<NodeId> = new Set()
  readonly lines: string[] = []
  private readonly said = new Map<NodeId, string>()
  names: string
  /** Proposals queued while the log is stalled. */
  waiting: Change[] | undefined
  onChange: (change: Change) => void = () => undefined

  constructor(names: string, replicas: string, digest = '', replicationFactor = 3) {
    this.names = names
    for (const name of names) this.boots.set(idOf(name), 1)
    this.view = {
      topicId: topicId('0'.repeat(32)),
      range: 0,
      segment: { segment: 1, replicas: ids(replicas), digest },
      policy: { replicationFactor, minInsyncReplicas: 2 },
    }
    for (const id of ids(replicas)) this.holds.set(id, WHOLE)
    this.reconciler = new SealedSegmentReconciler(this.view, SEGMENT_TIMING)
  }

  candidates(deadSinceMs?: number): SealedCandidates {
    const good = (id: NodeId): boolean => !this.dead.has(id) && !this.leaving.has(id)
    const siblings = ids(this.siblings)
    const serverOf = (node: NodeId): NodeId => (siblings.includes(node) && siblings[0]) || node
    return {
      ...brokersWith((node) => ({
        health: this.dead.has(node) ? 'dead' : 'healthy',
        role: this.removed.has(node) ? 'removed' : this.leaving.has(node) ? 'draining' : 'member',
        boot: this.boots.get(node),
        deadSinceMs,
      })),
      expectedBack: (node) => this.expectedBack.has(node),
      withoutRoom: () => ids(this.withoutRoom),
      mayCopyNow: () => true,
      dispensable: (replicas) => replicas,
      members: () => this.members,
      serverOf,
      coresOf: (node) => (siblings.includes(node) ? siblings : [node]),
      stableSince: () => this.nowMs,
      pick: (n, keep, _first, without = new Set()) => {
        const roomy = ids(this.names).filter((id) => !this.full.has(id))
        const all = [...keep, ...roomy].filter((id) => good(id) && !without.has(id))
        return onePerServer(all, serverOf).slice(0, n)
      },
    }
  }

  get members(): number {
    return ids(this.names).filter((id) => !this.leaving.has(id)).length
  }

  passes(ms: number, stepMs = 100): void {
    const until = this.nowMs + ms
    while (this.nowMs < until) {
      this.nowMs += stepMs
      this.reconciler.updateBrokers(this.candidates(), this.nowMs)
      for (const effect of this.reconciler.tick(this.nowMs)) this.does(effect)
    }
  }

  private does(effect: SealedEffect): void {
    if (effect.kind === 'log') {
      this.line(`    log, ${effect.level}: ${named(effect.text)}`)
      if (effect.level === 'error') this.alarms.push(effect.text)
      return
    }
    if (effect.kind === 'inspect') {
      for (const node of effect.to) this.answer(node)
      return
    }
    if (this.waiting === undefined) this.commit(effect)
    else this.waiting.push(effect)
  }

  logGoesOn(): void {
    const waited = this.waiting ?? []
    this.waiting = undefined
    for (const effect of waited) this.commit(effect)
  }

  private commit(effect: Change): void {
    const { segment } = this.view
    const { replicas } = segment
    if (
      effect.kind === 'reassign' &&
      replicas.includes(effect.replica) === (effect.change === 'add')
    )
      return
    if (effect.kind === 'reassign' && effect.seen.join() !== replicas.join()) {
      this.told.push(`refused: ${effect.change} ${nameOf(effect.replica)}`)
      return
    }
    this.onChange(effect)
    if (effect.kind === 'settle') {
      this.told.push(`settle ${effect.digest}`)
      this.apply({ ...segment, digest: effect.digest })
    } else {
      this.told.push(`${effect.change} ${nameOf(effect.replica)}`)
      const others = replicas.filter((node) => node !== effect.replica)
      this.apply({
        ...segment,
        replicas: effect.change === 'add' ? [...replicas, effect.replica] : others,
      })
    }
  }

  answer(node: NodeId): void {
    this.asked.push(nameOf(node))
    if (this.silent.has(node) || this.dead.has(node)) return
    const answer = this.holds.get(node) ?? PART
    const text = `${nameOf(node)}, inspected: ${tell(answer)}`
    // Omit a repeated response unless it required reading the segment.
    if (answer.kind === 'whole' || text !== this.said.get(node)) this.line(text)
    this.said.set(node, text)
    this.reconciler.onInspectAnswer(node, answer, this.nowMs, this.boots.get(node) ?? 0)
  }

  note(text: string): void {
    this.lines.push(`# ${text}`)
  }

  line(text: string): void {
    this.lines.push(`${String(this.nowMs).padStart(6)}  ${text}`)
  }

  private apply(segment: SealedView['segment']): void {
    this.line(`the log: ${this.told.at(-1)}; on ${segment.replicas.map(nameOf).join('')}`)
    this.view = { ...this.view, segment }
    this.reconciler.onMetadataApplied(this.view)
  }
}

function ids(names: string): readonly NodeId[] {
  return names.split('').map(idOf)
}

function tell(answer: InspectAnswer): string {
  switch (answer.kind) {
    case 'whole':
      return `whole, digest ${answer.digest}`
    case 'part':
      return answer.ahead === undefined
        ? `${answer.end} entries`
        : `waits for its turn, ${answer.ahead} entries of others are copied`
    case 'reading':
      return 'still reading'
    case 'damaged':
      return `damaged, ${answer.why}`
  }
}
