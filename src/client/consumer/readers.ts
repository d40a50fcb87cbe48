// The consumer's fetcher: assigns partitions to replicas and handles fail-over. If a broker fails,
// lags or redirects, the partition resumes at the same offset on another replica. Partitions that
// start on one broker together share a stream, up to the request limit.
//
//   chosen ──opened──> reading ──failed──> another replica is left: switch immediately
//     ^                                └─> none left, or too many hops: back off, reload the route
//     └──────────────────────────────────────────────────────────────────┘
//
// OFFSET_OUT_OF_RANGE is confirmed with the leader, so that a lagging replica cannot cause an
// offset reset.

import { EastGuardError } from '../../base/errors.ts'
import { Backoff, deadlineIn } from '../../base/timing.ts'
import type { Timer } from '../../ports/clock.ts'
import type { ConsumeData } from '../../wire/native/consume-data.ts'
import type { Cluster } from '../network/cluster.ts'
import { mostInformative, retriesTimedOut } from '../network/failures.ts'
import { unreachableError } from '../network/out-of-reach.ts'
import { addressName, inRequests, type Replica, type TopicRoute } from '../network/route.ts'
import { StallReporter } from '../network/stall-reporter.ts'
import { type LogRange, logRange } from '../offsets/lookup.ts'
import {
  chooseReplica,
  type FetchState,
  hasOther,
  isBehind,
  newFetchState,
  preferredBroker,
  type ReadPartition,
  redirectTargetsOf,
} from './fetch-state.ts'
import { randomRotation } from './replica-selection.ts'
import { Session } from './session.ts'
import type { ConsumerSettings } from './settings.ts'

interface FetcherEvents<P> {
  pushed(state: P, data: ConsumeData): void
  /** The leader confirmed that the fetch offset is outside `range`. */
  outOfRange(state: P, range: LogRange): void
  /** The records from its fetch offset up to `nextOffset` were lost. */
  lost(state: P, nextOffset: number, error: EastGuardError): void
  /** A non-retriable error occurred, or retries timed out. */
  failed(error: EastGuardError): void
}

/** Broker switches allowed before backing off, which slows down redirect loops. */
const HOPS_BEFORE_BACKOFF = 4
/** How long a failed broker is skipped while other replicas are available. */
const AVOID_MS = 10_000
/** A stream that stayed open this long resets the partition's retry state. */
const STEADY_MS = 5000
/** Interval between checks for stalled partitions to log. */
const STALL_CHECK_MS = 1000
/** Interval between attempts to return partitions to their preferred replica. */
const PREFERRED_RETRY_MS = 30_000

export class Fetcher<P extends ReadPartition> {
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly events: FetcherEvents<P>
  private readonly stallReporter: StallReporter
  private readonly readings = new Map<number, FetchState<P>>()
  private route: TopicRoute | undefined
  private sessions = new Set<Session>()
  private moving = new Set<FetchState<P>>()
  private moveQueued = false
  private reopenQueued = false
  private retryTimer: Timer | undefined
  private returnTimer: Timer | undefined
  private stallTimer: Timer | undefined
  /** Incremented when all streams are closed, to invalidate pending lookups. */
  private openings = 0
  private closed = false

  constructor(cluster: Cluster, settings: ConsumerSettings, events: FetcherEvents<P>) {
    this.cluster = cluster
    this.settings = settings
    this.events = events
    const { clock, log } = cluster.ports
    this.stallReporter = new StallReporter(clock, log, settings.topic, 'read')
  }

  start(route: TopicRoute, states: Iterable<P>): void {
    this.route = route
    const turn = randomRotation(this.cluster.ports.random)
    for (const state of states) this.readings.set(state.partition, newFetchState(state, turn))
    this.read(this.readings.values())
  }

  /** Closes all streams and reopens them in a microtask at the current fetch offsets. */
  reopen(): void {
    if (this.reopenQueued || this.closed) return
    this.reopenQueued = true
    this.closeSessions()
    queueMicrotask(() => {
      this.reopenQueued = false
      if (this.closed) return
      this.closeSessions()
      // Earlier redirects applied to the old offsets.
      for (const reading of this.readings.values()) reading.redirectTargets = []
      this.lookUp([...this.readings.values()])
    })
  }

  /** Reopens one partition after its fetch offset has changed. */
  restart(state: P): void {
    const reading = this.readings.get(state.partition)
    if (reading === undefined) return
    reading.redirectTargets = []
    this.move(reading)
  }

  /** Returns flow-control credit for dequeued bytes. */
  returnCredit(state: P, bytes: number): void {
    const reading = this.readings.get(state.partition)
    if (reading === undefined) return
    reading.queuedBytes -= bytes
    reading.session?.returnCredit(bytes)
  }

