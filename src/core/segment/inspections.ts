// Tracks and schedules inspect requests to the replicas of a sealed segment. A replica that is
// copying is polled with back-off. A complete one is asked again only when a decision needs its
// proof (a recent digest), because it must read the whole segment to respond.
//
// Brokers compute few digests at a time, so proofs may arrive minutes apart. Proofs do not age
// while another replica is still reading; otherwise they might never all be fresh together.

import type { NodeId } from '../../model/ids.ts'
import { backoffDelayMs } from './broker-backoff.ts'
import type { InspectAnswer, SegmentTiming } from './types.ts'

/** How long a reported digest remains valid as proof. */
const PROOF_MS = 20_000
const ASK_AGAIN_MS = 10_000

interface Inspection {
  boot: number | undefined
  answer: InspectAnswer | undefined
  answeredMs: number
  /** When the replica last reported progress, or was first asked. */
  movedMs: number | undefined
  /** The broker's total copy and digest counters, last reported while this segment waited. */
  ahead: number
  digested: number
  /** Requests sent since the replica last changed state or reported a complete copy. */
  asked: number
  nextMs: number
}

export class Inspections {
  private readonly timing: SegmentTiming
  private readonly byNode = new Map<NodeId, Inspection>()
  /** When a copy, a digest or the work queued before them last made progress. */
  progressMs = 0
  /** Replicas whose proofs are needed. Proof age is measured at `asOfMs`. */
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

  /** Discards responses from a previous boot of the broker. */
  setBoot(node: NodeId, boot: number | undefined): void {
    if (boot === undefined) return
    const held = this.of(node)
    if (held.boot === boot) return
    if (held.boot !== undefined) {
      this.byNode.delete(node)
      this.of(node).boot = boot
    } else held.boot = boot
  }

  /** Records a response. Returns whether the replica's state changed. */
  onAnswer(node: NodeId, answer: InspectAnswer, nowMs: number): boolean {
    const held = this.of(node)
    if (showsProgress(held, answer)) {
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

  /** Sets the replicas whose proofs the next decision needs. */
  need(nodes: readonly NodeId[], nowMs: number): void {
    if (nodes.join() !== this.needed.join()) this.readingUntilMs = 0
    this.needed = nodes
    this.age(nowMs)
  }

  private age(nowMs: number): void {
    if (nowMs >= this.readingUntilMs) this.asOfMs = nowMs
  }

  /** Returns the replicas to inspect now. Those in `doubted` are polled even if complete. */
  due(nodes: readonly NodeId[], doubted: readonly NodeId[], nowMs: number): readonly NodeId[] {
    this.age(nowMs)
    return nodes.filter((node) => {
      const held = this.of(node)
      if (nowMs < held.nextMs) return false
      if (isCompleteAndIdle(held)) {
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

  /** Groups the complete replicas by digest. */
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

  /** The size of the copies with this digest, if a replica reported it. */
  size(digest: string): { readonly bytes?: number } {
    for (const { answer } of this.byNode.values()) {
      if (answer?.kind !== 'whole' || answer.digest !== digest) continue
      if (answer.bytes !== undefined) return { bytes: answer.bytes }
    }
    return {}
  }

  /** Whether the replica's last response, of any age, had this digest. */
  holds(node: NodeId, digest: string): boolean {
    const answer = this.byNode.get(node)?.answer
    return answer?.kind === 'whole' && answer.digest === digest
  }

  /** Whether all needed proofs are recent. A proof always ages while a request is unanswered. */
  hasFreshProofs(nowMs: number): boolean {
    return this.needed.every((node) => {
      const held = this.of(node)
      return (isCompleteAndIdle(held) ? this.asOfMs : nowMs) - held.answeredMs < PROOF_MS
    })
  }

  /** Whether an incomplete or unresponsive replica has made no progress for `forMs`. */
  isStalled(node: NodeId, nowMs: number, forMs: number): boolean {
    const held = this.byNode.get(node)
    if (held?.movedMs === undefined || isCompleteAndIdle(held)) return false
    return nowMs - held.movedMs >= forMs
  }

  /** The polling interval, short enough to see progress before a replica counts as stalled. */
  private pause({ asked }: Inspection): number {
    const { retryMs, repairDelayMs } = this.timing
    return Math.min(backoffDelayMs(asked + 1, retryMs), Math.max(retryMs, repairDelayMs / 2))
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

/** Whether the replica is complete and has no request outstanding. */
function isCompleteAndIdle({ answer, asked }: Inspection): boolean {
  return answer?.kind === 'whole' && asked === 0
}

function showsProgress(held: Inspection, answer: InspectAnswer): boolean {
  if (answer.kind === 'reading') return answer.digested > held.digested
  if (answer.kind !== 'part') return false
  if ((answer.ahead ?? 0) > held.ahead) return true
  return held.answer?.kind === 'part' && answer.end > held.answer.end
}
