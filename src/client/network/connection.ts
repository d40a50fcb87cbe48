// A multiplexed connection to one broker. It connects and reconnects on demand, and matches
// responses to requests by id (calls.ts).
//
//    idle ──call──> opening ──hello──> ready ──lost──> idle
//      ^  (back-off)   │ failed
//      └───────────────┘
//
// Retrying is up to the caller. Each failure reports `maybeArrived`, which is false if no byte of
// the request was written. Requests written in one event loop turn share one system call.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import { equalBytes, putU32 } from '../../base/bytes.ts'
import { Deque } from '../../base/collections/deque.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { aborted, Backoff } from '../../base/timing.ts'
import { TLS_REQUIRED_ALERT } from '../../base/tls-records.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import { FRAME_BYTES_MAX, REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Address, Connection as Stream } from '../../ports/streams.ts'
import { describeTopics } from '../../wire/native/describe-topics.ts'
import {
  isCloseNotice,
  operationOf,
  readReceipt,
  readResponse,
  requestFrame,
  requestIdOf,
} from '../../wire/native/header.ts'
import { type HelloResponse, hello } from '../../wire/native/hello.ts'
import type { Message } from '../../wire/native/message.ts'
import { MOVABLE, OPERATION, VERSION_MAX, VERSION_MIN } from '../../wire/native/operations.ts'
import type { ClientPorts } from '../ports.ts'
import { type Call, HELLO_REQUEST_ID, PendingCalls, type Reply } from './calls.ts'
import { handshakeError, NotStartedError, SilentBrokerError } from './failures.ts'
import { IdleProbe } from './idle-probe.ts'
import { KeepAlive } from './keep-alive.ts'
import type { LogIn } from './login.ts'
import { OLD_RELEASE, oldBrokerError } from './old-brokers.ts'
import { SilenceCheck } from './silence-check.ts'
import { ACTIVE_STREAM_MS, PING_TIMEOUT_MS, SUSPECT_MS } from './timings.ts'

/** Receives the pushed frames of an open stream, then at most one connection error. */
export interface StreamHandler {
  onPush(payload: Uint8Array): void
  onLost(error: EastGuardError): void
}

export interface ConnectionSettings {
  readonly clientName: string
  readonly logIn?: LogIn | undefined
  readonly connectTimeoutMs: number
  readonly backoffMs: number
  readonly backoffMaxMs: number
}

/** The cluster id from the first handshake. Brokers of any other cluster are rejected. */
export interface ClusterIdentity {
  clusterId: string | undefined
  /** The brokers that a recovery has given up. They have the cluster's id, and are rejected too. */
  lostBrokers?: ReadonlySet<string>
}

/** Maximum requests queued while the connection is opening or at capacity. */
const WAITING_MAX = 2 * REQUESTS_IN_FLIGHT_MAX
/** Byte positions in a request frame, which begins with length, operation, version and id. */
const OPERATION_AT = 4
const REQUEST_ID_AT = 6
const PING_REPLY: Reply = { onResponse: () => {}, onFailure: () => {} }

export class BrokerConnection {
  readonly address: Address
  /** The broker's latest handshake response. */
  hello: HelloResponse | undefined
  /** The broker has been silent since a change was given up, which `close` must not deliver. */
  hasAbandonedChange = false
  /** Called when the connection was found to have been dropped while it was unused. */
  onDroppedSilently: (() => void) | undefined
  /** Called while `holdsRequests`, when the broker is silent or refuses connections. */
  onSuspect: (() => void) | undefined
  /** Called when a request is slow, which any frozen broker can cause. */
  onSlowRequest: (() => void) | undefined
  private readonly ports: ClientPorts
  private readonly settings: ConnectionSettings
  private readonly cluster: ClusterIdentity
  private readonly backoff: Backoff
  private state: 'idle' | 'pausing' | 'opening' | 'ready' | 'closed' = 'idle'
  private stream: Stream | undefined
  /** The latest stream on which the broker has sent a close notice. */
  private closingStream: Stream | undefined
  private readonly calls: PendingCalls
  private readonly waiting = new Deque<Call>(WAITING_MAX)
  private readonly streams = new Map<number, StreamHandler>()
  private written = 0
  private inFlightMax = REQUESTS_IN_FLIGHT_MAX
  private backPressured = false
  private keepsProcessAlive = false
  private notBeforeMs = 0
  private failedMs = Number.NEGATIVE_INFINITY
  /** The last connection failure; undefined while connected. */
  private lastError: EastGuardError | undefined
  private pauseTimer: Timer | undefined
  private readonly opening = new AbortController()
  /** Aborted when the stream that logged in is gone. */
  private session: AbortController | undefined
  private readonly keepAlive: KeepAlive
  private readonly idleProbe: IdleProbe
  private readonly silence: SilenceCheck
  /** When a stream was last opened or got records. */
  private streamedMs = Number.NEGATIVE_INFINITY

