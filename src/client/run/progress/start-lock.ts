// Lets a few suspects run while no other handler does, so that a crash can be attributed to them.
// Rounds of suspects alternate with rounds of the other records.

import { unwatchAbort, watchAbort } from '../../../base/aborts.ts'
import { assert } from '../../../base/assert.ts'
import { aborted } from '../../../base/timing.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'

/** The calls that hold the lock together. */
export interface Round {
  /** The most suspects that it admits, or 0 if it is for other records. */
  readonly size: number
  admitted: number
  holders: number
}

export interface SuspectRequest {
  /** The largest round that it may join. */
  readonly sizeMax: number
  /** How long it waits for the calls of other records to end. */
  readonly limitMs: number
}

type Grant = () => void

export class StartLock {
  private readonly clock: Clock
  private readonly countSuspects: () => number
  private round = newRound(0)
  /** Includes the calls that have outlasted their rounds. */
  private holders = 0
  private readonly others = new Set<Grant>()
  private readonly suspects = new Map<Grant, SuspectRequest>()
  private timer: Timer | undefined

  constructor(clock: Clock, countSuspects: () => number) {
    this.clock = clock
    this.countSuspects = countSuspects
  }

  get hasWaiters(): boolean {
    return this.others.size + this.suspects.size > 0
  }

  /** Whether one suspect holds the lock, and nothing else does or can. */
  get isExclusive(): boolean {
    return this.round.size === 1 && this.holders === 1
  }

  /** For a record that is no suspect. Undefined if it has to wait. */
  tryAcquire(): Round | undefined {
    return this.round.size === 0 && this.suspects.size === 0 ? this.admit() : undefined
  }

  /** Rejects with ABORTED, and holds nothing, if the signal fires first. */
  acquire(suspect: SuspectRequest | undefined, signal: AbortSignal): Promise<Round> {
    return new Promise((resolve, reject) => {
      const waiting = suspect === undefined ? this.others : this.suspects
      const grant = (): void => {
        waiting.delete(grant)
        unwatchAbort(signal, watcher)
        resolve(this.admit())
      }
      const watcher = {
        onAbort: (): void => {
          waiting.delete(grant)
          reject(aborted(signal, 'waiting to start a record'))
          this.advance()
        },
      }
      if (signal.aborted) return watcher.onAbort()
      watchAbort(signal, watcher)
      if (suspect === undefined) this.others.add(grant)
      else this.suspects.set(grant, suspect)
      this.advance()
    })
  }

  release(round: Round): void {
    assert(round.holders > 0, 'only a holder releases the lock')
    round.holders--
    this.holders--
    if (round.size > 0 || this.suspects.size > 0) this.advance()
  }

  /** Lets the round end while one of its calls goes on. That call then releases the result. */
  outlast(round: Round): Round {
    this.holders++
    this.release(round)
    return { size: 0, admitted: 1, holders: 1 }
  }

  private admit(): Round {
    this.holders++
    this.round.holders++
    this.round.admitted++
    return this.round
  }

  private advance(): void {
    const hasEnded = this.round.size > 0 && this.round.holders === 0
    if (hasEnded) this.round = newRound(0)
    if (this.round.size > 0) return this.admitSuspects()
    const [first] = this.suspects.values()
    if (hasEnded || first === undefined) for (const grant of this.others) grant()
    if (first === undefined) this.cancelTimer()
    else if (this.round.holders === 0) this.startSuspects()
    else this.timer ??= this.clock.after(first.limitMs, () => this.startSuspects())
  }

  private startSuspects(): void {
    this.cancelTimer()
    let sizeMax = 1
    for (const each of this.suspects.values()) sizeMax = Math.max(sizeMax, each.sizeMax)
    this.round = newRound(Math.max(1, Math.min(sizeMax, Math.ceil(this.countSuspects() / 2))))
    this.admitSuspects()
  }

  private admitSuspects(): void {
    const { round } = this
    for (const [grant, { sizeMax }] of this.suspects) {
      if (round.admitted === round.size) return
      if (sizeMax >= round.size) grant()
    }
  }

  private cancelTimer(): void {
    this.timer?.cancel()
    this.timer = undefined
  }
}

function newRound(size: number): Round {
  return { size, admitted: 0, holders: 0 }
}

const processLocks = new WeakMap<object, StartLock>()

/** The lock that the suspects of all consumers in a process take. */
export function processLock(process: object, clock: Clock): StartLock {
  const lock = processLocks.get(process) ?? new StartLock(clock, () => 1)
  processLocks.set(process, lock)
  return lock
}
