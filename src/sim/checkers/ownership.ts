// The owners of a Kafka group's partitions, according to its members.

import type { Context } from '../context.ts'
import { untilNone } from '../context.ts'
import { exempt } from './exemptions.ts'
import type { GroupPlan } from './group-history.ts'
import type { TopicHistory } from './topic-history.ts'

/** Also the rebalance time-out. */
export const SESSION_MS = 6000
const LEASE_MS = exempt('lapsed-member', SESSION_MS * 0.95)
const QUIET_MS = 8000
const SETTLE_MS = 60_000

/** One process of a member. */
export interface Lease {
  readonly host: string
  /** When it sent the latest accepted request that left it with nothing to release. */
  settledAtMs: number
}

export interface Claim {
  readonly lease: Lease
  readonly key: string
  /** When a member that was granted the partition later learned of that. */
  succeededAtMs: number
}

export class Ownership {
  private readonly context: Context
  private readonly plan: GroupPlan
  private readonly topics: readonly TopicHistory[]
  /** Includes those of crashed members, since the coordinator cannot know of a crash. */
  private readonly held = new Set<Claim>()
  /** By partition, the claims that have no known successor. */
  private readonly latest = new Map<string, Claim[]>()
  private movedAtMs = 0

  constructor(context: Context, plan: GroupPlan, topics: readonly TopicHistory[]) {
    this.topics = topics
    this.context = context
    this.plan = plan
  }

  acquire(lease: Lease, topic: string, partition: number): Claim {
    const { context } = this
    const key = `${topic} ${partition}`
    const claim = { lease, key, succeededAtMs: Infinity }
    const earlier = this.latest.get(key) ?? []
    context.trace(`${lease.host}: owns ${key}`)
    this.movedAtMs = context.nowMs()

    if (this.isValid(lease)) {
      for (const owner of this.ownersOf(key))
        context.violation(`${lease.host} and ${owner.host} both own ${key}`)
      for (const other of earlier.splice(0))
        if (other.lease !== lease) other.succeededAtMs = context.nowMs()
    }
    this.latest.set(key, [...earlier, claim])
    this.held.add(claim)
    return claim
  }

  release(claim: Claim): void {
    if (this.held.delete(claim)) this.movedAtMs = this.context.nowMs()
  }

  releaseAll(lease: Lease): void {
    for (const claim of this.held) if (claim.lease === lease) this.release(claim)
  }

  onCommitted({ lease, key, succeededAtMs }: Claim, sentAtMs: number): void {
    if (sentAtMs > succeededAtMs)
      this.context.violation(`${lease.host} committed ${key} after another member had got it`)
  }

  /** A coordinator's fail-over restarts the time-outs, so it never excuses this. */
  onFenced(lease: Lease, errorCode: number): void {
    this.context.count('fenced members')
    if (this.isValid(lease))
      this.context.violation(`${lease.host} got Kafka error ${errorCode}, but missed no deadline`)
  }

  recover(): Promise<void> {
    return untilNone(
      this.context,
      `group ${this.plan.name} settles`,
      () => this.unsettled(),
      SETTLE_MS,
    )
  }

  private unsettled(): string | undefined {
    const { context } = this
    if (context.nowMs() < this.movedAtMs + QUIET_MS) return 'partitions keep moving'
    const keys = this.topics.flatMap(({ plan, partitions }) =>
      partitions.map((partition) => `${plan.name} ${partition}`),
    )
    const key = keys.find((each) => this.ownersOf(each).length !== 1)
    return key && `${key} has ${this.ownersOf(key).length} owners`
  }

  private ownersOf(key: string): Lease[] {
    return [...this.held].flatMap((each) =>
      each.key === key && this.isValid(each.lease) ? each.lease : [],
    )
  }

  private isValid({ settledAtMs }: Lease): boolean {
    return this.context.nowMs() < settledAtMs + LEASE_MS
  }
}