  constructor(
    address: Address,
    ports: ClientPorts,
    settings: ConnectionSettings,
    cluster: ClusterIdentity,
  ) {
    this.address = address
    this.ports = ports
    this.settings = settings
    this.cluster = cluster
    this.calls = new PendingCalls(ports.clock, (late) => this.onTimedOut(late))
    this.backoff = new Backoff(ports.random, settings.backoffMs, settings.backoffMaxMs)
    this.idleProbe = new IdleProbe(ports.clock)
    this.keepAlive = new KeepAlive(ports.clock, {
      isWaiting: () => this.state === 'ready' && (this.calls.size > 0 || this.streams.size > 0),
      ping: () => this.ping(),
      onDead: () => this.onKeepAliveTimeout(),
    })
    this.silence = new SilenceCheck(ports.backgroundClock ?? ports.clock, {
      expectsData: () => this.expectsData,
      ping: () => this.sendOneWay(pingFrame(this.calls.nextRequestId())),
      onQuiet: () => {
        if (this.awaitsAnswer) this.onSlowRequest?.()
      },
      onSilent: () => {
        if (this.holdsRequests) this.onSuspect?.()
      },
    })
  }

  get name(): string {
    return `${this.address.host}:${this.address.port}`
  }

  get ready(): boolean {
    return this.state === 'ready'
  }

  /** Whether the last attempt to open it failed. */
  get isRefused(): boolean {
    return this.lastError !== undefined && this.lastError.code !== 'CONNECTION_LOST'
  }

  /** Whether the broker is silent, or has not been reached since a recent failure. */
  get isSuspect(): boolean {
    if (this.state === 'idle' && this.ports.clock.monotonic() - this.failedMs >= SUSPECT_MS)
      return false
    return this.silence.isSilent || this.lastError !== undefined
  }

  /** Whether `releaseRequests` would end anything. */
  get holdsRequests(): boolean {
    for (const call of this.calls.values()) if (mayMove(call)) return true
    return this.streams.size > 0
  }

  private get awaitsAnswer(): boolean {
    // A member's watch is always open, and its heartbeats find a silent broker.
    for (const { frame } of this.calls.values())
      if (frame[0]?.[OPERATION_AT] !== OPERATION.GROUP_WATCH) return true
    return false
  }

  private get expectsData(): boolean {
    if (this.awaitsAnswer) return true
    return (
      this.streams.size > 0 && this.ports.clock.monotonic() - this.streamedMs < ACTIVE_STREAM_MS
    )
  }

  /**
   * Fails the streams, and the requests that can safely go to another broker. The connection stays
   * open for the others, because a broker that is down may resume and answer them.
   */
  releaseRequests(): void {
    const message = `${this.name} does not answer, and the other brokers have found it down`
    const lost = new EastGuardError('CONNECTION_LOST', message)
    const unsent =
      this.isRefused && this.lastError?.retriable === true
        ? this.lastError
        : new EastGuardError('CONNECTION_FAILED', message)
    const calls = Array.from(this.calls.values()).filter(mayMove)
    const streams = [...this.streams.values()]
    this.streams.clear()
    for (const call of calls) this.forget(call.requestId)
    for (const call of calls) call.reply.onFailure(call.written ? lost : unsent, call.written)
    for (const handler of streams) handler.onLost(lost)
  }

  /** Whether an idle connection keeps the process alive. Pending requests do, by their timer. */
  keepProcessAlive(keeps: boolean): void {
    this.keepsProcessAlive = keeps
    this.stream?.keepProcessAlive?.(keeps)
  }