  /** An error for the first partition not read to its end; undefined if there is none. */
  unread(): EastGuardError | undefined {
    for (const reading of this.readings.values()) {
      if (!isBehind(reading)) continue
      const what = `${this.readingOf(reading)} to its end`
      if (reading.retryState !== undefined)
        return retriesTimedOut(what, this.userError(reading, reading.retryState.last))
      const from =
        reading.session === undefined ? '' : `: no data received from ${reading.session.name}`
      return new EastGuardError('TIMEOUT', `${what} timed out${from}`)
    }
    return undefined
  }

  close(): void {
    this.closed = true
    this.returnTimer?.cancel()
    this.stallTimer?.cancel()
    this.closeSessions()
  }

  private closeSessions(): void {
    this.openings++
    this.retryTimer?.cancel()
    this.retryTimer = undefined
    this.moving.clear()
    const { sessions } = this
    this.sessions = new Set()
    for (const session of sessions) session.close()
    for (const reading of this.readings.values()) reading.session = undefined
  }

  private get nowMs(): number {
    return this.cluster.ports.clock.monotonic()
  }

  private read(readings: Iterable<FetchState<P>>): void {
    const { route } = this
    if (route === undefined || this.closed) return
    const groups = new Map<string, { replica: Replica | undefined; readings: FetchState<P>[] }>()
    for (const reading of readings) {
      const { paused, position, end } = reading.state
      if (paused || position === end || reading.session !== undefined) continue
      const replica = chooseReplica(route, reading, this.cluster.near, this.nowMs)
      const name = replica === undefined ? '' : addressName(replica.address)
      const group = groups.get(name)
      if (group === undefined) groups.set(name, { replica, readings: [reading] })
      else group.readings.push(reading)
    }
    for (const { replica, readings: group } of groups.values()) {
      for (const some of inRequests(group)) this.open(route, replica, some)
    }
    this.scheduleReturn()
  }

  private open(
    route: TopicRoute,
    replica: Replica | undefined,
    group: readonly FetchState<P>[],
  ): void {
    let all = 0
    for (const { state } of this.readings.values()) if (!state.paused) all++
    const share = Math.floor((this.settings.prefetchBytes * group.length) / Math.max(1, all))
    let queuedBytes = 0
    for (const reading of group) queuedBytes += reading.queuedBytes
    const places = group.map(({ state }) => ({
      partition: state.partition,
      offset: state.fetchOffset,
    }))
    const byPartition = new Map(group.map((reading) => [reading.state.partition, reading]))
    const mine = (partition: number): FetchState<P> | undefined => {
      const reading = byPartition.get(partition)
      return reading?.session === session ? reading : undefined
    }
    const connection = this.cluster.at(replica?.address)
    const session = new Session(connection, route.view.name, places, Math.max(1, share), {
      opened: (partition, end) => this.onOpened(mine(partition), end),
      pushed: (partition, data) => this.onData(mine(partition), data),
      partitionFailed: (partition, error) =>
        this.onPartitionFailed(mine(partition), connection.name, error),
      lost: (error) => {
        this.sessions.delete(session)
        for (const { partition } of places)
          this.onPartitionFailed(mine(partition), connection.name, error)
      },
    })
    this.sessions.add(session)
    for (const reading of group) {
      reading.session = session
      reading.openedAtMs = Infinity
      reading.knownEnd = Infinity
      if (reading.retryState !== undefined) reading.retryState.backingOff = false
    }
    const { requestTimeoutMs } = this.cluster.settings
    session.open(route.view.topicId, this.settings.keySpan, queuedBytes, requestTimeoutMs)
  }

  private onOpened(reading: FetchState<P> | undefined, end: number): void {
    if (reading === undefined) return
    reading.openedAtMs = this.nowMs
    reading.knownEnd = end
  }

  private onData(reading: FetchState<P> | undefined, data: ConsumeData): void {
    // Ignore a push that would move the fetch offset backwards.
    if (reading === undefined || data.nextOffset < reading.state.fetchOffset) return
    reading.queuedBytes += data.batches.length
    reading.knownEnd = data.highWatermark
    this.clearRetryState(reading)
    reading.hops = 0
    this.events.pushed(reading.state, data)
  }

  private clearRetryState(reading: FetchState<P>): void {
    if (reading.retryState === undefined) return
    reading.retryState = undefined
    this.stallReporter.onSuccess(reading.state.partition)
  }

