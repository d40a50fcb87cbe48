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
import { type LogRange } from '../../model/topic/partitions.ts'
import type { Timer } from '../../ports/clock.ts'
import type { ConsumeData } from '../../wire/native/consume-data.ts'
import { OPERATION } from '../../wire/native/operations.ts'
import type { Cluster } from '../network/cluster.ts'
import { mostInformative, retriesTimedOut } from '../network/failures.ts'
import {
  addressName,
  inRequests,
  type Replica,
  routeTo,
  type TopicRoute,
} from '../network/route.ts'
import { StallReporter } from '../network/stall-reporter.ts'
import { unreachableError } from '../network/unreachable-error.ts'
import { logRange } from '../offsets/lookup.ts'
import {
  chooseReplica,
  type FetchState,
  hasOther,
  isBehind,
  isOpen,
  newFetchState,
  preferredBroker,
  type ReadPartition,
  redirectTargetsOf,
} from './fetch-state.ts'
import { FetchStream } from './fetch-stream.ts'
import { randomRotation } from './replica-selection.ts'
import type { ConsumerSettings } from './settings.ts'
import {
  FAILED_REPLICA_AVOID_MS,
  PREFERRED_REPLICA_RETRY_MS,
  STALL_CHECK_MS,
  STEADY_STREAM_MS,
} from './timings.ts'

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

