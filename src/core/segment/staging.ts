// Staging: one attempt, identified by a token, to copy the range state and tail to a successor's
// replicas (docs/internals/replication.md). It is abandoned if a participant dies or restarts,
// because a restart fences the staged segment.

import { assert } from '../../base/assert.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Staged } from '../../model/segment/ends.ts'
import type { Candidates, RollEffect } from './reconciler-types.ts'
import type { Successor } from './successor.ts'

/** A transfer slower than this is considered stalled. */
const UNSEEN_BYTES_PER_MS_MIN = 4 * 1024

/** Resends back off up to this multiple of their interval, because a slow holder is often busy. */
const RESEND_BACKOFF_MAX = 4

/** Extra time-out for bytes in socket buffers or disk writes, which show no progress. */
export function transferAllowanceMs(bytes: number): number {
  return Math.ceil(bytes / UNSEEN_BYTES_PER_MS_MIN)
}

export interface StagePlan extends Successor {
  /** The attempt under which the end was found. */
  readonly attempt: number
}

export class Staging {
  readonly plan: StagePlan
  readonly token: string
  readonly sinceMs: number
  staged: Staged | undefined
  /** When the holder last reported progress. */
  lastProgressMs: number
  /** The bytes that the holder last reported as built and sent. */
  moved = 0
  /** The members that were chosen although they are excluded. */
  readonly lastResorts: Set<NodeId> = new Set()
  private sentMs: number | undefined
  private timesSent = 0
  private readonly boots = new Map<NodeId, number>()

  constructor(plan: StagePlan, token: string, nowMs: number) {
    this.plan = plan
    this.token = token
    this.sinceMs = nowMs
    this.lastProgressMs = nowMs
  }

  /** Records the total bytes that the holder has transferred. */
  onProgress(moved: number, nowMs: number): void {
    if (moved <= this.moved) return
    this.moved = moved
    this.lastProgressMs = nowMs
  }

  /** Whether the transfer has made no progress within the time-out. */
  isStalled(nowMs: number, timeoutMs: number): boolean {
    return nowMs - this.lastProgressMs >= timeoutMs + transferAllowanceMs(this.moved)
  }

  /** Records the first known boot count of a participant, to detect a restart. */
  recordBoot(node: NodeId, boot: number): void {
    if (!this.boots.has(node)) this.boots.set(node, boot)
  }

  members(): readonly NodeId[] {
    const { holder, replicas } = this.plan
    return replicas.includes(holder) ? replicas : [holder, ...replicas]
  }

  /** Returns why the staging must be abandoned, or undefined. */
  abortReason(
    candidates: Pick<Candidates, 'conditionOf'>,
    bootOf: (node: NodeId) => number | undefined,
  ): string | undefined {
    for (const node of this.members()) {
      if (!candidates.conditionOf(node).isAlive) return `${node} is lost`
      if (candidates.conditionOf(node).health === 'excluded' && !this.lastResorts.has(node))
        return `${node} has a hung disk or a broken link`
      const stagedBoot = this.boots.get(node)
      const boot = bootOf(node)
      if (stagedBoot !== undefined && boot !== undefined && boot > stagedBoot)
        return `${node} has restarted`
    }
    return undefined
  }

  /** The roll to propose once the snapshot is staged. */
  rollEffect(hasDoubtfulReplica: boolean): RollEffect {
    assert(this.staged !== undefined, 'a roll is proposed only after its staging')
    const { attempt, end, tailFrom, why, replicas, gap } = this.plan
    const { nextOffsets, stateDigest, contents } = this.staged
    const placement = { replicas, token: this.token, stateDigest }
    const roll = { kind: 'roll', attempt, end, tailFrom, nextOffsets, placement, why } as const
    if (gap !== undefined) return { gap, ...roll }
    // Without a tail, every replica has acknowledged every entry. After damage, they must prove it.
    const needsProof = hasDoubtfulReplica || why === 'damaged'
    const isComplete = tailFrom === end && !needsProof
    return isComplete && contents !== undefined ? { contents, ...roll } : roll
  }

  /** Whether to send or resend the stage request now. */
  due(nowMs: number, retryMs: number): boolean {
    if (this.staged !== undefined) return false
    const pauseMs = retryMs * Math.min(RESEND_BACKOFF_MAX, 2 ** (this.timesSent - 1))
    if (this.sentMs !== undefined && nowMs - this.sentMs < pauseMs) return false
    this.timesSent++
    this.sentMs = nowMs
    return true
  }
}
