// One simulated run of a group with members of both protocols.

import { type Prng, prng } from '../../../../../../src/base/prng.ts'
import { simWorld, type World } from '../../../../../../src/sim/world.ts'
import { Brokers } from './brokers.ts'
import { History } from './history.ts'
import type { Member } from './member.ts'
import { Topics } from './topics.ts'

export class Run {
  readonly world: World
  readonly rng: Prng
  readonly rebalanceMs: number
  /** Whether a broker knows a topic only briefly after it has asked for it. */
  readonly isPartial: boolean
  readonly topics = new Topics()
  readonly history = new History(this)
  readonly brokers: Brokers
  readonly members: Member[] = []
  readonly counts = new Map<string, number>()
  /** The first. */
  failure: string | undefined
  faultRate = 0
  /** Whether linearizable reads of the metadata can succeed. */
  hasMetadata = true
  /** The longest delay of a request or a write. */
  delayMsMax = 0
  private readonly events: [atMs: number, text: string, detail: unknown][] = []

  constructor(seed: number, isPartial: boolean = false) {
    this.isPartial = isPartial
    this.world = simWorld(seed)
    this.rng = prng(seed)
    this.rebalanceMs = this.oneOf([8000, 20_000])
    this.brokers = new Brokers(this)
  }

  /** The events up to the failure. */
  get lines(): string[] {
    const shorten = (key: string, value: unknown): unknown => {
      if (key === 'topicId') return Number(value)
      return value instanceof Uint8Array || key.startsWith('protocol') ? undefined : value
    }
    return this.events.map(
      ([atMs, text, detail]) =>
        `${Math.round(atMs)} ${text} ${JSON.stringify(detail, shorten) ?? ''}`,
    )
  }

  nowMs(): number {
    return this.world.clock.monotonic()
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve))
  }

  oneOf<const T>(choices: readonly T[]): T {
    return choices[this.rng.below(choices.length)] as T
  }

  isFaulty(weight: number = 1): boolean {
    return this.rng.float() < this.faultRate * weight
  }

  running(): Member[] {
    return this.members.filter(({ state }) => state === 'running')
  }

  trace(text: string, detail?: unknown): void {
    if (this.failure === undefined) this.events.push([this.nowMs(), text, detail])
  }

  count(event: string): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1)
  }

  violation(text: string): void {
    this.trace(`VIOLATION: ${text}`)
    this.failure ??= text
  }

  fail(error: unknown): void {
    this.violation(error instanceof Error ? String(error.stack) : String(error))
  }
}