  /**
   * Sends a frame and returns the request id assigned to it. The buffers must not change until the
   * request completes. With `onWritten` no response is expected, and `reply` only receives
   * failures. `writtenInMs` limits the time spent queued.
   */
  call(
    frame: readonly Uint8Array[],
    timeoutMs: number,
    reply: Reply,
    onWritten?: () => void,
    writtenInMs: number = timeoutMs,
  ): number {
    const requestId = this.calls.nextRequestId()
    const nowMs = this.ports.clock.monotonic()
    putU32(frame[0] as Uint8Array, REQUEST_ID_AT, requestId)
    const call: Call = {
      requestId,
      frame,
      reply,
      timeoutMs,
      deadlineMs: nowMs + timeoutMs,
      writtenByMs: nowMs + writtenInMs,
      onWritten,
      written: false,
    }
    if (this.state === 'closed') {
      reply.onFailure(closed(this.name), false)
      return requestId
    }
    if (this.isUnused) this.probe()
    this.calls.add(call)
    if (this.state === 'ready' && this.waiting.size === 0 && this.hasCapacity()) this.write(call)
    else if (!this.waiting.push(call)) {
      this.calls.take(requestId)
      const message = `${this.waiting.limit} requests wait for ${this.name}`
      reply.onFailure(new EastGuardError('TOO_MANY_REQUESTS', message), false)
    } else this.connect()
    this.silence.begin()
    if ((this.silence.isSilent || this.isRefused) && mayMove(call)) this.onSuspect?.()
    return requestId
  }

  /** Starts to connect, unless the connection is open, opening or closed for good. */
  connect(): void {
    if (this.state === 'idle') this.scheduleOpen()
  }

