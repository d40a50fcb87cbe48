// Tracks and schedules inspect requests to the replicas of a sealed segment. A replica that is
// copying is polled with back-off. A complete one is asked again only when a decision needs its
// proof (a recent digest), because it must read the whole segment to respond.
//
// Brokers compute few digests at a time, so proofs may arrive minutes apart. Proofs do not age
// while another replica is still reading; otherwise they might never all be fresh together.

import { appendTo } from '../../base/collections/maps.ts'
import type { NodeId } from '../../model/ids.ts'
import { backoffDelayMs } from './broker-backoff.ts'
import { COPY_POLL_MS_MAX, DIGEST_PROOF_MS, DIGEST_REFRESH_MS } from './timings.ts'
import type { InspectAnswer, SegmentTiming } from './types.ts'

interface Inspection {
  boot: number | undefined
  answer: InspectAnswer | undefined
  answeredMs: number
  /** When the replica last reported progress, or was first asked. */
  lastProgressMs: number | undefined
  /** The broker's total copy and digest counters, last reported while this segment waited. */
  ahead: number
  digested: number
  /** Requests sent since the replica last changed state or reported a complete copy. */
  requestsSent: number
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
    const inspection = this.of(node)
    if (inspection.boot === boot) return
    if (inspection.boot !== undefined) {
      this.byNode.delete(node)
      this.of(node).boot = boot
    } else inspection.boot = boot
  }

  /** Records a response. Returns whether the replica's state changed. */
  onAnswer(node: NodeId, answer: InspectAnswer, nowMs: number): boolean {
    const inspection = this.of(node)
    if (showsProgress(inspection, answer)) {
      inspection.lastProgressMs = nowMs
      this.progressMs = nowMs
    }
    if (answer.kind === 'reading') {
      inspection.digested = answer.digested
      if (this.needed.includes(node)) this.readingUntilMs = nowMs + DIGEST_PROOF_MS
      return false
    }
    if (answer.kind === 'part') inspection.ahead = answer.ahead ?? inspection.ahead
    const changed = inspection.answer?.kind !== answer.kind
    if (changed) inspection.lastProgressMs = nowMs
    if (changed || answer.kind === 'whole') inspection.requestsSent = 0
    inspection.answer = answer
    inspection.answeredMs = nowMs
    inspection.nextMs =
      nowMs + (answer.kind === 'whole' ? DIGEST_REFRESH_MS : this.pause(inspection))
    return changed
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

  /** Returns the replicas to inspect now. Those in `suspects` are polled even if complete. */
  due(nodes: readonly NodeId[], suspects: readonly NodeId[], nowMs: number): readonly NodeId[] {
    this.age(nowMs)
    return nodes.filter((node) => {
      const inspection = this.of(node)
      if (nowMs < inspection.nextMs) return false
      if (isCompleteAndIdle(inspection)) {
        const old =
          this.needed.includes(node) && this.asOfMs - inspection.answeredMs >= DIGEST_REFRESH_MS
        if (!old && !suspects.includes(node)) return false
        inspection.lastProgressMs = nowMs
      }
      inspection.requestsSent++
      inspection.lastProgressMs ??= nowMs
      inspection.nextMs = nowMs + this.pause(inspection)
      return true
    })
  }

  /** Groups the complete replicas by digest. */
  digests(nodes: readonly NodeId[]): Map<string, NodeId[]> {
    const found = new Map<string, NodeId[]>()
    for (const node of nodes) {
      const answer = this.byNode.get(node)?.answer
      if (answer?.kind !== 'whole') continue
      appendTo(found, answer.digest, node)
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

  wasAsked(node: NodeId): boolean {
    return this.byNode.get(node)?.lastProgressMs !== undefined
  }

  /** Whether the replica has said how much it holds. */
  hasAnswered(node: NodeId): boolean {
    return this.byNode.get(node)?.answer !== undefined
  }

  /** Whether the replica's last response, of any age, had this digest. */
  hasDigest(node: NodeId, digest: string): boolean {
    const answer = this.byNode.get(node)?.answer
    return answer?.kind === 'whole' && answer.digest === digest
  }

  /** Whether all needed proofs are recent. A proof always ages while a request is unanswered. */
  hasFreshProofs(nowMs: number): boolean {
    return this.needed.every((node) => {
      const inspection = this.of(node)
      return (
        (isCompleteAndIdle(inspection) ? this.asOfMs : nowMs) - inspection.answeredMs <
        DIGEST_PROOF_MS
      )
    })
  }

  /** Whether an incomplete or unresponsive replica has made no progress for `forMs`. */
  isStalled(node: NodeId, nowMs: number, forMs: number): boolean {
    const inspection = this.byNode.get(node)
    if (inspection?.lastProgressMs === undefined || isCompleteAndIdle(inspection)) return false
    return nowMs - inspection.lastProgressMs >= forMs
  }

  /** The polling interval, short enough to see progress before a replica counts as stalled. */
  private pause({ requestsSent, answer }: Inspection): number {
    const { retryMs, repairDelayMs } = this.timing
    const limitMs = Math.min(
      repairDelayMs / 2,
      answer?.kind === 'part' ? COPY_POLL_MS_MAX : Infinity,
    )
    return Math.min(backoffDelayMs(requestsSent + 1, retryMs), Math.max(retryMs, limitMs))
  }

  private of(node: NodeId): Inspection {
    let inspection = this.byNode.get(node)
    if (inspection === undefined) {
      inspection = {
        boot: undefined,
        answer: undefined,
        answeredMs: 0,
        lastProgressMs: undefined,
        ahead: 0,
        digested: 0,
        requestsSent: 0,
        nextMs: 0,
      }
      this.byNode.set(node, inspection)
    }
    return inspection
  }
}

/** Whether the replica is complete and has no request outstanding. */
function isCompleteAndIdle({ answer, requestsSent }: Inspection): boolean {
  return answer?.kind === 'whole' && requestsSent === 0
}

function showsProgress(inspection: Inspection, answer: InspectAnswer): boolean {
  if (answer.kind === 'reading') return answer.digested > inspection.digested
  if (answer.kind !== 'part') return false
  if ((answer.ahead ?? 0) > inspection.ahead) return true
  return inspection.answer?.kind === 'part' && answer.end > inspection.answer.end
}
