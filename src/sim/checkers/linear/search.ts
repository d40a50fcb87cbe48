// Linearization search (Wing & Gong 1993), with the just-in-time linearization and memoisation of
// Lowe, "Testing for linearizability", 2017.
//
// The search visits calls and returns in time order and tracks every possible configuration: a
// state plus the in-flight operations already applied. At a return, each configuration is extended
// until that operation is applied, or dropped. If none remains, the history is not linearizable.
//
// Pruning:
// - A write is applied only when a return forces it.
// - A read is applied as soon as its result matches.
// - Equivalent unanswered operations are applied in call order.
// - A configuration is dropped if an equal one used only a subset of its unanswered operations.

import { assert } from '../../../base/assert.ts'
import { answered, INITIAL_STATE, isReadOnly, type State, stateKey, unanswered } from './model.ts'
import type { Operation, Outcome } from './types.ts'

export interface Candidate {
  readonly operation: Operation
  readonly outcome: Outcome
  readonly callMs: number
  readonly returnMs: number | undefined
  /**
   * When the operation takes effect. `fixed`: between call and return, with this outcome.
   * `optional`: between them, or never. `open`: any time after the call, or never.
   */
  readonly mode: 'fixed' | 'optional' | 'open'
  /** Index of the candidate that must take effect first. */
  readonly after: number | undefined
}

export type Verdict =
  | { readonly kind: 'ordered' }
  /** None of the possible `states` explains the result of candidate `at`. */
  | { readonly kind: 'stuck'; readonly at: number; readonly states: readonly State[] }
  | { readonly kind: 'undecided' }

interface Configuration {
  readonly state: State
  /** In-flight candidates already applied, excluding open ones. Ascending. */
  readonly done: readonly number[]
  /** Open candidates already applied. Ascending. */
  readonly used: readonly number[]
}

export function search(candidates: readonly Candidate[], stepsMax: number): Verdict {
  return new Search(candidates, stepsMax).run()
}

class Search {
  private readonly candidates: readonly Candidate[]
  private readonly keys: readonly string[]
  private readonly inFlight = new Set<number>()
  /** Open operations in call order, grouped by effect. */
  private readonly open = new Map<string, number[]>()
  private configurations = new ConfigurationSet()
  private stepsLeft: number

  constructor(candidates: readonly Candidate[], stepsMax: number) {
    this.candidates = candidates
    this.stepsLeft = stepsMax
    const keys = new Set<string>()
    for (const { operation } of candidates) {
      if (operation.kind === 'create')
        for (const key of Object.keys(operation.policy)) keys.add(key)
    }
    this.keys = [...keys]
    this.configurations.add({ state: INITIAL_STATE, done: [], used: [] }, this.keys)
  }

  run(): Verdict {
    for (const { at, isReturn } of eventsOf(this.candidates)) {
      if (!isReturn) {
        this.call(at)
        continue
      }
      const next = this.return(at)
      if (this.stepsLeft <= 0) return { kind: 'undecided' }
      if (next.size === 0) return { kind: 'stuck', at, states: this.configurations.states() }
      this.configurations = next
    }
    return { kind: 'ordered' }
  }

  private call(at: number): void {
    const { mode, operation, outcome } = this.candidate(at)
    if (mode === 'open') {
      const effect = effectKey(operation)
      const same = this.open.get(effect)
      if (same === undefined) this.open.set(effect, [at])
      else same.push(at)
      return
    }
    this.inFlight.add(at)
    if (mode !== 'fixed' || !isReadOnly(outcome)) return
    const next = new ConfigurationSet()
    for (const configuration of this.configurations)
      next.add(this.applyReads(configuration), this.keys)
    this.configurations = next
  }

  private return(at: number): ConfigurationSet {
    const next = new ConfigurationSet()
    const later: Configuration[] = []
    const optional = this.candidate(at).mode === 'optional'
    for (const configuration of this.configurations) {
      const done = configuration.done.includes(at)
      if (done || optional) next.add(returned(configuration, at), this.keys)
      if (!done) later.push(configuration)
    }
    this.lead(later, at, next)
    this.inFlight.delete(at)
    return next
  }

  /** Adds to `reached` every configuration in which `target` has just taken effect. */
  private lead(from: readonly Configuration[], target: number, reached: ConfigurationSet): void {
    const known = new ConfigurationSet()
    const waiting: Configuration[] = []
    for (const configuration of from)
      if (known.add(configuration, this.keys)) waiting.push(configuration)
    // Breadth first, so dominating configurations are found before those they prune.
    for (let i = 0; i < waiting.length && this.stepsLeft > 0; i++) {
      for (const led of this.steps(waiting[i] as Configuration)) {
        if (led.done.includes(target)) reached.add(returned(led, target), this.keys)
        else if (known.add(led, this.keys)) waiting.push(led)
      }
    }
  }