  /** `call` as a promise of the decoded answer. */
  request<Request, Response>(
    message: Message<Request, Response>,
    request: Request,
    timeoutMs: number,
    signal?: AbortSignal,
    writtenInMs?: number,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(aborted(signal, 'a request'))
        return
      }
      const settle = (): void => {
        if (signal !== undefined) unwatchAbort(signal, waiting)
      }
      const waiting: Abortable = {
        onAbort: (by) => {
          this.forget(requestId)
          reject(aborted(by, 'a request'))
        },
      }
      const frame = requestFrame(message, VERSION_MAX, 0, request)
      // Register first, because `call` may fail synchronously.
      if (signal !== undefined) watchAbort(signal, waiting)
      const reply: Reply = {
        isRewind: (request as { readonly rewind?: boolean } | undefined)?.rewind === true,
        onResponse: (payload) => {
          settle()
          try {
            resolve(readResponse(message, payload))
          } catch (error) {
            reject(error instanceof Error ? error : new Error(String(error)))
          }
        },
        onFailure: (error) => {
          settle()
          reject(error)
        },
      }
      const requestId = this.call([frame], timeoutMs, reply, undefined, writtenInMs)
    })
  }

  /** Sends a frame that has no response. Drops it if not connected. */
  sendOneWay(frame: Uint8Array): void {
    if (this.state === 'ready' && this.stream !== undefined && !this.stream.write([frame])) {
      this.backPressured = true
    }
  }

  /**
   * Routes pushes for this request id to `handler`. Call in the same turn as the opening `call`.
   */
  attach(requestId: number, handler: StreamHandler): void {
    this.streams.set(requestId, handler)
    this.streamedMs = this.ports.clock.monotonic()
    if (this.state === 'ready') this.keepAlive.begin()
  }

  detach(requestId: number): void {
    this.streams.delete(requestId)
  }

  /** Ignores the outcome of a request. The broker may still execute it. */
  forget(requestId: number): void {
    if (this.calls.take(requestId)?.written === true) this.written--
  }

  /** Cancels an unsent request. Returns false if it was already written or has completed. */
  withdraw(requestId: number): boolean {
    if (this.calls.get(requestId)?.written !== false) return false
    this.calls.take(requestId)
    return true
  }

  private onTimedOut(calls: readonly Call[]): void {
    for (const call of calls) if (call.written) this.written--
    for (const call of calls) {
      const message = `${this.name} did not answer in time`
      // For an unsent request, the connection failure is more informative than a timeout.
      const error = call.written ? undefined : this.lastError
      call.reply.onFailure(error ?? new EastGuardError('TIMEOUT', message), call.written)
    }
  }

  /** Closes the connection. Pending requests fail with CLOSED. */
  close(): void {
    if (this.state === 'closed') return
    const wasReady = this.state === 'ready'
    this.state = 'closed'
    this.opening.abort()
    this.pauseTimer?.cancel()
    this.silence.stop()
    this.keepAlive.stop()
    const { stream } = this
    this.stream = undefined
    this.failAll(closed(this.name))
    // Before the handshake there is nothing to flush, and the peer may be unresponsive.
    if (this.hasAbandonedChange) stream?.reset?.()
    if (wasReady && !this.hasAbandonedChange) stream?.end()
    else stream?.destroy()
  }

  /** Finds out whether the broker is silent, before a request has to. */
  checkSilence(): void {
    if (this.ready) this.silence.probe()
  }

  /** Makes the next request use a new connection, if this one would need a probe. */
  replaceIfUnused(): void {
    if (this.isUnused) this.replace()
  }

  private get isUnused(): boolean {
    return this.written === 0 && this.ready && this.hasCapacity() && this.idleProbe.isDue
  }

  /** Any data ends the probe, so the ping needs no pending call. */
  private probe(): void {
    this.sendOneWay(pingFrame(this.calls.nextRequestId()))
    this.idleProbe.start(() => {
      this.replace()
      this.onDroppedSilently?.()
    })
  }

  /** Closes a connection with no request in flight. The waiting requests move to the next one. */
  private replace(): void {
    const { stream } = this
    this.stream = undefined
    this.state = 'idle'
    this.backPressured = false
    this.keepAlive.stop()
    this.idleProbe.stop()
    this.session?.abort()
    stream?.reset?.()
    stream?.destroy()
    const message = `the connection to ${this.name} was dropped while it was unused`
    for (const [id, handler] of Array.from(this.streams))
      if (this.calls.get(id) === undefined && this.streams.delete(id))
        handler.onLost(new EastGuardError('CONNECTION_LOST', message))
    if (this.calls.size > 0) this.connect()
  }

  private ping(): boolean {
    if (!this.hasCapacity()) return false
    this.call([pingFrame(0)], PING_TIMEOUT_MS, PING_REPLY)
    return true
  }

  private onKeepAliveTimeout(): void {
    const message = `the connection to ${this.name} was closed: the broker does not answer`
    if (this.stream === undefined) return
    // Otherwise the requests would still reach the broker when a network partition heals.
    this.stream.reset?.()
    this.drop(this.stream, new SilentBrokerError('CONNECTION_LOST', message))
  }

  private hasCapacity(): boolean {
    // A closing stream would swallow a batch that has no response.
    if (this.closingStream === this.stream) return false
    return !this.backPressured && this.written < this.inFlightMax && !this.idleProbe.isRunning
  }

  private write(call: Call): void {
    const { stream } = this
    if (stream === undefined) return
    call.written = true
    this.idleProbe.onUsed()
    if (!stream.write(call.frame)) this.backPressured = true
    if (this.state === 'ready') this.keepAlive.begin()
    if (call.onWritten === undefined) {
      this.written++
      return
    }
    this.calls.take(call.requestId)
    call.onWritten()
  }

  private writeWaiting(): void {
    while (this.state === 'ready' && this.hasCapacity()) {
      const call = this.waiting.shift()
      if (call === undefined) return
      // Skip cancelled and timed-out requests, which stay in the queue.
      if (this.calls.get(call.requestId) === call) this.write(call)
    }
  }

  private scheduleOpen(): void {
    const pauseMs = this.notBeforeMs - this.ports.clock.monotonic()
    if (pauseMs <= 0) {
      this.open()
      return
    }
    this.state = 'pausing'
    this.pauseTimer = this.ports.clock.after(pauseMs, () => this.open())
  }

  private open(): void {
    this.state = 'opening'
    const { connectTimeoutMs } = this.settings
    const options = { timeoutMs: connectTimeoutMs, signal: this.opening.signal }
    this.ports.streams.connect(this.address, options).then(
      (stream) => this.onConnected(stream),
      (cause: unknown) => this.openFailed(cause),
    )
  }

  /** Starts reading from a new stream and sends the handshake. */
  private onConnected(stream: Stream): void {
    if (this.state === 'closed') {
      stream.destroy()
      return
    }
    this.stream = stream
    stream.keepProcessAlive?.(this.keepsProcessAlive)
    const frames = new FrameReader(FRAME_BYTES_MAX)
    stream.handle({
      onData: (chunk) => {
        if (this.stream !== stream) return
        this.keepAlive.onData()
        this.silence.onData()
        this.idleProbe.onUsed()
        this.idleProbe.stop()
        this.hasAbandonedChange = false
        this.read(stream, frames, chunk)
      },
      onDrain: () => {
        this.backPressured = false
        this.writeWaiting()
      },
      onClose: (error) => {
        if (this.stream === stream) this.onDisconnected(error)
      },
    })
    this.sendHello(stream)
  }

  private sendHello(stream: Stream): void {
    const frame = requestFrame(hello, VERSION_MIN, HELLO_REQUEST_ID, {
      versionMin: VERSION_MIN,
      versionMax: VERSION_MAX,
      clientName: this.settings.clientName,
      clusterId: this.cluster.clusterId ?? '',
      wantsCloseNotice: true,
      wantsReceipts: true,
    })
    this.sendHandshake(stream, frame, (payload) => this.onHelloResponse(stream, payload))
  }

  private sendHandshake(stream: Stream, frame: Uint8Array, onResponse: Reply['onResponse']): void {
    if (this.stream !== stream) return
    const timeoutMs = this.settings.connectTimeoutMs
    const deadlineMs = this.ports.clock.monotonic() + timeoutMs
    const reply: Reply = {
      onResponse,
      onFailure: (error) => {
        if (this.stream === stream) this.drop(stream, handshakeError(this.name, error))
      },
    }
    const requestId = HELLO_REQUEST_ID
    const call: Call = {
      requestId,
      frame: [frame],
      reply,
      timeoutMs,
      deadlineMs,
      writtenByMs: deadlineMs,
      onWritten: undefined,
      written: false,
    }
    this.calls.add(call)
    this.write(call)
  }

  private onHelloResponse(stream: Stream, payload: Uint8Array): void {
    // Throws if the broker rejected the handshake; `read` then drops the connection.
    const response = readResponse(hello, payload)
    if (OLD_RELEASE.test(response.brokerVersion)) {
      this.drop(stream, oldBrokerError(this.name, response.brokerVersion))
      return
    }
    const expected = this.cluster.clusterId
    if (expected !== undefined && expected !== response.clusterId) {
      const message = `${this.name} belongs to cluster ${response.clusterId}, not ${expected}`
      this.drop(stream, new EastGuardError('CLUSTER_MISMATCH', message))
      return
    }
    if (this.dropIfLost(stream, response)) return
    this.cluster.clusterId = response.clusterId
    if (response.lostBrokers !== undefined)
      this.cluster.lostBrokers = new Set([
        ...(this.cluster.lostBrokers ?? []),
        ...response.lostBrokers,
      ])
    this.hello = response
    const { logIn } = this.settings
    if (logIn === undefined) return this.onReady(stream, response)
    this.session = new AbortController()
    logIn({
      stream,
      ended: this.session.signal,
      send: (frame, onResponse) => this.sendHandshake(stream, frame, onResponse),
      request: this.request.bind(this),
    }).then(
      () => this.onReady(stream, response),
      (cause: unknown) => this.drop(stream, this.protocolError(cause, true)),
    )
  }

  /** The error is retriable, because the recovered cluster may only be restarting. */
  private dropIfLost(stream: Stream, hello: HelloResponse | undefined): boolean {
    if (this.cluster.lostBrokers?.has(hello?.nodeId ?? '') !== true) return false
    const code = this.state === 'ready' ? 'CONNECTION_LOST' : 'CONNECTION_FAILED'
    const message = `the broker at ${this.name} was given up by recover-metadata, so what it stores would be lost`
    const hint =
      'switch that broker off and keep its data directory; start it again only with a new one'
    this.drop(stream, new EastGuardError(code, message, { hint }))
    return true
  }

  private onReady(stream: Stream, response: HelloResponse): void {
    if (this.stream !== stream) return
    this.inFlightMax = Math.max(1, response.requestsInFlightMax)
    this.state = 'ready'
    this.lastError = undefined
    this.backoff.reset()
    this.writeWaiting()
  }

  private read(stream: Stream, frames: FrameReader, chunk: Uint8Array): void {
    if (this.state === 'ready' && this.dropIfLost(stream, this.hello)) return
    let answered = false
    try {
      frames.push(chunk, (frame) => {
        answered = true
        if (isCloseNotice(frame)) this.closingStream = stream
        else this.dispatch(frame)
      })
    } catch (cause) {
      this.drop(stream, tlsRequired(this.name, chunk) ?? this.protocolError(cause, answered))
    }
    this.writeWaiting()
  }

  private protocolError(cause: unknown, answered: boolean): EastGuardError {
    const opening = this.state === 'opening'
    // The broker rejected the handshake: pass its error on.
    if (opening && answered && cause instanceof EastGuardError) return cause
    if (opening) return handshakeError(this.name, cause)
    const message = `${this.name} sent an invalid frame`
    return new EastGuardError('CONNECTION_LOST', message, { cause })
  }

  private dispatch(frame: Uint8Array): void {
    const requestId = requestIdOf(frame)
    if (operationOf(frame) === OPERATION.CONSUME_DATA) {
      this.streamedMs = this.ports.clock.monotonic()
      this.silence.begin()
      this.streams.get(requestId)?.onPush(frame)
      return
    }
    const lastProduceId = readReceipt(frame)
    if (lastProduceId !== undefined) return this.onReceipt(lastProduceId)
    const call = this.calls.take(requestId)
    if (call === undefined) return
    this.written--
    call.reply.onResponse(frame)
  }

  /** A batch that is still on its way must not be sent again, which would only load the line more. */
  private onReceipt(lastProduceId: number): void {
    this.calls.restartTimeouts(
      ({ requestId, frame }) =>
        requestId > lastProduceId && frame[0]?.[OPERATION_AT] === OPERATION.PRODUCE,
    )
  }

  private openFailed(cause: unknown): void {
    if (this.state === 'closed') return
    const message = `no connection to ${this.name}: ${messageOf(cause)}`
    this.resetAfterFailure(new EastGuardError('CONNECTION_FAILED', message, { cause }))
  }

  private onDisconnected(cause: Error | undefined): void {
    const reason = cause === undefined ? 'the broker closed it' : cause.message
    const wasReady = this.state === 'ready'
    const message = wasReady
      ? `the connection to ${this.name} was lost: ${reason}`
      : closedBeforeHandshake(this.name, reason, this.stream?.tls?.hasOwnCertificate === true)
    const code = wasReady ? 'CONNECTION_LOST' : 'CONNECTION_FAILED'
    const Failure = this.closingStream === this.stream ? NotStartedError : EastGuardError
    this.resetAfterFailure(new Failure(code, message, { cause }))
  }

  private drop(stream: Stream, error: EastGuardError): void {
    stream.destroy()
    if (this.stream === stream) this.resetAfterFailure(error)
  }

  private resetAfterFailure(error: EastGuardError): void {
    this.stream = undefined
    this.backPressured = false
    this.keepAlive.stop()
    this.state = 'idle'
    this.lastError = error
    this.failedMs = this.ports.clock.monotonic()
    this.notBeforeMs = this.failedMs + this.backoff.next()
    this.ports.log.debug(error.message, { code: error.code })
    this.failAll(error)
  }

  private failAll(error: EastGuardError): void {
    this.idleProbe.stop()
    this.session?.abort()
    const calls = this.calls.takeAll()
    const streams = [...this.streams.values()]
    this.streams.clear()
    while (this.waiting.shift() !== undefined) continue
    this.written = 0
    for (const call of calls) call.reply.onFailure(error, call.written)
    for (const handler of streams) handler.onLost(error)
  }
}