  private onPartitionFailed(
    reading: FetchState<P> | undefined,
    from: string,
    error: EastGuardError,
  ): void {
    if (reading === undefined || this.closed) return
    const { nowMs } = this
    reading.session?.leave(reading.state.partition, reading.queuedBytes)
    reading.session = undefined
    if (nowMs - reading.openedAtMs >= STEADY_MS) {
      this.clearRetryState(reading)
      reading.hops = 0
    }
    if (error.code === 'OFFSET_OUT_OF_RANGE') {
      this.checkRange(reading, from)
      return
    }
    const nextOffset = Number(error.detail['nextOffset'])
    if (error.code === 'RECORDS_LOST' && nextOffset > reading.state.fetchOffset) {
      this.events.lost(reading.state, nextOffset, error)
      return
    }
    const sentTo =
      this.route === undefined ? [] : redirectTargetsOf(this.route, reading, from, error)
    if (sentTo.length > 0) reading.redirectTargets = sentTo
    else reading.avoided.add(from, nowMs + AVOID_MS)
    if (sentTo.length === 0 || error.code === 'NOT_LEADER') this.refresh()
    this.failOver(reading, error)
  }

  /** Retries on another replica immediately if there is one, otherwise after a back-off. */
  private failOver(reading: FetchState<P>, error: EastGuardError): void {
    const other = this.route !== undefined && hasOther(this.route, reading, this.nowMs)
    // Retry these too: another copy may be intact, and a lagging broker may not know a new topic.
    const elsewhere = error.code === 'DAMAGED' ? other : STALE_METADATA_CODES.has(error.code)
    if (!error.retriable && !elsewhere) {
      this.events.failed(error)
      return
    }
    reading.hops++
    if (other && reading.hops <= HOPS_BEFORE_BACKOFF && !STALE_METADATA_CODES.has(error.code))
      this.move(reading)
    else this.backOff(reading, error)
  }

  /** Batches moves in a microtask so that the partitions share a stream on their next broker. */
  private move(reading: FetchState<P>): void {
    this.moving.add(reading)
    if (this.moveQueued) return
    this.moveQueued = true
    queueMicrotask(() => {
      this.moveQueued = false
      const { moving } = this
      this.moving = new Set()
      this.read(moving)
    })
  }

  private backOff(reading: FetchState<P>, error: EastGuardError): void {
    if (this.closed) return
    const { nowMs } = this
    const { random } = this.cluster.ports
    const { backoffMs, backoffMaxMs } = this.cluster.settings
    const trouble = (reading.retryState ??= {
      sinceMs: nowMs,
      backoff: new Backoff(random, backoffMs, backoffMaxMs),
      last: error,
      notBeforeMs: 0,
      backingOff: false,
    })
    trouble.last = mostInformative(trouble.last, error)
    if (nowMs - trouble.sinceMs >= this.settings.unavailableTimeoutMs) {
      const reported = this.userError(reading, trouble.last)
      this.events.failed(retriesTimedOut(this.readingOf(reading), reported))
      return
    }
    this.stallReporter.onFailure(reading.state.partition, this.userError(reading, error))
    this.scheduleStallCheck()
    trouble.notBeforeMs = nowMs + trouble.backoff.next()
    trouble.backingOff = true
    reading.hops = 0
    reading.avoided.clear()
    if (this.route !== undefined) this.cluster.markRouteStale(this.route)
    this.armRetry()
  }

  /** Reports stalls on a timer, because requests to unresponsive brokers are slow to fail. */
  private scheduleStallCheck(): void {
    this.stallTimer ??= this.cluster.ports.clock.after(STALL_CHECK_MS, () => {
      this.stallTimer = undefined
      for (const reading of this.readings.values()) {
        if (reading.retryState === undefined) continue
        const { last } = reading.retryState
        this.stallReporter.onFailure(reading.state.partition, this.userError(reading, last))
        this.scheduleStallCheck()
        return
      }
    })
  }

  /** Rewords a routing error to name the partition's brokers. */
  private userError(
    { state: { partition } }: FetchState<P>,
    error: EastGuardError,
  ): EastGuardError {
    return this.route === undefined ? error : unreachableError(this.route, partition, error)
  }

  private readingOf({ state: { partition } }: FetchState<P>): string {
    return `reading partition ${partition} of '${this.settings.topic}'`
  }

  private armRetry(): void {
    let nextMs = Infinity
    for (const { retryState: trouble } of this.readings.values()) {
      if (trouble?.backingOff === true) nextMs = Math.min(nextMs, trouble.notBeforeMs)
    }
    this.retryTimer?.cancel()
    this.retryTimer = undefined
    if (nextMs === Infinity) return
    const inMs = Math.max(0, nextMs - this.nowMs)
    this.retryTimer = this.cluster.ports.clock.after(inMs, () => this.retry())
  }

