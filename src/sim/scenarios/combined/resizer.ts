// Splits and merges the ranges of any topic, including the system topics. A failure is ignored,
// because ranges do not change what readers must receive.

import type { Admin } from '../../../client/api.ts'
import { type Context, expected, type Workload } from './context.ts'
import type { Step } from './step.ts'

export class Resizer implements Workload {
  private readonly context: Context
  private readonly admin: Admin

  constructor(context: Context, admin: Admin) {
    this.context = context
    this.admin = admin
  }

  take(step: Step): void {
    if (step.kind !== 'split' && step.kind !== 'merge') return
    // The system topics do not exist until a group uses them.
    this.resize(step.kind, step.topic, step.share).catch((error: unknown) =>
      expected(error, 'RANGE_FIXED', 'UNKNOWN_TOPIC'),
    )
  }

  private async resize(kind: 'split' | 'merge', topic: string, share: number): Promise<void> {
    const { admin, context } = this
    const { ranges } = await admin.describeTopic(topic)
    const active = ranges
      .filter(({ state }) => state === 'active')
      .sort((a, b) => a.firstPartition - b.firstPartition)
    const choices = kind === 'split' ? active.length : active.length - 1
    const [left, right] = active.slice(Math.floor(share * choices))
    if (left === undefined) return context.violation(`${topic} has no active range`)
    if (kind === 'split') await admin.splitRange(topic, left.range)
    else if (right === undefined) return
    else await admin.mergeRanges(topic, left.range, right.range)
    context.count(`${kind}s`)
  }
}
