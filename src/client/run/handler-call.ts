// One call of an application's handler: its context, signal and time limit.

import { AsyncResource } from 'node:async_hooks'
import { EastGuardError } from '../../base/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { RunContext } from './api.ts'
import { WatchedSignal } from './watched-signal.ts'

/** Keeps a call's `AsyncLocalStorage.enterWith` from reaching the calls that follow it. */
export function inOwnScope<A extends unknown[], T>(call: (...args: A) => T, ...args: A): T {
  const resource = new AsyncResource('EastGuardHandler')
  return resource.runInAsyncScope(call as (...args: unknown[]) => T, undefined, ...args)
}

/** Unlike a private field, it can be read through a proxy or a prototype. */
const CALL = Symbol('call')

/**
 * `signal` is an own property, so that a spread copies it. All contexts share its getter: one per
 * call, as in an object literal, would give each a shape of its own.
 */
class CallContext implements RunContext {
  private static readonly SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: CallContext) {
      return this[CALL].takeSignal()
    },
  }
  declare readonly signal: AbortSignal
  readonly attempt: number
  readonly crashes: number
  declare readonly [CALL]: HandlerCall

  constructor(call: HandlerCall, attempt: number, crashes: number) {
    this.attempt = attempt
    this.crashes = crashes
    Object.defineProperty(this, CALL, { value: call })
    Object.defineProperty(this, 'signal', CallContext.SIGNAL)
  }
}

export class HandlerCall {
  private readonly partitionSignal: AbortSignal
  private timer: Timer | undefined
  private watched: WatchedSignal | undefined
  private hasEnded = false
  private hasTakenSignal = false

  constructor(partitionSignal: AbortSignal) {
    this.partitionSignal = partitionSignal
  }

  limit(clock: Clock, timeoutMs: number, onOverdue: (error: EastGuardError) => void): void {
    this.timer = clock.after(timeoutMs, () => {
      const error = timedOut(timeoutMs)
      onOverdue(error)
      this.watch().fire(error)
    })
  }

  start<T>(handler: (context: RunContext) => T, attempt: number, crashes: number): T {
    return inOwnScope(handler, new CallContext(this, attempt, crashes))
  }

  takeSignal(): AbortSignal {
    this.hasTakenSignal = true
    return this.hasEnded ? (this.watched?.signal ?? this.partitionSignal) : this.watch().signal
  }

  /** For a handler that has returned. Throws the signal's reason if the handler saw it fire. */
  checkCompleted(): void {
    if (this.hasTakenSignal && this.watched?.wasSeen === true) throw this.watched.signal.reason
  }

  end(): void {
    this.hasEnded = true
    this.timer?.cancel()
    // A later call's time limit must not abort the work that this one has left running.
    this.watched?.release(this.timer === undefined)
  }

  private watch(): WatchedSignal {
    this.watched ??= WatchedSignal.take(this.partitionSignal)
    return this.watched
  }
}

function timedOut(timeoutMs: number): EastGuardError {
  return new EastGuardError('TIMEOUT', `the handler did not finish within ${timeoutMs} ms`, {
    hint: 'if it needs more time, raise handlerTimeoutMs',
  })
}