  private retry(): void {
    this.retryTimer = undefined
    const { nowMs } = this
    const due: FetchState<P>[] = []
    for (const reading of this.readings.values()) {
      const { retryState: trouble } = reading
      if (trouble?.backingOff !== true || trouble.notBeforeMs > nowMs) continue
      trouble.backingOff = false
      due.push(reading)
    }
    this.armRetry()
    if (due.length > 0) this.lookUp(due)
  }

  /** Obtains a current route and resumes the partitions. */
  private lookUp(readings: readonly FetchState<P>[]): void {
    const opening = this.openings
    const { nowMs } = this
    let leftMs = this.cluster.settings.requestTimeoutMs
    for (const { retryState: trouble } of readings) {
      const pastMs = nowMs - (trouble?.sinceMs ?? nowMs)
      leftMs = Math.min(leftMs, this.settings.unavailableTimeoutMs - pastMs)
    }
    this.loadRoute(Math.max(1, leftMs)).then(
      () => {
        if (opening === this.openings) this.read(readings)
      },
      (error: unknown) => {
        if (opening !== this.openings) return
        const reported = asError(error)
        if (reported.retriable) for (const reading of readings) this.backOff(reading, reported)
        else this.events.failed(reported)
      },
    )
  }

  private async loadRoute(ms: number): Promise<void> {
    const { topic } = this.settings
    const route = await this.cluster.route(topic, deadlineIn(this.cluster.ports.clock, ms))
    if (this.route !== undefined && route.view.topicId !== this.route.view.topicId) {
      const message = `the topic '${topic}' was deleted and recreated`
      throw new EastGuardError('UNKNOWN_TOPIC', message)
    }
    this.route = route
  }

  /** Reloads the route in the background for the next replica selection. */
  private refresh(): void {
    if (this.route !== undefined) this.cluster.markRouteStale(this.route)
    this.loadRoute(this.cluster.settings.requestTimeoutMs).catch((error: unknown) => {
      const reported = asError(error)
      if (!reported.retriable && !this.closed) this.events.failed(reported)
    })
  }

  private checkRange(reading: FetchState<P>, from: string): void {
    const { route, openings } = this
    if (route === undefined) return
    const { state } = reading
    const { fetchOffset, epoch } = state
    const { clock } = this.cluster.ports
    const deadline = deadlineIn(clock, this.cluster.settings.requestTimeoutMs)
    const stands = (): boolean =>
      !this.closed && openings === this.openings && epoch === state.epoch
    logRange(this.cluster, route, state.partition, deadline).then(
      (range) => {
        if (!stands()) return
        const { earliest, latest } = range
        if (fetchOffset < earliest || fetchOffset > latest) {
          this.events.outOfRange(state, range)
          return
        }
        reading.avoided.add(from, this.nowMs + AVOID_MS)
        const message = `${from} does not know of offset ${fetchOffset} yet`
        this.failOver(reading, new EastGuardError('NOT_REPLICA', message))
      },
      (error: unknown) => {
        if (stands()) this.failOver(reading, asError(error))
      },
    )
  }

  private scheduleReturn(): void {
    if (this.returnTimer !== undefined || this.closed) return
    if (![...this.readings.values()].some(({ away }) => away)) return
    this.returnTimer = this.cluster.ports.clock.after(PREFERRED_RETRY_MS, () => {
      this.returnTimer = undefined
      this.returnToPreferred()
    })
  }

  /** Returns partitions to their preferred replica, reopening all partitions on their streams. */
  private returnToPreferred(): void {
    const opening = this.openings
    if (this.route !== undefined) this.cluster.markRouteStale(this.route)
    this.loadRoute(this.cluster.settings.requestTimeoutMs).then(
      () => {
        const { route, nowMs } = this
        if (opening !== this.openings || route === undefined) return
        const left = new Set<Session>()
        for (const reading of this.readings.values()) {
          const { session } = reading
          if (session === undefined || !reading.away) continue
          if (session.name !== preferredBroker(route, reading, this.cluster.near, nowMs))
            left.add(session)
        }
        for (const session of left) session.close()
        const moved: FetchState<P>[] = []
        for (const reading of this.readings.values()) {
          if (reading.session === undefined || !left.has(reading.session)) continue
          reading.session = undefined
          reading.redirectTargets = []
          moved.push(reading)
        }
        for (const session of left) this.sessions.delete(session)
        this.read(moved)
      },
      // The current replica still works, so try again later.
      () => this.scheduleReturn(),
    )
  }
}

/** Errors that mean either a deleted topic or a broker with stale metadata. */
const STALE_METADATA_CODES: ReadonlySet<string> = new Set(['UNKNOWN_TOPIC', 'UNKNOWN_PARTITION'])

export function asError(error: unknown): EastGuardError {
  if (error instanceof EastGuardError) return error
  return new EastGuardError('INTERNAL', `the consumer failed: ${String(error)}`, { cause: error })
}
