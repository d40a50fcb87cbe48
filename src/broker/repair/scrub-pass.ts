// One scrub pass: verifies this broker's copies of some topics, then waits for their repair. A
// requested pass also verifies uploads, each of which counts as one more copy.

import { assert } from '../../base/assert.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { rangeByNumber } from '../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import { type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import { SCRUB_OUTCOMES, type ScrubFinding, type ScrubStatus } from '../../model/segment/scrub.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { Throttle } from '../../storage/types.ts'
import type { RangeContext } from '../range/context.ts'
import type { DamageTracker } from './damage-tracker.ts'
import { SCRUB_REPAIR_POLL_MS, SCRUB_REPAIR_STALL_MS, SCRUB_SEGMENT_PAUSE_MS } from './timings.ts'

type ScrubDeps = Pick<RangeContext, 'budget' | 'clock' | 'log' | 'metadata' | 'nodeId' | 'store'>

const FINDINGS_MAX = 100
const PROBLEM_LENGTH_MAX = 1000
const TOPICS_PER_TURN = 100
/**
 * After the object store has failed for this many uploads in a row, the remaining ones are reported
 * as unchecked, because each attempt could last until its time-out.
 */
const STORE_FAILURES_MAX = 3

export interface UploadToScrub {
  readonly key: SegmentKey
  readonly bytes: number
  /** Returns the problem, if any. Rejects if the object store does not answer. */
  verify(throttle: Throttle): Promise<string | undefined>
  /** Returns whether the damage is gone. */
  repair(): Promise<boolean>
}

export type UploadsOf = (topic: Topic) => readonly UploadToScrub[]

export interface ScrubEnv {
  readonly context: ScrubDeps
  readonly tracker: DamageTracker
  readonly scope: Scope
  readonly counters: Readonly<Record<'bytes' | 'segments' | 'unchecked', Counter>>
  /** Grows while any repair on this broker advances. */
  repairProgress(): number
}

interface Target {
  readonly topic: string
  readonly key: SegmentKey
  readonly endedAtMs: number
  readonly upload?: UploadToScrub
}

interface Finding extends Target {
  readonly problem: string
  outcome: ScrubFinding['outcome']
}

export interface ScrubOrder {
  /** Segments that were written after this wall time come first. Nothing may have read them yet. */
  readonly newSinceMs: number
  /**
   * Where the pass starts in the list of new segments and in the list of the others, as a fraction
   * of the list's length. It wraps around at the end of each list.
   */
  readonly startAt: number
}

function inScrubOrder(
  targets: readonly Target[],
  { newSinceMs, startAt }: ScrubOrder,
): readonly Target[] {
  const rotated = (some: readonly Target[]): readonly Target[] => {
    const first = Math.floor(startAt * some.length)
    return [...some.slice(first), ...some.slice(0, first)]
  }
  return [
    ...rotated(targets.filter(({ endedAtMs }) => endedAtMs > newSinceMs)),
    ...rotated(targets.filter(({ endedAtMs }) => endedAtMs <= newSinceMs)),
  ]
}

/**
 * When the segment's successor was opened. The successor of a range's last segment is in a child
 * range.
 */
function endedAtMsOf(topic: Topic, { segments, children }: Range, at: number): number {
  const [child] = children
  const next =
    segments[at + 1] ?? (child === undefined ? undefined : rangeByNumber(topic, child)?.segments[0])
  return next?.openedAtMs ?? Infinity
}

export class ScrubPass {
  phase: ScrubStatus['phase'] = 'scanning'
  /** The pass is cancelled at this time on the monotonic clock. Each poll postpones it. */
  expiresAtMs: number = Number.POSITIVE_INFINITY
  private readonly env: ScrubEnv
  private readonly findings: Finding[] = []
  private readonly counts = { segmentsTotal: 0, segmentsDone: 0, bytesTotal: 0, bytesRead: 0 }
  private readonly uploadsOf: UploadsOf
  private readonly storeFailures: string[] = []

  constructor(env: ScrubEnv, uploadsOf: UploadsOf = () => []) {
    this.uploadsOf = uploadsOf
    this.env = env
  }

  get cancelled(): boolean {
    return this.env.scope.stopped || this.env.context.clock.monotonic() >= this.expiresAtMs
  }

  /** Rejects if cancelled. */
  async run(topics: readonly Topic[], order: ScrubOrder): Promise<void> {
    for (const target of inScrubOrder(await this.plan(topics), order)) {
      await (target.upload ? this.verifyUpload(target, target.upload) : this.verify(target))
      this.counts.segmentsDone++
      await this.sleep(SCRUB_SEGMENT_PAUSE_MS)
    }
    assert(
      this.counts.segmentsDone === this.counts.segmentsTotal,
      'a scrub pass visits each copy that it planned once',
    )
    this.phase = 'repairing'
    await this.awaitRepairs()
    this.env.tracker.refresh()
    this.phase = 'done'
  }

  private async plan(topics: readonly Topic[]): Promise<readonly Target[]> {
    const { store, nodeId } = this.env.context
    const targets: Target[] = []
    for (const [i, topic] of topics.entries()) {
      const { name, topicId, ranges } = topic
      for (const each of ranges) {
        const { range, segments } = each
        for (const [at, segment] of segments.entries()) {
          if (!segment.replicas.includes(nodeId)) continue
          const key = { topicId, range, segment: storageNumber(segment) }
          targets.push({ topic: name, key, endedAtMs: endedAtMsOf(topic, each, at) })
          this.counts.segmentsTotal++
          this.counts.bytesTotal += store.find(key)?.verifier.fileBytes ?? 0
        }
      }
      for (const upload of this.uploadsOf(topic)) {
        targets.push({ topic: name, key: upload.key, upload, endedAtMs: -Infinity })
        this.counts.segmentsTotal++
        this.counts.bytesTotal += upload.bytes
      }
      if ((i + 1) % TOPICS_PER_TURN === 0) await this.sleep(0)
    }
    return targets
  }

  private async verify(target: Target): Promise<void> {
    const { context, tracker, counters } = this.env
    const { key, topic } = target
    const log = context.store.find(key)
    try {
      // An earlier fault is verified again, since the disk or the file may be back.
      if (log?.damage === undefined || log.verifier.fault !== undefined) {
        await log?.verifier.verify((bytes) => this.throttle(bytes))
      }
    } catch (error) {
      this.throwIfCancelled()
      counters.unchecked.add(1)
      context.log.warn('a segment file could not be checked', { topic, ...key, err: error })
      this.findings.push({ ...target, outcome: 'unchecked', problem: messageOf(error) })
      return
    }
    this.throwIfCancelled()
    counters.segments.add(1)
    const problem = tracker.report(key)
    if (problem !== undefined) this.findings.push({ ...target, outcome: 'unrepaired', problem })
  }

  private async verifyUpload(target: Target, upload: UploadToScrub): Promise<void> {
    const { storeFailures, findings } = this
    if (storeFailures.length < STORE_FAILURES_MAX) {
      try {
        const problem = await upload.verify((bytes) => this.throttle(bytes))
        storeFailures.length = 0
        if (problem === undefined) return
        const outcome = (await upload.repair()) ? 'repaired' : 'unrepaired'
        findings.push({ ...target, outcome, problem })
        return
      } catch (error) {
        this.throwIfCancelled()
        storeFailures.push(messageOf(error))
      }
    }
    findings.push({ ...target, outcome: 'unchecked', problem: storeFailures.at(-1) ?? '' })
  }

  private async throttle(bytes: number): Promise<void> {
    this.counts.bytesRead += bytes
    this.env.counters.bytes.add(bytes)
    await this.env.scope.wait(this.env.context.budget.afterStep('scrub', bytes))
    this.throwIfCancelled()
  }

  private async awaitRepairs(): Promise<void> {
    const { tracker } = this.env
    for (let stalledMs = 0; stalledMs < SCRUB_REPAIR_STALL_MS; ) {
      this.updateOutcomes()
      if (!this.unrepairedFiles().some(({ key }) => tracker.hasOtherReplicas(key))) return
      const before = this.env.repairProgress()
      await this.sleep(SCRUB_REPAIR_POLL_MS)
      stalledMs = this.env.repairProgress() === before ? stalledMs + SCRUB_REPAIR_POLL_MS : 0
    }
  }

  private updateOutcomes(): void {
    for (const finding of this.unrepairedFiles()) {
      if (this.env.tracker.isResolved(finding.key)) finding.outcome = 'repaired'
    }
  }

  private unrepairedFiles(): readonly Finding[] {
    return this.withOutcome('unrepaired').filter(({ upload }) => upload === undefined)
  }

  private withOutcome(expected: Finding['outcome']): readonly Finding[] {
    return this.findings.filter(({ outcome }) => outcome === expected)
  }

  private async sleep(ms: number): Promise<void> {
    await this.env.scope.sleep(ms)
    this.throwIfCancelled()
  }

  private throwIfCancelled(): void {
    if (this.cancelled) throw new EastGuardError('ABORTED', 'the scrub was cancelled')
  }

  status(): ScrubStatus {
    this.updateOutcomes()
    const unchecked = this.withOutcome('unchecked').length
    return {
      phase: this.phase,
      ...this.counts,
      // Open segments grow during the pass.
      bytesTotal: Math.max(this.counts.bytesTotal, this.counts.bytesRead),
      damaged: this.findings.length - unchecked,
      repaired: this.withOutcome('repaired').length,
      unchecked,
      findings: SCRUB_OUTCOMES.flatMap((outcome) => this.withOutcome(outcome))
        .slice(0, FINDINGS_MAX)
        .map(({ topic, key: { range, segment }, outcome, problem }) => {
          return { topic, range, segment, outcome, problem: problem.slice(0, PROBLEM_LENGTH_MAX) }
        }),
    }
  }
}
