// Calls an application's handler until it succeeds or runs out of attempts.

import { jitteredBackoffMs, nextTurn, sleep, TIMER_MS_MAX } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ConsumerRecord } from '../api.ts'
import { HEARTBEAT_YIELD_MS } from '../group/timings.ts'
import type { ClientPorts } from '../ports.ts'
import { type AnyDeserializers, type AnyRecord, deserializeRecord } from '../record-conversion.ts'
import type { RunContext } from './api.ts'
import { HandlerCall } from './handler-call.ts'
import type { RunningTask } from './keyed-queue.ts'
import { isRetryAfter } from './retry-after.ts'
import type { RetrySettings } from './settings.ts'

/** The attempts of a record or batch, where they are committed. Otherwise they are kept in memory. */
export interface AttemptHistory {
  /** The attempts that have failed so far, also under earlier owners. */
  readonly attempts: number
  /** See `RunContext`. */
  readonly crashes: number
  /** Undefined if the next attempt is due. Throws if this task must not make it. */
  untilDue(): Promise<void> | undefined
  /** Undefined if the attempt may start. It then counts as running until `end` or `cancel`. */
  begin(): Promise<void> | undefined
  end(): void
  /** Takes back `begin` without an attempt. */
  cancel(): void
  onSucceeded(): void
  onFailed(attempts: number, delayMs: number, error: unknown): void
  onLastError(error: unknown): void
}

/** The state that all attempts of one record or batch share. */
export interface Attempts {
  readonly ports: ClientPorts
  readonly retryClock: Clock
  readonly retry: RetrySettings
  readonly task: RunningTask
  readonly history?: AttemptHistory | undefined
  readonly timeoutMs?: number | undefined
  /** The calls of a serializer or deserializer do not count towards `rateLimit`. */
  readonly isConversion?: boolean
}

const OVERDUE = 'a handler has passed handlerTimeoutMs; its key stays blocked until it settles'
const LEASE_POLL_MS = 50
const yieldAtMs = new WeakMap<Clock, number>()

/** Rejects with the handler's last error, or with ABORTED if the partition is taken away. */
export async function withRetries<T>(
  attempts: Attempts,
  { topic, partition, offset }: Pick<ConsumerRecord, 'topic' | 'partition' | 'offset'>,
  handler: (context: RunContext) => T,
): Promise<Awaited<T>> {
  const { ports, retryClock, retry, task, history, timeoutMs } = attempts
  const { clock, random, log } = ports
  const { callSignal, deferred } = task.delivery
  let failed = history?.attempts ?? 0
  for (let isFirst = true; ; isFirst = false) {
    for (let wait = nextWait(attempts, isFirst); wait; wait = nextWait(attempts, isFirst))
      await wait
    if (attempts.isConversion !== true) task.gate.onCall()
    const attempt = failed + 1
    const call = new HandlerCall(callSignal)
    if (timeoutMs !== undefined)
      call.limit(clock, timeoutMs, (error) => {
        log.warn(OVERDUE, { topic, partition, offset, attempt, timeoutMs })
        task.overdueCalls.set(call, clock.monotonic())
        history?.onLastError(error)
      })
    let err: unknown
    try {
      const result = await call.start(handler, attempt, history?.crashes ?? 0)
      call.checkCompleted()
      history?.onSucceeded()
      return result
    } catch (error) {
      err = error
    } finally {
      call.end()
      if (timeoutMs !== undefined) task.overdueCalls.delete(call)
      history?.end()
    }
    const asked = isRetryAfter(err) ? err : undefined
    if (asked?.pausesConsumer === true) task.gate.pause(asked.delayMs)
    // The signal may have caused an error, but not a request for a delay, which is still stored.
    if (callSignal.aborted && asked === undefined) throw err
    if (asked?.usesAttempt !== false) {
      if (attempt >= retry.attempts || (asked === undefined && !retry.isRetriable(err))) throw err
      log.warn('a record handler failed; retrying', { topic, partition, offset, attempt, err })
      failed = attempt
    }
    const delayMs = Math.max(
      1,
      asked?.delayMs ?? jitteredBackoffMs(random, failed, retry.backoffMs, retry.backoffMaxMs),
    )
    task.onAttemptFailed()
    if (history === undefined)
      await task.waitForRetry(longSleep(retryClock, delayMs, deferred.signal))
    else history.onFailed(failed, delayMs, err)
  }
}

/** Undefined if an attempt may start now. Otherwise await the result, and ask again. */
export function nextWait(
  { ports: { clock }, task, history }: Attempts,
  isFirst: boolean,
): Promise<unknown> | undefined {
  const { deferred } = task.delivery
  // A lapsed lease is either renewed, or ends the session and fires the signal.
  const wait = deferred.active
    ? // A handler that pauses and throws may rely on its retry to resume.
      (history?.untilDue() ?? (isFirst ? task.whilePaused() : undefined) ?? whileLimited(task))
    : sleep(clock, LEASE_POLL_MS, deferred.signal)
  if (wait !== undefined) {
    history?.cancel()
    return wait
  }
  if (clock.monotonic() < (yieldAtMs.get(clock) ?? 0)) return history?.begin()
  return nextTurn(clock).then(() => yieldAtMs.set(clock, clock.monotonic() + HEARTBEAT_YIELD_MS))
}

function whileLimited(task: RunningTask): Promise<void> | undefined {
  const wait = task.gate.untilOpen(task.delivery.deferred.signal)
  return wait && task.waitForRetry(wait)
}

async function longSleep(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  const endMs = clock.monotonic() + ms
  let leftMs = ms
  for (; leftMs > TIMER_MS_MAX; leftMs = endMs - clock.monotonic())
    await sleep(clock, TIMER_MS_MAX, signal)
  if (leftMs > 0) await sleep(clock, leftMs, signal)
}

/**
 * Repeats an asynchronous serializer or deserializer that has failed, since it may depend on a
 * service. `isRetriable` gets its own error, which is the cause of `error`.
 */
export function retryConversion<T>(
  attempts: Attempts,
  record: ConsumerRecord,
  error: unknown,
  convert: () => T,
): Promise<Awaited<T>> {
  const { retry } = attempts
  const isRetriable = (each: unknown): boolean => retry.isRetriable((each as Error).cause ?? each)
  let calls = 0
  return withRetries(
    { isConversion: true, ...attempts, retry: { ...retry, isRetriable } },
    record,
    () => {
      if (++calls === 1) throw error
      return convert()
    },
  )
}

/** Returns a promise only if a deserializer does. */
export function deserializeWithRetries(
  attempts: Attempts,
  record: ConsumerRecord,
  deserializers: AnyDeserializers,
): AnyRecord | Promise<AnyRecord> {
  const typed = deserializeRecord(record, deserializers)
  if (!(typed instanceof Promise)) return typed
  return typed.catch((error: unknown) =>
    retryConversion(attempts, record, error, () => deserializeRecord(record, deserializers)),
  )
}
