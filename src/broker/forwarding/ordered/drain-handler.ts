// Serves a new leader's drain call. A client that has just written to the caller sends no more
// batches for those partitions here, but its earlier ones may be anywhere between its socket and
// this broker's queues. So the connections are first read to their end, and then the queues emptied.
// The call fails if batches are left behind.

import { EastGuardError } from '../../../base/errors.ts'
import { nextTurn, sleep } from '../../../base/timing.ts'
import { MIB } from '../../../model/topic/policy.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import type { CallInfo } from '../../rpc/method.ts'
import { DRAIN, DRAIN_AGAIN, type DrainedPartition, type DrainRequest } from '../record-methods.ts'
import { DRAIN_CHECK_MS, DRAIN_CYCLE_MS, RECENT_WRITER_MS } from '../timings.ts'
import type { OrderedDeps, ProducerConnection } from './types.ts'

/** A connection that keeps sending has been read to its end often enough after this many polls. */
const CAUGHT_UP_POLLS = 8
/** More than the socket buffers of both ends hold. It ends the wait for one that is always behind. */
const BUFFERED_BYTES_MAX = 16 * MIB

interface LedPartition extends DrainedPartition {
  readonly runtime: TopicRuntime
}

export function serveDrains(
  { calls, clock, runtimes }: OrderedDeps,
  connectionsOf: (client: number) => readonly ProducerConnection[],
): void {
  const drain = async (
    { client, movedAtMs, partitions }: DrainRequest,
    { timeoutMs }: CallInfo,
  ): Promise<{ hasRecentWrite: boolean }> => {
    const connections = connectionsOf(client)
    const led = partitions.flatMap((asked): LedPartition[] => {
      const runtime = runtimes.get(asked.topicId)
      if (runtime === undefined) return []
      const mayHaveBatches =
        runtime.terms.of(asked.partition) !== undefined ||
        connections.some(({ topics }) => topics.get(runtime)?.hasWrittenWithoutTerm)
      return mayHaveBatches ? [{ ...asked, runtime }] : []
    })
    if (led.length === 0) return { hasRecentWrite: false }
    const startMs = clock.monotonic()
    const untilMs = startMs + timeoutMs
    await afterSocketReads(clock)
    const writers = mayStillWrite(connectionsOf(client), led, clock.monotonic())
    await waitForAll(
      clock,
      untilMs,
      writers.map((writer) => isRead(clock, writer, movedAtMs)),
    )
    await waitForAll(clock, untilMs, queueChecks(connectionsOf(client), led))
    const dropped = writers.filter(({ input }) => input.hasDropped())
    // Once the client has closed its end, it knows what it must resend.
    await waitForAll(
      clock,
      untilMs,
      dropped.map((writer) => () => writer.isClosed),
    )
    const redirected = connectionsOf(client).filter(({ isRedirected }) => isRedirected)
    // Responses leave in order, so a refusal may wait for the answer to a forwarded batch.
    await waitForAll(
      clock,
      untilMs,
      redirected.map((each) => () => each.queuedCount === 0),
    )
    if (reportRedirects(redirected, led, startMs, clock.monotonic()) || dropped.length > 0)
      throw new EastGuardError('CONNECTION_LOST', 'the client must resend earlier batches')
    return { hasRecentWrite: writers.some((writer) => hasWrittenTo(writer, led, startMs)) }
  }
  calls.register(DRAIN, drain)
  calls.register(DRAIN_AGAIN, async ({ drain: request, host, drainedAgoMs }, call) => {
    const { client, movedAtMs, partitions } = request
    const startMs = clock.monotonic()
    const drained = partitions.flatMap((asked, i) => {
      const runtime = runtimes.get(asked.topicId)
      return runtime ? [{ ...asked, runtime, drainedMs: startMs - (drainedAgoMs[i] ?? 0) }] : []
    })
    await afterSocketReads(clock)
    const pool = poolAt(connectionsOf(client), host)
    const unread = mayStillWrite(pool, drained, startMs).filter(({ input }) => input.hasUnread())
    const reads = unread.map((writer) => isRead(clock, writer, movedAtMs))
    await waitForAll(clock, startMs + call.timeoutMs, reads)
    const isUnchanged =
      queueChecks(pool, drained).every((isDone) => isDone()) &&
      drained.every((each) => pool.every((writer) => writtenMs(writer, each) < each.drainedMs))
    return isUnchanged ? { hasRecentWrite: false } : await drain(request, call)
  })
}

