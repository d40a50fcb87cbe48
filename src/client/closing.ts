// The time-out and the signal of a `close`.

import { EastGuardError } from '../base/errors.ts'
import { deadlineIn, TIMER_MS_MAX, within } from '../base/timing.ts'
import type { Cluster } from './network/cluster.ts'
import { hasFields } from './validation/arguments.ts'
import { signalOption, timeoutOption } from './validation/call-options.ts'
import { unknownName } from './validation/names.ts'

/** The end of a time-out that is kept for committing and leaving: a share of it, up to a limit. */
const RESERVE_SHARE = 0.25
const RESERVE_MS_MAX = 1000

const LIMITS = ['timeoutMs', 'signal']

export interface Closeable {
  close(): Promise<void>
  /** If `close` refuses some callers: the same without that check. */
  closeAfterTransactions?(): Promise<void>
  /** Fires the signals of the handlers that are still in their grace time. */
  endGrace?(): void
  /** Ends the current waits for handlers and callbacks. Returns whether there were any. */
  stopWaiting?(): boolean
  /** Makes `close` end without further work. Returns the number of records whose sends it fails. */
  abandon?(): number
  /** Set by `abandon` if a transaction is open: one brief attempt to abort it. Never rejects. */
  readonly aborting?: Promise<unknown> | undefined
  /** The caller is the function of a transaction, for which `close` would wait. */
  readonly isInTransaction?: boolean
}

type Target = Required<Pick<Closeable, 'close' | 'abandon' | 'isInTransaction'>> &
  Pick<Closeable, 'endGrace' | 'stopWaiting'>

/**
 * The error for an unknown option, which may be meant to hold back a commit or a flush. An instance
 * of a class passes, because as a listener `close` gets events and errors.
 */
export function closeRefusal(
  options: unknown,
  further: readonly string[] = [],
): EastGuardError | undefined {
  if (!hasFields(options)) return undefined
  // `Object.prototype` has no prototype, in any realm.
  const prototype: unknown = Object.getPrototypeOf(options)
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return undefined
  const names = [...LIMITS, ...further]
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  return unknown === undefined ? undefined : unknownName('close', unknown, names)
}

/** Calls `target.close()`, and abandons it once the limits in `options` are reached. */
export function closeWithin(
  cluster: Cluster,
  what: string,
  options: unknown,
  target: Target,
): Promise<void> {
  const refusal = closeRefusal(options)
  if (refusal !== undefined) return Promise.reject(refusal)
  // As an event listener, `close` gets arguments such as a signal's name.
  const isLimited = hasFields(options)
  const closed = isLimited ? closeLimited(cluster, what, options, target) : target.close()
  if (!target.isInTransaction) return closed
  const refused = Promise.reject(
    new EastGuardError('INVALID_ARGUMENT', `${what} cannot be awaited inside a transaction`, {
      hint: 'close it after transaction() has returned',
    }),
  )
  // A caller that does not wait has made no mistake: the close follows the transaction.
  for (const each of [closed, refused]) each.catch(() => {})
  return refused
}

async function closeLimited(
  cluster: Cluster,
  what: string,
  input: unknown,
  target: Target,
): Promise<void> {
  const { clock } = cluster.ports
  const options = cluster.callOptions.read('close', input, LIMITS)
  const timeoutMs = timeoutOption(options) ?? TIMER_MS_MAX
  const deadline = deadlineIn(clock, timeoutMs, signalOption(options))
  const reserveMs = Math.min(RESERVE_MS_MAX, RESERVE_SHARE * timeoutMs)
  let isCutShort = false
  // The first timer ends the wait for handlers, and the second that for the `onRevoked` that follows.
  const timers = [reserveMs, reserveMs / 2].map((leftMs) =>
    clock.after(timeoutMs - leftMs, () => {
      if (target.stopWaiting?.() === true) isCutShort = true
    }),
  )
  timers.push(clock.after(timeoutMs / 2, () => target.endGrace?.()))
  try {
    await within(clock, deadline, what, target.close())
    if (isCutShort)
      throw new EastGuardError('TIMEOUT', `${what} timed out while a handler was running`)
  } catch (cause) {
    if (!(cause instanceof EastGuardError)) throw cause
    const unacknowledged = target.abandon()
    const records = unacknowledged === 1 ? '1 record was' : `${unacknowledged} records were`
    throw new EastGuardError(cause.code, `${cause.message}; ${records} not acknowledged`, {
      cause: cause.cause,
      retriable: false,
      detail: { unacknowledged },
      hint: 'each of their sends has rejected, and says in detail.maybeStored whether it may be stored; unfinished input is delivered again',
    })
  } finally {
    for (const timer of timers) timer.cancel()
  }
}