export class Fetcher<P extends ReadPartition> {
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly events: FetcherEvents<P>
  private readonly stallReporter: StallReporter
  private readonly fetchStates = new Map<number, FetchState<P>>()
  private route: TopicRoute | undefined
  private streams = new Set<FetchStream>()
  private moving = new Set<FetchState<P>>()
  private moveQueued = false
  private reopenQueued = false
  private isWatching = false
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
    this.stallReporter = new StallReporter(cluster, settings.topic, 'read')
  }

  /** Starts to read these partitions, which `route` must have. */
  add(route: TopicRoute, states: readonly P[]): void {
    const isFirst = this.route === undefined
    this.setRoute(route)
    const rotation = randomRotation(this.cluster.ports.random)
    for (const state of states)
      this.fetchStates.set(state.partition, newFetchState(state, rotation))
    // Reopening divides the prefetch budget again.
    if (isFirst) this.read(this.fetchStates.values())
    else this.reopen()
  }

  /** Closes all streams and reopens them in a microtask at the current fetch offsets. */
  reopen(): void {
    if (this.reopenQueued || this.closed) return
    this.reopenQueued = true
    for (const fetchState of this.fetchStates.values())
      if (isOpen(fetchState)) this.clearRetryState(fetchState)
    this.closeStreams()
    queueMicrotask(() => {
      this.reopenQueued = false
      if (this.closed) return
      this.closeStreams()
      // Earlier redirects applied to the old offsets.
      for (const fetchState of this.fetchStates.values()) fetchState.redirectTargets = []
      this.lookUp([...this.fetchStates.values()])
    })
  }

  /** Reopens one partition after its fetch offset has changed. */
  restart(state: P): void {
    const fetchState = this.fetchStates.get(state.partition)
    if (fetchState === undefined) return
    fetchState.redirectTargets = []
    this.move(fetchState)
  }

  /** Returns flow-control credit for dequeued bytes. */
  returnCredit(state: P, bytes: number): void {
    const fetchState = this.fetchStates.get(state.partition)
    if (fetchState === undefined) return
    fetchState.queuedBytes -= bytes
    fetchState.stream?.returnCredit(bytes)
  }

  /** An error for the first partition not read to its end; undefined if there is none. */
  unread(): EastGuardError | undefined {
    for (const fetchState of this.fetchStates.values()) {
      if (!isBehind(fetchState)) continue
      const what = `${this.describe(fetchState)} to its end`
      if (fetchState.retryState !== undefined)
        return retriesTimedOut(what, this.userError(fetchState, fetchState.retryState.last))
      const from =
        fetchState.stream === undefined ? '' : `: no data received from ${fetchState.stream.name}`
      return new EastGuardError('TIMEOUT', `${what} timed out${from}`)
    }
    return undefined
  }

  close(): void {
    this.closed = true
    this.returnTimer?.cancel()
    this.stallTimer?.cancel()
    this.closeStreams()
  }

  private closeStreams(): void {
    this.openings++
    this.retryTimer?.cancel()
    this.retryTimer = undefined
    this.moving.clear()
    const { streams } = this
    this.streams = new Set()
    for (const stream of streams) stream.close()
    for (const fetchState of this.fetchStates.values()) fetchState.stream = undefined
  }

  private get nowMs(): number {
    return this.cluster.ports.clock.monotonic()
  }

  private read(readings: Iterable<FetchState<P>>): void {
    const { route } = this
    if (route === undefined || this.closed) return
    const groups = new Map<string, { replica: Replica | undefined; readings: FetchState<P>[] }>()
    for (const fetchState of readings) {
      const { paused, position, end } = fetchState.state
      const isWanted = !paused && position !== end
      if (!isWanted) this.clearRetryState(fetchState)
      if (!isWanted || fetchState.stream !== undefined) continue
      const replica = chooseReplica(route, fetchState, this.cluster.near, this.nowMs)
      const name = replica === undefined ? '' : addressName(replica.address)
      const group = groups.get(name)
      if (group === undefined) groups.set(name, { replica, readings: [fetchState] })
      else group.readings.push(fetchState)
    }
    for (const { replica, readings: group } of groups.values()) {
      for (const batch of inRequests(group)) this.open(route, replica, batch)
    }
    this.scheduleReturn()
  }

  private open(
    route: TopicRoute,
    replica: Replica | undefined,
    group: readonly FetchState<P>[],
  ): void {
    let all = 0
    for (const { state } of this.fetchStates.values()) if (!state.paused) all++
    const share = Math.floor((this.settings.prefetchBytes * group.length) / Math.max(1, all))
    let queuedBytes = 0
    for (const fetchState of group) queuedBytes += fetchState.queuedBytes
    const positions = group.map(({ state }) => ({
      partition: state.partition,
      offset: state.fetchOffset,
    }))
    const byPartition = new Map(group.map((fetchState) => [fetchState.state.partition, fetchState]))
    const stateOf = (partition: number): FetchState<P> | undefined => {
      const fetchState = byPartition.get(partition)
      return fetchState?.stream === stream ? fetchState : undefined
    }
    const connection = this.cluster.connectionFor(OPERATION.CONSUME, replica?.address)
    const stream = new FetchStream(connection, route.view.name, positions, Math.max(1, share), {
      opened: (partition, end) => this.onOpened(stateOf(partition), end),
      pushed: (partition, data) => this.onData(stateOf(partition), data),
      partitionFailed: (partition, error) =>
        this.onPartitionFailed(stateOf(partition), connection.name, error),
      lost: (error) => {
        this.streams.delete(stream)
        for (const { partition } of positions)
          this.onPartitionFailed(stateOf(partition), connection.name, error)
      },
    })
    this.streams.add(stream)
    for (const fetchState of group) {
      fetchState.stream = stream
      fetchState.openedAtMs = Infinity
      fetchState.knownEnd = Infinity
      if (fetchState.retryState !== undefined) fetchState.retryState.backingOff = false
    }
    const { requestTimeoutMs } = this.cluster.settings
    stream.open(route.view.topicId, this.settings, queuedBytes, requestTimeoutMs)
  }

  private onOpened(fetchState: FetchState<P> | undefined, end: number): void {
    if (fetchState === undefined) return
    fetchState.openedAtMs = this.nowMs
    fetchState.knownEnd = end
  }

  private onData(fetchState: FetchState<P> | undefined, data: ConsumeData): void {
    // Ignore a push that would move the fetch offset backwards.
    if (fetchState === undefined || data.nextOffset < fetchState.state.fetchOffset) return
    fetchState.queuedBytes += data.batches.length
    fetchState.knownEnd = data.highWatermark
    this.clearRetryState(fetchState)
    fetchState.hops = 0
    if (fetchState.refusedBy.length > 0) fetchState.refusedBy = []
    this.events.pushed(fetchState.state, data)
  }

  private clearRetryState(fetchState: FetchState<P>): void {
    if (fetchState.retryState === undefined) return
    fetchState.retryState = undefined
    this.stallReporter.onSuccess(fetchState.state.partition)
  }

  private onPartitionFailed(
    fetchState: FetchState<P> | undefined,
    from: string,
    error: EastGuardError,
  ): void {
    if (fetchState === undefined || this.closed) return
    const { nowMs } = this
    fetchState.stream?.leave(fetchState.state.partition, fetchState.queuedBytes)
    if (fetchState.stream?.isClosed === true) this.streams.delete(fetchState.stream)
    fetchState.stream = undefined
    if (nowMs - fetchState.openedAtMs >= STEADY_STREAM_MS) {
      this.clearRetryState(fetchState)
      fetchState.hops = 0
    }
    if (error.code === 'OFFSET_OUT_OF_RANGE') {
      this.checkRange(fetchState, from)
      return
    }
    const nextOffset = Number(error.detail['nextOffset'])
    if (error.code === 'RECORDS_LOST' && nextOffset > fetchState.state.fetchOffset) {
      this.events.lost(fetchState.state, nextOffset, error)
      return
    }
    const sentTo =
      this.route === undefined ? [] : redirectTargetsOf(this.route, fetchState, from, error)
    if (sentTo.length > 0) fetchState.redirectTargets = sentTo
    else fetchState.avoided.add(from, nowMs + FAILED_REPLICA_AVOID_MS)
    fetchState.refusedBy = [...fetchState.refusedBy.filter((name) => name !== from), from]
    if (sentTo.length === 0 || error.code === 'NOT_LEADER') this.refresh()
    this.failOver(fetchState, error)
  }

  /** Retries on another replica immediately if there is one, otherwise after a back-off. */
  private failOver(fetchState: FetchState<P>, error: EastGuardError): void {
    const other = this.route !== undefined && hasOther(this.route, fetchState, this.nowMs)
    // Retry these too: another copy may be intact, and a lagging broker may not know a new topic.
    const retryElsewhere = error.code === 'DAMAGED' ? other : STALE_METADATA_CODES.has(error.code)
    if (!error.retriable && !retryElsewhere) {
      this.events.failed(error)
      return
    }
    fetchState.hops++
    if (other && fetchState.hops <= HOPS_BEFORE_BACKOFF && !STALE_METADATA_CODES.has(error.code))
      this.move(fetchState)
    else this.backOff(fetchState, error)
  }

  /** Batches moves in a microtask so that the partitions share a stream on their next broker. */
  private move(fetchState: FetchState<P>): void {
    this.moving.add(fetchState)
    if (this.moveQueued) return
    this.moveQueued = true
    queueMicrotask(() => {
      this.moveQueued = false
      const { moving } = this
      this.moving = new Set()
      this.read(moving)
    })
  }

  private backOff(fetchState: FetchState<P>, error: EastGuardError): void {
    if (this.closed) return
    const { nowMs } = this
    const { random } = this.cluster.ports
    const { backoffMs, backoffMaxMs } = this.cluster.settings
    const retryState = (fetchState.retryState ??= {
      sinceMs: nowMs,
      backoff: new Backoff(random, backoffMs, backoffMaxMs),
      last: error,
      notBeforeMs: 0,
      backingOff: false,
    })
    retryState.last = mostInformative(retryState.last, error)
    if (nowMs - retryState.sinceMs >= this.settings.unavailableTimeoutMs) {
      const reported = this.userError(fetchState, retryState.last)
      this.events.failed(retriesTimedOut(this.describe(fetchState), reported))
      return
    }
    this.stallReporter.onFailure(fetchState.state.partition, () =>
      this.userError(fetchState, error),
    )
    this.scheduleStallCheck()
    retryState.notBeforeMs = nowMs + retryState.backoff.next()
    retryState.backingOff = true
    fetchState.hops = 0
    fetchState.avoided.clear()
    if (this.route !== undefined) this.cluster.markRouteStale(this.route)
    this.armRetry()
    this.watchRoute()
  }

  /** Ends the back-offs of the partitions that get another segment. */
  private watchRoute(): void {
    const { route } = this
    if (route === undefined || this.isWatching) return
    this.isWatching = true
    void this.cluster.newerRoute(route).then((newer) => {
      this.isWatching = false
      if (newer === undefined || this.closed) return
      if (newer.view.version > (this.route ?? route).view.version) this.setRoute(newer)
      const moved: FetchState<P>[] = []
      let isWaiting = false
      for (const [partition, fetchState] of this.fetchStates) {
        const { retryState } = fetchState
        if (retryState?.backingOff !== true) continue
        if (routeTo(newer, partition).segment === routeTo(route, partition).segment)
          isWaiting = true
        else moved.push(fetchState)
      }
      this.read(moved)
      if (isWaiting) this.watchRoute()
    })
  }

  /** Reports stalls on a timer, because requests to unresponsive brokers are slow to fail. */
  private scheduleStallCheck(): void {
    this.stallTimer ??= this.cluster.ports.clock.after(STALL_CHECK_MS, () => {
      this.stallTimer = undefined
      for (const fetchState of this.fetchStates.values()) {
        if (fetchState.retryState === undefined) continue
        const { last } = fetchState.retryState
        this.scheduleStallCheck()
        if (!isOpen(fetchState))
          this.stallReporter.onFailure(fetchState.state.partition, () =>
            this.userError(fetchState, last),
          )
        // A quiet partition sends no data that would show its recovery.
        else if (this.nowMs - fetchState.openedAtMs >= STEADY_STREAM_MS)
          this.clearRetryState(fetchState)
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

  private describe({ state: { partition } }: FetchState<P>): string {
    return `reading partition ${partition} of '${this.settings.topic}'`
  }

  private armRetry(): void {
    let nextMs = Infinity
    for (const { retryState } of this.fetchStates.values()) {
      if (retryState?.backingOff === true) nextMs = Math.min(nextMs, retryState.notBeforeMs)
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
    for (const fetchState of this.fetchStates.values()) {
      const { retryState } = fetchState
      if (retryState?.backingOff !== true || retryState.notBeforeMs > nowMs) continue
      retryState.backingOff = false
      due.push(fetchState)
    }
    this.armRetry()
    if (due.length > 0) this.lookUp(due)
  }

  /** Obtains a current route and resumes the partitions. */
  private lookUp(readings: readonly FetchState<P>[]): void {
    const opening = this.openings
    const { nowMs } = this
    let leftMs = this.cluster.settings.requestTimeoutMs
    for (const { retryState } of readings) {
      const pastMs = nowMs - (retryState?.sinceMs ?? nowMs)
      leftMs = Math.min(leftMs, this.settings.unavailableTimeoutMs - pastMs)
    }
    this.loadRoute(Math.max(1, leftMs)).then(
      () => {
        if (opening === this.openings) this.read(readings)
      },
      (error: unknown) => {
        if (opening !== this.openings) return
        const reported = asError(error)
        if (reported.retriable)
          for (const fetchState of readings) this.backOff(fetchState, reported)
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
    this.setRoute(route)
  }

  /** Redirects and refusals from before a fail-over lead to dead brokers, and each costs a time-out. */
  private setRoute(route: TopicRoute): void {
    const before = this.route
    this.route = route
    if (before === undefined || before === route) return
    for (const [partition, fetchState] of this.fetchStates) {
      if (routeTo(route, partition).segment === routeTo(before, partition).segment) continue
      fetchState.redirectTargets = []
      fetchState.refusedBy = []
    }
  }

  /** Reloads the route in the background for the next replica selection. */
  private refresh(): void {
    if (this.route !== undefined) this.cluster.markRouteStale(this.route)
    this.loadRoute(this.cluster.settings.requestTimeoutMs).catch((error: unknown) => {
      const reported = asError(error)
      if (!reported.retriable && !this.closed) this.events.failed(reported)
    })
  }

  private checkRange(fetchState: FetchState<P>, from: string): void {
    const { route, openings } = this
    if (route === undefined) return
    const { state } = fetchState
    const { fetchOffset, epoch } = state
    const { clock } = this.cluster.ports
    const deadline = deadlineIn(clock, this.cluster.settings.requestTimeoutMs)
    const isCurrent = (): boolean =>
      !this.closed && openings === this.openings && epoch === state.epoch
    logRange(this.cluster, route, state.partition, deadline, this.settings.isolation).then(
      (range) => {
        if (!isCurrent()) return
        const { earliest, latest } = range
        if (fetchOffset < earliest || fetchOffset > latest) {
          this.events.outOfRange(state, range)
          return
        }
        fetchState.avoided.add(from, this.nowMs + FAILED_REPLICA_AVOID_MS)
        const message = `${from} does not know of offset ${fetchOffset} yet`
        this.failOver(fetchState, new EastGuardError('NOT_REPLICA', message))
      },
      (error: unknown) => {
        if (isCurrent()) this.failOver(fetchState, asError(error))
      },
    )
  }

  private scheduleReturn(): void {
    if (this.returnTimer !== undefined || this.closed) return
    if (![...this.fetchStates.values()].some(({ offPreferred }) => offPreferred)) return
    this.returnTimer = this.cluster.ports.clock.after(PREFERRED_REPLICA_RETRY_MS, () => {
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
        const left = new Set<FetchStream>()
        for (const fetchState of this.fetchStates.values()) {
          const { stream } = fetchState
          if (stream === undefined || !fetchState.offPreferred) continue
          if (stream.name !== preferredBroker(route, fetchState, this.cluster.near, nowMs))
            left.add(stream)
        }
        for (const stream of left) stream.close()
        const moved: FetchState<P>[] = []
        for (const fetchState of this.fetchStates.values()) {
          if (fetchState.stream === undefined || !left.has(fetchState.stream)) continue
          fetchState.stream = undefined
          fetchState.redirectTargets = []
          moved.push(fetchState)
        }
        for (const stream of left) this.streams.delete(stream)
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