/** Brokers may see a client at different addresses, so an unknown host stands for all. */
function poolAt(all: readonly ProducerConnection[], host: string): readonly ProducerConnection[] {
  const pool = all.filter(({ input }) => input.poolHost() === host)
  return pool.some(({ hasProduced }) => hasProduced) ? pool : all
}

function writtenMs({ topics }: ProducerConnection, { runtime, partition }: LedPartition): number {
  return topics.get(runtime)?.writtenMs.get(partition) ?? -Infinity
}

function hasWrittenTo(
  writer: ProducerConnection,
  partitions: readonly LedPartition[],
  nowMs: number,
): boolean {
  return (
    !writer.isClosed &&
    partitions.some((each) => nowMs - writtenMs(writer, each) < RECENT_WRITER_MS)
  )
}

/** Whether a batch was refused that no drain had reported by `startMs`. The caller may hold later ones. */
function reportRedirects(
  connections: readonly ProducerConnection[],
  partitions: readonly LedPartition[],
  startMs: number,
  nowMs: number,
): boolean {
  let isNew = false
  for (const { topics } of connections) {
    for (const { runtime, partition } of partitions) {
      const reports = topics.get(runtime)?.redirectReportedMs
      const reportedMs = reports?.get(partition) ?? -Infinity
      if (reportedMs <= startMs) continue
      isNew = true
      reports?.set(partition, Math.min(reportedMs, nowMs))
    }
  }
  return isNew
}

/** Returns true once its condition holds, and is not called again. */
type Check = () => boolean

async function waitForAll(clock: Clock, untilMs: number, checks: readonly Check[]): Promise<void> {
  let pending = checks.filter((isDone) => !isDone())
  while (pending.length > 0) {
    if (clock.monotonic() >= untilMs)
      throw new EastGuardError('TIMEOUT', "the client's batches have not all been passed on")
    await sleep(clock, DRAIN_CHECK_MS)
    await afterSocketReads(clock)
    pending = pending.filter((isDone) => !isDone())
  }
}

/** Every socket that is not paused is read between two turns. */
export async function afterSocketReads(clock: Clock): Promise<void> {
  await nextTurn(clock)
  await nextTurn(clock)
}

function mayStillWrite(
  connections: readonly ProducerConnection[],
  partitions: readonly LedPartition[],
  nowMs: number,
): ProducerConnection[] {
  const runtimes = new Set(partitions.map(({ runtime }) => runtime))
  return connections.filter(({ input, topics, hasProduced }) => {
    if (!hasProduced) return input.hasUnread()
    let lastWriteMs = Number.NEGATIVE_INFINITY
    for (const runtime of runtimes)
      lastWriteMs = Math.max(lastWriteMs, topics.get(runtime)?.lastWriteMs ?? lastWriteMs)
    return (
      Number.isFinite(lastWriteMs) && (input.hasUnread() || nowMs - lastWriteMs < RECENT_WRITER_MS)
    )
  })
}

function isRead(clock: Clock, { input, awaited }: ProducerConnection, movedAtMs: number): Check {
  const startBytes = input.receivedBytes()
  let caughtUpAtBytes: number | undefined
  let caughtUpPolls = 0
  // Two brokers may each wait for a connection that the other's drain holds up. The drain for the
  // earlier move gives way: a client that knew of the later one had already stopped writing here.
  const givesWay = (): boolean =>
    Array.from(awaited).some(
      (drain) =>
        drain.movedAtMs >= movedAtMs && clock.monotonic() - drain.startedMs >= DRAIN_CYCLE_MS,
    )
  return () => {
    const bytes = input.receivedBytes()
    if (input.hasUnread()) return bytes - startBytes >= BUFFERED_BYTES_MAX || givesWay()
    const isIdle = bytes === caughtUpAtBytes
    caughtUpAtBytes = bytes
    return isIdle || ++caughtUpPolls > CAUGHT_UP_POLLS
  }
}

/** Batches of a later term are skipped. They were sent after the caller's, and may wait for them. */
function queueChecks(
  connections: readonly ProducerConnection[],
  partitions: readonly LedPartition[],
): Check[] {
  const checks: Check[] = []
  for (const { topics, queuedCount } of connections) {
    if (queuedCount === 0) continue
    for (const { runtime, partition, epoch } of partitions) {
      const writes = topics.get(runtime)
      for (const queue of [writes?.queues.get(partition), writes?.pooled?.queues.get(partition)]) {
        if (queue === undefined) continue
        const { nextNumber } = queue
        checks.push(() => !queue.hasEarlier(nextNumber, epoch))
      }
    }
  }
  return checks
}
