// A reconciler's log buffer and current fault. Each fault is logged once.

import type { OpenSegment } from './open-segment.ts'
import type { Candidates, LogEffect } from './reconciler-types.ts'
import type { EndReason } from './types.ts'

type Detail = Readonly<Record<string, unknown>>

export class ReconcilerLog {
  /** The current fault, if any. */
  fault: string | undefined
  private faultLevel: LogEffect['level'] | undefined
  private readonly lines: LogEffect[] = []
  private readonly baseFields: () => Detail

  /** `baseFields` returns the log fields that identify the segment. */
  constructor(baseFields: () => Detail) {
    this.baseFields = baseFields
  }

  log(level: LogEffect['level'], text: string, detail: Detail = {}): void {
    this.lines.push({
      kind: 'log',
      level,
      text,
      detail: Object.assign({}, this.baseFields(), detail),
    })
  }

  warn(text: string, detail: Detail, timedOut: LogEffect['timedOut']): void {
    const fields = Object.assign({}, this.baseFields(), detail)
    this.lines.push({ kind: 'log', level: 'warn', text, detail: fields, timedOut })
  }

  /** Sets the current fault and logs it as `line` if it or its level changed. */
  reportFault(
    text: string,
    detail: Detail = {},
    level: LogEffect['level'] = 'error',
    line: string = text,
  ): void {
    if (this.fault === text && this.faultLevel === level) return
    this.fault = text
    this.faultLevel = level
    this.log(level, line, detail)
  }

  /** Reports a fault that many segments may share, such as too few brokers. */
  reportSharedFault(level: LogEffect['level'], text: string): void {
    if (this.fault === text) return
    this.fault = text
    this.lines.push({ kind: 'log', level, text, detail: this.baseFields(), shared: true })
  }

  take(): readonly LogEffect[] {
    return this.lines.splice(0)
  }
}

/** It is only a warning while no replica has reported a fault and all are alive, since they may just be busy. */
export function reportUnavailable(
  report: ReconcilerLog,
  open: OpenSegment,
  candidates: Candidates,
): void {
  const { fencing, replicas } = open
  const awaited = replicas.filter((node) => fencing?.has(node) !== true)
  const isUnconfirmed = open.awaitsConfirmation(candidates)
  const mayBeBusy =
    (isUnconfirmed || awaited.length === replicas.length) &&
    replicas.every((node) => candidates.conditionOf(node).isAlive)
  const text = isUnconfirmed
    ? 'unavailable: a restarted replica may lack the last records of the open segment; start another of its replicas, or remove those that are gone for good'
    : 'unavailable: no reachable replica of the open segment is known to be complete'
  const detail = { answers: fencing?.describeAnswers() }
  const waiting = 'waiting for the replicas of the open segment, which are up, to report its end'
  if (mayBeBusy) report.reportFault(text, detail, 'warn', waiting)
  else report.reportFault(text, detail)
}

/** Reports an end that would drop readable entries. Only a forced end may do that. */
export function isDamaged(
  report: ReconcilerLog,
  { highWatermark, fencing }: OpenSegment,
  { end, why }: { readonly end: number; readonly why: EndReason },
): boolean {
  if (end >= highWatermark || why === 'forced') return false
  const text =
    'damaged: committed entries of the open segment are missing from all reachable replicas'
  report.reportFault(text, { end, highWatermark, answers: fencing?.describeAnswers() })
  return true
}

export function reportForcedEnd(report: ReconcilerLog, open: OpenSegment, end: number): void {
  const { highWatermark, fencing } = open
  const lost = Math.max(0, highWatermark - end)
  const text = `an operator forced a segment to end at ${end}: at least ${lost} entries that were readable are lost`
  report.log('error', text, { highWatermark, answers: fencing?.describeAnswers() })
}
