// Calls an application's handler until it succeeds or runs out of attempts.

import { Backoff, nextTurn, sleep } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ConsumerRecord } from '../api.ts'
import type { ClientPorts } from '../ports.ts'
import { type AnyDeserializers, type AnyRecord, deserializeRecord } from '../record-conversion.ts'
import type { HandlerContext } from './api.ts'
import type { RunningTask } from './keyed-queue.ts'
import type { RetrySettings } from './settings.ts'

const LEASE_POLL_MS = 50
/** Synchronous handlers in a row would keep heartbeats from running, so they yield this often. */
const YIELD_MS = 20
const yieldAtMs = new WeakMap<Clock, number>()

/** Rejects with the handler's last error, or with ABORTED if the partition is taken away. */
export async function withRetries<T>(
  { clock, random, log }: ClientPorts,
  retry: RetrySettings,
  task: RunningTask,
  { topic, partition, offset }: Pick<ConsumerRecord, 'topic' | 'partition' | 'offset'>,
  handler: (context: HandlerContext) => T,
): Promise<Awaited<T>> {
  const { deferred } = task.delivery
  const { signal } = deferred
  let backoff: Backoff | undefined
  for (let attempt = 1; ; attempt++) {
    if (clock.monotonic() >= (yieldAtMs.get(clock) ?? 0)) {
      await nextTurn(clock)
      yieldAtMs.set(clock, clock.monotonic() + YIELD_MS)
    }
    for (;;) {
      // A lapsed lease is either renewed, or ends the session and fires the signal.
      while (!deferred.active) await sleep(clock, LEASE_POLL_MS, signal)
      // A handler that pauses and throws may rely on its retry to resume.
      const paused = attempt === 1 ? task.whilePaused() : undefined
      if (paused === undefined) break
      await paused
    }
    try {
      return await handler({ attempt, signal })
    } catch (err) {
      if (signal.aborted || attempt >= retry.attempts || !retry.isRetriable(err)) throw err
      log.warn('a record handler failed; retrying', { topic, partition, offset, attempt, err })
    }
    backoff ??= new Backoff(random, retry.backoffMs, retry.backoffMaxMs)
    await sleep(clock, backoff.next(), signal)
  }
}

/**
 * Repeats an asynchronous serializer or deserializer that has failed, since it may depend on a
 * service. `isRetriable` gets its own error, which is the cause of `error`.
 */
export function retryConversion<T>(
  ports: ClientPorts,
  retry: RetrySettings,
  task: RunningTask,
  record: ConsumerRecord,
  error: unknown,
  convert: () => T,
): Promise<Awaited<T>> {
  const isRetriable = (each: unknown): boolean => retry.isRetriable((each as Error).cause ?? each)
  return withRetries(ports, { ...retry, isRetriable }, task, record, ({ attempt }) => {
    if (attempt === 1) throw error
    return convert()
  })
}

/** Returns a promise only if a deserializer does. */
export function deserializeWithRetries(
  ports: ClientPorts,
  retry: RetrySettings,
  task: RunningTask,
  record: ConsumerRecord,
  deserializers: AnyDeserializers,
): AnyRecord | Promise<AnyRecord> {
  const typed = deserializeRecord(record, deserializers)
  if (!(typed instanceof Promise)) return typed
  return typed.catch((error: unknown) =>
    retryConversion(ports, retry, task, record, error, () =>
      deserializeRecord(record, deserializers),
    ),
  )
}
