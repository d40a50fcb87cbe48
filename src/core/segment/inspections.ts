// What the replicas of a sealed segment say that they hold, each for its present start, and whom to ask when. A replica that
// copies is asked less and less often; one that is whole is asked again only when a decision needs its proof, for it has to read
// the whole segment to answer.
//
// Brokers make few digests at a time, so the proofs for one decision may come minutes apart. They do not age while another of the
// replicas is still reading: otherwise they might never be fresh together. So the last of them is always new.

import type { NodeId } from '../../model/ids.ts'
import { pauseMs } from './broker-backoff.ts'
import type { InspectAnswer, SegmentTiming } from './types.ts'

/** A proof counts for so long. */
const PROOF_MS = 20_000
const ASK_AGAIN_MS = 10_000

interface Inspection {
  boot: number | undefined
  answer: InspectAnswer | undefined
  answeredMs: number
  /** When it last said something new, or was first asked. */
  movedMs: number | undefined
  /** Its broker's counts of work done, as last told while this segment waited. */
  ahead: number
  digested: number
  /** Since it last said something of another kind, or that it is whole. */
  asked: number
  nextMs: number
}

export class Inspections {
  private readonly timing: SegmentTiming
  private readonly byNode = new Map<NodeId, Inspection>()
  /** When a copy, a digest, or what they wait for last moved on. */
  progressMs = 0
  /** Whose proofs are needed, and as of when their age is counted. */
  private needed: readonly NodeId[] = []
  private asOfMs = 0
  private readingUntilMs = 0

  constructor(timing: SegmentTiming) {
    this.timing = timing
  }

  keepOnly(replicas: readonly NodeId[]): void {
    for (const node of this.byNode.keys()) if (!replicas.includes(node)) this.byNode.delete(node)
  }

  forget(node: NodeId): void {
    this.byNode.delete(node)
  }

  /** What an earlier start said does not count. */
  bootIs(node: NodeId, boot: number | undefined): void {
    if (boot === undefined) return
    const held = this.of(node)
    if (held.boot === boot) return
    if (held.boot !== undefined) {
      this.byNode.delete(node)
      this.of(node).boot = boot
    } else held.boot = boot
  }

  /** True: it is in another state than before. */
  answered(node: NodeId, answer: InspectAnswer, nowMs: number): boolean {
    const held = this.of(node)
    if (movesOn(held, answer)) {
      held.movedMs = nowMs
      this.progressMs = nowMs
    }
    if (answer.kind === 'reading') {
      held.digested = answer.digested
      if (this.needed.includes(node)) this.readingUntilMs = nowMs + PROOF_MS
      return false
    }
    if (answer.kind === 'part') held.ahead = answer.ahead ?? held.ahead
    const news = held.answer?.kind !== answer.kind
    if (news) held.movedMs = nowMs
    if (news || answer.kind === 'whole') held.asked = 0
    held.answer = answer
    held.answeredMs = nowMs
    held.nextMs = nowMs + (answer.kind === 'whole' ? ASK_AGAIN_MS : this.pause(held))
    return news
  }

  /** The replicas on whose proofs the next decision rests; none while none is due. */
  need(nodes: readonly NodeId[], nowMs: number): void {
    if (nodes.join() !== this.needed.join()) this.readingUntilMs = 0
    this.needed = nodes
    this.age(nowMs)
  }

  private age(nowMs: number): void {
    if (nowMs >= this.readingUntilMs) this.asOfMs = nowMs
  }

  /** Who is to be asked (again). `doubted`: also though it is whole, and its proof is not needed. */
  due(nodes: readonly NodeId[], doubted: readonly NodeId[], nowMs: number): readonly NodeId[] {
    this.age(nowMs)
    return nodes.filter((node) => {
      const held = this.of(node)
      if (nowMs < held.nextMs) return false
      if (rests(held)) {
        const old = this.needed.includes(node) && this.asOfMs - held.answeredMs >= ASK_AGAIN_MS
        if (!old && !doubted.includes(node)) return false
        held.movedMs = nowMs
      }
      held.asked++
      held.movedMs ??= nowMs
      held.nextMs = nowMs + this.pause(held)
      return true
    })
  }

  /** Digests of those that are whole, with who has them. */
  digests(nodes: readonly NodeId[]): Map<string, NodeId[]> {
    const found = new Map<string, NodeId[]>()
    for (const node of nodes) {
      const answer = this.byNode.get(node)?.answer
      if (answer?.kind !== 'whole') continue
      const same = found.get(answer.digest)
      if (same === undefined) found.set(answer.digest, [node])
      else same.push(node)
    }
    return found
  }

  /** Of the copies with this digest, if one has told it. */
  size(digest: string): { readonly bytes?: number } {
    for (const { answer } of this.byNode.values()) {
      if (answer?.kind !== 'whole' || answer.digest !== digest) continue
      if (answer.bytes !== undefined) return { bytes: answer.bytes }
    }
    return {}
  }

  /** By its last word, however old. */
  holds(node: NodeId, digest: string): boolean {
    const answer = this.byNode.get(node)?.answer
    return answer?.kind === 'whole' && answer.digest === digest
  }

  /** All whose proofs are needed have answered not long ago. Time stands still only for those that owe no answer. */
  fresh(nowMs: number): boolean {
    return this.needed.every((node) => {
      const held = this.of(node)
      return (rests(held) ? this.asOfMs : nowMs) - held.answeredMs < PROOF_MS
    })
  }

  /** It is not whole, or owes a proof, and has not come nearer to it for so long. */
  stalled(node: NodeId, nowMs: number, forMs: number): boolean {
    const held = this.byNode.get(node)
    if (held?.movedMs === undefined || rests(held)) return false
    return nowMs - held.movedMs >= forMs
  }

  /** Progress shows in answers only: so they are asked for before a replica counts as stalled. */
  private pause({ asked }: Inspection): number {
    const { retryMs, repairDelayMs } = this.timing
    return Math.min(pauseMs(asked + 1, retryMs), Math.max(retryMs, repairDelayMs / 2))
  }

  private of(node: NodeId): Inspection {
    let held = this.byNode.get(node)
    if (held === undefined) {
      held = {
        boot: undefined,
        answer: undefined,
        answeredMs: 0,
        movedMs: undefined,
        ahead: 0,
        digested: 0,
        asked: 0,
        nextMs: 0,
      }
      this.byNode.set(node, held)
    }
    return held
  }
}

/** It is whole, and was not asked since it said so. */
function rests({ answer, asked }: Inspection): boolean {
  return answer?.kind === 'whole' && asked === 0
}

function movesOn(held: Inspection, answer: InspectAnswer): boolean {
  if (answer.kind === 'reading') return answer.digested > held.digested
  if (answer.kind !== 'part') return false
  if ((answer.ahead ?? 0) > held.ahead) return true
  return held.answer?.kind === 'part' && answer.end > held.answer.end
}
