// A subscription's regular expression, and the topics that it matches. As in Kafka, the syntax is
// RE2's, whose matching time is linear.

import { RE2JS, RE2JSException } from 're2js'
import { nextTurn } from '../../../base/timing.ts'
import { isInternalTopic } from '../../../model/topic/name.ts'
import type { Clock } from '../../../ports/clock.ts'
import { PATTERN_GRANTS_CHECK_MS } from '../timings.ts'
import { compileCost } from './pattern-cost.ts'
import type { TopicChanges } from './topic-changes.ts'

const LENGTH_MAX = 4000
/** Matching takes up to one step per instruction and character. */
const INSTRUCTIONS_MAX = 4096
/** Compiling takes about 4 µs per unit of `compileCost`. */
const COMPILE_COST_MAX = 10_000
const BASE_WEIGHT = 300
const STEPS_PER_TURN = 100_000

export interface Viewer {
  readonly user: string
  mayDescribe(topic: string): boolean
}

export class TopicPattern {
  usedAtMs = 0
  private readonly expression: RE2JS
  private readonly cost: number
  private readonly changes: TopicChanges
  private readonly clock: Clock
  private readonly matches = new Set<string>()
  private readonly byUser = new Map<string, { names: readonly string[]; checkedAtMs: number }>()
  /** In the log of changes. Undefined until the first scan has ended. */
  private position: number | undefined
  private updating: Promise<void> | undefined

  /** Returns the reason if the pattern is refused. */
  static compile(pattern: string, changes: TopicChanges, clock: Clock): TopicPattern | string {
    const tooComplex = 'it is too complex; shorten it, or use smaller repeat counts'
    if (pattern.length > LENGTH_MAX) return `it has more than ${LENGTH_MAX} characters`
    const cost = compileCost(pattern)
    if (cost > COMPILE_COST_MAX) return tooComplex
    try {
      const expression = RE2JS.compile(pattern)
      return expression.programSize() > INSTRUCTIONS_MAX
        ? tooComplex
        : new TopicPattern(expression, cost, changes, clock)
    } catch (error) {
      if (error instanceof RE2JSException) return error.message
      throw error
    }
  }

  private constructor(expression: RE2JS, cost: number, changes: TopicChanges, clock: Clock) {
    this.expression = expression
    this.cost = cost
    this.changes = changes
    this.clock = clock
  }

  /** Its memory, in units of about 50 bytes. */
  get weight(): number {
    return BASE_WEIGHT + this.cost + this.matches.size * (1 + this.byUser.size)
  }

  /** Tests the topics that have changed. Undefined if there are none. */
  update(): Promise<void> | undefined {
    if (this.position === this.changes.position || !this.changes.hasAllNames) return undefined
    this.updating ??= this.scan().finally(() => {
      this.updating = undefined
    })
    return this.updating
  }

  /** Sorted. The same list is returned until it changes. Undefined while it needs an `update`. */
  topicsFor(viewer: Viewer): readonly string[] | undefined {
    if (this.position !== this.changes.position || !this.changes.hasAllNames) return undefined
    const nowMs = this.clock.monotonic()
    const last = this.byUser.get(viewer.user)
    if (last !== undefined && nowMs < last.checkedAtMs + PATTERN_GRANTS_CHECK_MS) return last.names
    const found = [...this.matches].filter((name) => viewer.mayDescribe(name)).sort()
    const isSame =
      last?.names.length === found.length && found.every((name, i) => name === last.names[i])
    const names = isSame ? last.names : found
    this.byUser.set(viewer.user, { names, checkedAtMs: nowMs })
    return names
  }

  private async scan(): Promise<void> {
    const { changes, matches, expression } = this
    const { position } = changes
    const names = changes.since(this.position) ?? [...matches, ...changes.allNames()]
    let steps = 0
    for (const name of names) {
      const { size } = matches
      if (changes.lookUp(name) === undefined) matches.delete(name)
      else if (!isInternalTopic(name) && expression.matcher(name).matches()) matches.add(name)
      if (matches.size !== size) this.byUser.clear()
      steps += name.length * expression.programSize()
      if (steps < STEPS_PER_TURN) continue
      steps = 0
      await nextTurn(this.clock)
    }
    this.position = position
  }
}