function mayMove({ frame, written, reply }: Call): boolean {
  const operation = frame[0]?.[OPERATION_AT] ?? 0
  // A late initialisation would fence the producer that has repeated it elsewhere.
  if (operation === OPERATION.INIT_TRANSACTIONS || reply.isRewind === true) return !written
  return MOVABLE.has(operation) && reply !== PING_REPLY
}

/** An empty describeTopics request serves as a cheap ping. */
function pingFrame(requestId: number): Uint8Array {
  return requestFrame(describeTopics, VERSION_MAX, requestId, { names: [], brief: true })
}

function closed(name: string): EastGuardError {
  return new EastGuardError('CLOSED', `the connection to ${name} is closed`)
}

/** An error if `reply` is what a TLS listener sends to a plaintext client. */
function tlsRequired(broker: string, reply: Uint8Array): EastGuardError | undefined {
  if (!equalBytes(reply, TLS_REQUIRED_ALERT)) return undefined
  const message = `no connection to ${broker}: the broker requires TLS`
  const hint = 'set the tls option of the client, or give eg-cli --tls or --tls-ca-file'
  return new EastGuardError('CONNECTION_FAILED', message, { hint })
}

/** In TLS 1.3 the server checks the client's certificate after the client has finished. */
function closedBeforeHandshake(broker: string, reason: string, hasCertificate: boolean): string {
  const causes = hasCertificate
    ? 'it may be starting or stopping, have rejected the client certificate (see its log), or serve Kafka clients on this port'
    : 'it may be starting or stopping, or the port is not its client_port (2921 by default; 9092 is for Kafka clients)'
  return `no connection to ${broker}: ${reason} before the handshake; ${causes}`
}