  /** Yields the configurations reachable by applying one operation. */
  private *steps(configuration: Configuration): Generator<Configuration> {
    for (const at of this.inFlight) {
      if (configuration.done.includes(at) || !this.mayGo(configuration, at)) continue
      const state = this.stateAfter(configuration.state, at)
      if (state === undefined) continue
      yield this.applyReads({ ...configuration, state, done: inserted(configuration.done, at) })
    }
    for (const same of this.open.values()) {
      const at = same.find((one) => !configuration.used.includes(one))
      if (at === undefined) continue
      const state = this.stateAfter(configuration.state, at)
      if (state === undefined) continue
      yield this.applyReads({ ...configuration, state, used: inserted(configuration.used, at) })
    }
  }

  private stateAfter(state: State, at: number): State | undefined {
    this.stepsLeft--
    const { mode, operation, outcome } = this.candidate(at)
    if (mode === 'fixed') return answered(state, operation, outcome)
    const after = unanswered(state, operation)
    return after === state ? undefined : after
  }

  /** Applies every in-flight read whose result matches the state. */
  private applyReads(configuration: Configuration): Configuration {
    let { done } = configuration
    for (let before = -1; before !== done.length; ) {
      before = done.length
      for (const at of this.inFlight) {
        const { mode, operation, outcome } = this.candidate(at)
        if (mode !== 'fixed' || !isReadOnly(outcome) || done.includes(at)) continue
        if (!this.mayGo({ ...configuration, done }, at)) continue
        this.stepsLeft--
        if (answered(configuration.state, operation, outcome) === configuration.state) {
          done = inserted(done, at)
        }
      }
    }
    return { ...configuration, done }
  }

  private mayGo({ done }: Configuration, at: number): boolean {
    const { after } = this.candidate(at)
    if (after === undefined || !this.inFlight.has(after)) return true
    // An optional predecessor does not block.
    return this.candidate(after).mode !== 'fixed' || done.includes(after)
  }

  private candidate(at: number): Candidate {
    const candidate = this.candidates[at]
    assert(candidate !== undefined, `${at} is one of ${this.candidates.length} candidates`)
    return candidate
  }
}

/** A set of configurations that discards dominated ones. */
class ConfigurationSet {
  private readonly known = new Map<string, Configuration[]>()
  size = 0

  /** Returns false if an equal or dominating configuration is present. */
  add(configuration: Configuration, keys: readonly string[]): boolean {
    const key = `${configuration.done.join()};${stateKey(configuration.state, keys)}`
    const equivalent = this.known.get(key) ?? []
    if (equivalent.some(({ used }) => isSubset(used, configuration.used))) return false
    const kept = equivalent.filter(({ used }) => !isSubset(configuration.used, used))
    this.size += 1 + kept.length - equivalent.length
    kept.push(configuration)
    this.known.set(key, kept)
    return true
  }

  *[Symbol.iterator](): Generator<Configuration> {
    for (const equivalent of this.known.values()) yield* equivalent
  }

  states(): readonly State[] {
    return [...this].map(({ state }) => state)
  }
}

interface Event {
  readonly at: number
  readonly timeMs: number
  readonly isReturn: boolean
}

/** At equal times calls come first: the two may have overlapped. */
function eventsOf(candidates: readonly Candidate[]): readonly Event[] {
  const events: Event[] = []
  for (const [at, { callMs, returnMs, mode }] of candidates.entries()) {
    events.push({ at, timeMs: callMs, isReturn: false })
    if (mode === 'open') continue
    assert(returnMs !== undefined && returnMs >= callMs, 'an answer comes after the call')
    events.push({ at, timeMs: returnMs, isReturn: true })
  }
  return events.sort(
    (a, b) => a.timeMs - b.timeMs || Number(a.isReturn) - Number(b.isReturn) || a.at - b.at,
  )
}

function effectKey(operation: Operation): string {
  // `ifNotExists` changes only the response, not the effect.
  if (operation.kind === 'create') return JSON.stringify({ ...operation, ifNotExists: false })
  return JSON.stringify(operation)
}

function returned(configuration: Configuration, at: number): Configuration {
  return { ...configuration, done: configuration.done.filter((one) => one !== at) }
}

function inserted(ascending: readonly number[], one: number): readonly number[] {
  return [...ascending, one].sort((a, b) => a - b)
}

/** Both arrays must be in ascending order. */
function isSubset(some: readonly number[], all: readonly number[]): boolean {
  let i = 0
  for (const one of all) if (one === some[i]) i++
  return i === some.length
}
