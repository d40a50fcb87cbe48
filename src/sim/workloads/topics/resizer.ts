// Splits and merges the ranges of any topic, including the system topics. A failure is ignored,
// because ranges do not change what readers must receive.

import type { Prng } from '../../../base/prng.ts'
import type { Admin } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { Context } from '../../context.ts'
import { oneOf } from '../../faults/random.ts'
import { expected } from '../client.ts'
import type { Step } from '../plan.ts'
import { type Workload } from '../workload.ts'

export class Resizer implements Workload {
  private readonly context: Context
  private readonly admin: Admin

  constructor(context: Context, admin: Admin) {
    this.context = context
    this.admin = admin
  }

  take(step: Step): void {
    if (step.kind !== 'split' && step.kind !== 'merge') return

    this.resize(step.kind, step.topic, step.share).catch((error: unknown) =>
      expected(error, ...exempt('resize-refused', ['RANGE_FIXED', 'UNKNOWN_TOPIC'] as const)),
    )
  }

  /** Resizes one of the topics after another, until `isStopped`. */
  async repeat(
    topics: readonly string[],
    rng: Prng,
    restMsMax: number,
    isStopped: () => boolean,
  ): Promise<void> {
    while (!isStopped()) {
      const topic = oneOf(rng, topics)
      this.take({ kind: rng.below(3) === 0 ? 'merge' : 'split', topic, share: rng.float() })
      await this.context.sleep(rng.below(restMsMax))
    }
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
