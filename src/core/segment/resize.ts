// Coordinator state machine for one split or merge (docs/internals/replication.md).
//
//   ask-end ──> every parent is frozen ──> stage the children ──> commit
//
//   split   the parent's leader stages one part of its state on each child's replicas
//   merge   the right leader stages its state on the left leader, which joins the two states and
//           stages the result on the child's replicas
//
// A resize accepts only ends that are durable on every replica of their parent, so it never has a
// tail. It recovers from no failure: it aborts, and the RangeReconciler rolls the affected range.
// Both commands compare and set the parent's segment and attempt, so at most one of them commits.

import type { NodeId } from '../../model/ids.ts'
import type { Staged, StageFailure } from '../../model/segment/ends.ts'
import type { ChildTarget } from '../../model/topic/resize.ts'
import type { Candidates } from './reconciler-types.ts'
import type { Child, Parent, ResizePlan } from './resize-plan.ts'
import { Staging } from './staging.ts'
import type { LeadersEnd, StageReport } from './types.ts'

export interface ResizeCommit {
  readonly kind: 'commit'
  /** The end of each parent. */
  readonly ends: readonly number[]
  readonly children: readonly (Child & Staged & { readonly token: string })[]
}

export type ResizeEffect =
  | { readonly kind: 'ask-end'; readonly parent: Parent }
  | {
      readonly kind: 'stage'
      readonly parent: Parent
      readonly token: string
      readonly end: number
      readonly replicas: readonly NodeId[]
      readonly child: ChildTarget
    }
  | ResizeCommit
  | { readonly kind: 'abort'; readonly why: string }

interface ResizeOptions {
  readonly plan: ResizePlan
  readonly candidates: Pick<Candidates, 'conditionOf'>
  readonly retryMs: number
  /** The resize aborts if a step makes no progress for this long. */
  readonly timeoutMs: number
  readonly token: (parent: Parent) => string
}

interface Transfer {
  readonly parent: Parent
  readonly child: Child
  readonly joinToken: string
  readonly staging: Staging
}

export class Resize {
  readonly plan: ResizePlan
  readonly sinceMs: number
  /** Set if the merge aborts because its parents hold this many deduplication ids. */
  tooManyIds: number | undefined
  private readonly options: ResizeOptions
  /** Reported ends by range. */
  private readonly ends = new Map<number, number>()
  private transfers: readonly Transfer[] = []
  private requestedMs = Number.NEGATIVE_INFINITY
  private failure: string | undefined
  private finished = false

  constructor(options: ResizeOptions, nowMs: number) {
    this.options = options
    this.plan = options.plan
    this.sinceMs = nowMs
  }

  /** Aborts at the next tick, unless the commit has been proposed. */
  fail(reason: string): void {
    this.failure ??= reason
  }

  /** Returns false if the resize does not use this end, which is then left to a roll. */
  onLeaderEnd(range: number, segment: number, proposed: LeadersEnd): boolean {
    const parent = this.plan.parents.find((other) => other.range === range)
    if (parent?.segment !== segment || parent.attempt !== proposed.attempt) return false
    if (proposed.failed.length > 0 || proposed.highWatermark < proposed.end) {
      this.fail(`a replica of range ${range} failed`)
      return false
    }
    this.ends.set(range, proposed.end)
    return true
  }

  /** Returns false if the token belongs to another staging. */
  onStageReport(token: string, report: StageReport, nowMs: number): boolean {
    const staging = this.transfers.find((transfer) => transfer.staging.token === token)?.staging
    if (staging === undefined) return false
    if ('moved' in report) staging.onProgress(report.moved, nowMs)
    else if ('failed' in report) this.onStagingFailed(report)
    else staging.staged = report
    return true
  }

  private onStagingFailed({ failed, tooManyIds }: StageFailure): void {
    this.tooManyIds = tooManyIds
    if (tooManyIds !== undefined) this.fail('the ranges hold too many deduplication ids')
    else this.fail(`staging failed: ${failed[0]?.why ?? 'cancelled'}`)
  }

  /** The last effect of a resize is a commit or an abort. */
  tick(nowMs: number): readonly ResizeEffect[] {
    if (this.finished) return []
    const waiting = this.plan.parents.filter(({ range }) => !this.ends.has(range))
    const effects = waiting.length > 0 ? this.requestEnds(waiting, nowMs) : this.stage(nowMs)
    if (this.failure === undefined) return effects
    this.finished = true
    return [{ kind: 'abort', why: this.failure }]
  }

  private requestEnds(parents: readonly Parent[], nowMs: number): readonly ResizeEffect[] {
    if (nowMs - this.sinceMs >= this.options.timeoutMs) this.fail('a range leader did not respond')
    if (nowMs - this.requestedMs < this.options.retryMs) return []
    this.requestedMs = nowMs
    return parents.map((parent) => ({ kind: 'ask-end', parent }))
  }

  private stage(nowMs: number): readonly ResizeEffect[] {
    const { candidates, timeoutMs, retryMs } = this.options
    this.transfers = this.currentTransfers(nowMs)
    const effects: ResizeEffect[] = []
    const children: ResizeCommit['children'][number][] = []
    for (const { parent, child, joinToken, staging } of this.transfers) {
      const { token, staged, plan } = staging
      const lost = staging.abortReason(candidates, (node) => candidates.conditionOf(node).boot)
      if (lost !== undefined) this.fail(lost)
      else if (staged !== undefined) children.push({ ...child, ...staged, token })
      else if (staging.isStalled(nowMs, timeoutMs)) this.fail('staging timed out')
      else if (staging.due(nowMs, retryMs)) {
        const { replicas, ...target } = child
        const order = { token, end: plan.end, replicas, child: { ...target, joinToken } }
        effects.push({ kind: 'stage', parent, ...order })
      }
    }
    if (children.length < this.transfers.length) return effects
    this.finished = true
    return [
      { kind: 'commit', ends: this.plan.parents.map((parent) => this.endOf(parent)), children },
    ]
  }

  private currentTransfers(nowMs: number): readonly Transfer[] {
    const { plan, transfers } = this
    const [first] = transfers
    if (plan.kind === 'split') {
      if (first !== undefined) return transfers
      return plan.children.map((child) => this.transfer(plan.parents[0], child, '', nowMs))
    }
    const [left, right] = plan.parents
    const [child] = plan.children
    if (first === undefined) {
      const part = { ...child, firstPartition: right.firstPartition, replicas: [left.leader] }
      return [this.transfer(right, part, '', nowMs)]
    }
    if (first.parent === left || first.staging.staged === undefined) return transfers
    return [this.transfer(left, child, first.staging.token, nowMs)]
  }

  private transfer(parent: Parent, child: Child, joinToken: string, nowMs: number): Transfer {
    const { leader: holder, attempt } = parent
    const end = this.endOf(parent)
    const plan = { holder, attempt, end, tailFrom: end, replicas: child.replicas }
    const staging = new Staging({ ...plan, why: 'policy' }, this.options.token(parent), nowMs)
    for (const node of staging.members()) {
      const boot = this.options.candidates.conditionOf(node).boot
      if (boot !== undefined) staging.recordBoot(node, boot)
    }
    return { parent, child, joinToken, staging }
  }

  private endOf({ range }: Parent): number {
    return this.ends.get(range) ?? 0
  }
}
