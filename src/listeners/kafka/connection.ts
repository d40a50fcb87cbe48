// One Kafka client connection: request order, back-pressure and timeouts.
//
// Responses leave in request order. As in Kafka, a request starts only when the previous one has
// been answered. The exception is consecutive Produce requests, which overlap so that they can
// share a group commit, unless the broker is congested. A malformed, oversized or unsupported
// request closes the connection.

import { AssertionFailed } from '../../base/assert.ts'
import { getI16, totalLength, utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { Deque } from '../../base/collections/deque.ts'
import { Truncated } from '../../base/cursor.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import {
  ANY_CLIENT,
  disconnected,
  isHeavy,
  type RequestContext,
  requestContext,
  type Transfer,
} from '../../broker/api.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Connection } from '../../ports/streams.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../wire/kafka/messages/offset-for-leader-epoch.ts'
import { PRODUCE } from '../../wire/kafka/messages/produce.ts'
import { hasNoAcks } from '../../wire/kafka/produce-codec.ts'
import { ClientConnection } from '../common/client-connection.ts'
import { frameMemory, RequestReader } from '../common/request-reader.ts'
import { CutOffRule } from './cut-off.ts'
import { FetchSession } from './fetch-session.ts'
import type { KafkaClientSession, Services } from './handler.ts'
import { InFlight, type Outcomes } from './in-flight.ts'
import { UNKNOWN_CLIENT } from './known-clients.ts'
import { measure } from './measured-request.ts'
import { SaslState } from './sasl.ts'
import { CONNECTION_IDLE_MS_MAX, THROTTLE_CHECK_MS } from './timings.ts'

/** Reading continues up to this backlog, so that a disconnect is noticed during a long poll. */
const BACKLOG_BYTES_MAX = 64 * 1024
const FRAME_BYTES_BEFORE_LOGIN = 8 * 1024

interface ConnectionEvents {
  /** The broker is closing the connection because of the client's behaviour. */
  onRejected(reason: string): void
  onClosed(): void
}

export class KafkaConnection extends ClientConnection {
  /** When it last sent a request that a former leader or coordinator would serve. */
  forwardableRequestAt: number = Number.NEGATIVE_INFINITY
  /** Until then, a stopping broker has the time to send the client elsewhere before it closes. */
  redirectsUntil: number = Number.NEGATIVE_INFINITY
  private readonly events: ConnectionEvents
  private readonly session: KafkaClientSession
  private readonly frames = new FrameReader(FRAME_BYTES_BEFORE_LOGIN)
  private readonly reader: RequestReader<Uint8Array>
  /** Both queues are bounded by pausing the socket. */
  private readonly backlog = new Deque<Uint8Array>(Infinity)
  private readonly inFlight = new Deque<InFlight>(Infinity)
  private backlogBytes = 0
  private producesInBacklog = 0
  private inFlightBytes = 0
  private delayed: Parameters<KafkaClientSession['delay']>[0] | undefined
  /** The socket's send buffer is full. */
  private blocked = false
  /** A request is waiting for memory or its turn, and later ones must not start before it. */
  private awaitsMemory = false
  /** A client's pipelined requests would otherwise all run in one event loop turn. */
  private startedSinceRead = 0
  /** Whether all of its produce requests had acks=0. Undefined before the first. */
  private usesNoAcks: boolean | undefined
  private hasUsedNoAcks = false
  private hasOnlySequences = true
  /** Whether it has discarded input that may hold batches, or closed before answering one. */
  private hasDropped = false
  /** Set while a stopping broker takes only batches with acks=0; see `drain`. */
  private lingering: 'answering' | 'reading' | 'socket-closed' | undefined
  /** While answering: the requests that must complete before the broker closes its end. */
  private owedResponses = 0
  private throttleTimer: Timer | undefined
  /** Infinity unless the next Produce request is waiting for the quota. */
  private throttledUntil = Number.POSITIVE_INFINITY
  private readonly clientHash = new ClientHash()
  private readonly loginDeadline: number
  private isAdvanceDue = false
  private readonly outcomes: Outcomes = {
    onResponse: (request, frame) => {
      this.complete(request, frame)
      this.release(request)
      this.advanceSoon()
    },
    onFailure: (request, error) => {
      this.release(request)
      this.fail(error)
    },
  }

  constructor(services: Services, socket: Connection, events: ConnectionEvents) {
    super(socket, services.ports.clock, services.broker.memory)
    this.events = events
    this.reader = new RequestReader(this.frames, this.memory, {
      hasRoom: () => this.hasRoom,
      isLongLogin: (length) => length > FRAME_BYTES_BEFORE_LOGIN && login.isRequired,
      onFrame: (frame) => {
        this.backlog.push(frame)
        this.backlogBytes += frameMemory(frame.length)
        if (isProduceFrame(frame)) this.producesInBacklog++
      },
      onGranted: () => this.onData(),
    })
    const context: RequestContext = {
      ...requestContext(socket.remote, services.settings.named),
      routing: 'remote-reads',
      appliesQuota: true,
      hidesMoves: !UNKNOWN_CLIENT.handlesLeaderChanges,
    }
    const login = services.broker.login.open(context, {
      listener: 'kafka',
      encrypted: socket.tls !== undefined,
      certificateName: socket.tls?.clientCertificate?.commonName,
      disconnect: (error) => this.fail(error),
      awaitRenewal: () => this.finishFetch(),
    })
    this.session = {
      ...services,
      context,
      sasl: new SaslState(login),
      cutOff: new CutOffRule(services, socket.remote.host),
      memory: this.memory,
      fetches: new FetchSession({ context, memory: this.memory, ports: services.ports }),
      pacer: services.broker.records.newReadPacer(),
      responseCharge: this.memory.charge('responses'),
      isPreparingBatches: false,
      client: UNKNOWN_CLIENT,
      rebalancedAtMs: Number.NEGATIVE_INFINITY,
      delay: (request) => {
        this.delayed = request
        if (request.isFetch && context.hidesMoves === true) this.forwardableRequestAt = this.now()
        if (this.phase === 'closed') request.cancel()
        else if (!this.takesRequests) request.finish()
        else this.makeWayForNext()
      },
      onProduce: (acks, isIdempotent) => {
        if (!isIdempotent || context.hidesMoves === true) this.forwardableRequestAt = this.now()
        this.usesNoAcks = acks === 0 && this.usesNoAcks !== false
        this.hasUsedNoAcks ||= acks === 0
        this.hasOnlySequences &&= isIdempotent
      },
      onCoordinatorRequest: () => {
        if (context.hidesMoves === true) this.forwardableRequestAt = this.now()
      },
      close: (reason) => this.reject(reason),
    }
    this.keepOrder()
    this.loginDeadline = this.activeAt + services.settings.helloTimeoutMs
    socket.handle({
      onData: (chunk) => this.onData(chunk),
      onDrain: () => {
        this.blocked = false
        this.activeAt = this.now()
        this.advance()
      },
      onSent: () => {
        this.memory.setUnsent(socket.queuedBytes)
        if (this.backlog.size > 0) this.advance()
      },
      onEnd: () => {
        this.hasHalfClosed = true
        this.advance()
      },
      onClose: () => {
        if (this.lingering === undefined || this.phase !== 'open') return this.onClosed()
        this.lingering = 'socket-closed'
        this.owedResponses = 0
        this.blocked = false
        this.delayed?.finish()
        this.advance()
      },
    })
  }

  /** Whether it is within a SASL exchange, which may also be a renewal. */
  get isLoggingIn(): boolean {
    const { phase } = this.session.sasl
    return this.takesRequests && (phase === 'requests' || phase === 'bare-tokens')
  }

  private get takesRequests(): boolean {
    return this.phase === 'open' && this.lingering === undefined
  }

  /** Before the login, it holds one request at a time. */
  private get hasRoom(): boolean {
    if (this.phase !== 'open') return false
    if (this.session.sasl.login.isRequired) return this.backlog.size + this.inFlight.size === 0
    return this.backlogBytes <= BACKLOG_BYTES_MAX
  }

  private onClosed(): void {
    const { broker, context, sasl } = this.session
    this.phase = 'closed'
    this.lingering = undefined
    this.hasDropped ||= this.inFlight.peek()?.isProduce === true
    this.delayed?.cancel()
    this.session.fetches.clear()
    this.throttleTimer?.cancel()
    this.discardInput()
    this.memory.close()
    broker.records.setReadState(context, 'closed')
    sasl.login.close()
    this.events.onClosed()
  }

  /**
   * A client never resends a batch with acks=0, and any connection may be about to bring one. So
   * those are stored until the client has closed its end too, and all other requests are dropped.
   * Closing this end makes the client look for the new leaders.
   */
  override drain(): void {
    if (this.session.sasl.login.isRequired) return super.drain()
    if (!this.takesRequests) return
    this.lingering = 'answering'
    this.owedResponses = this.usesNoAcks === true ? 0 : this.inFlight.size
    this.hasDropped ||= this.producesInBacklog > 0 || this.paused || this.frames.midFrame
    this.delayed?.finish()
    this.advance()
  }

  private endIfAnswered(): void {
    if (this.lingering !== 'answering' || this.owedResponses > 0) return
    this.lingering = 'reading'
    this.blocked = false
    this.socket.end()
  }

  override destroy(): void {
    if (this.lingering === 'socket-closed') this.onClosed()
    else super.destroy()
  }

  private onData(chunk?: Uint8Array): void {
    if (chunk !== undefined) this.startedSinceRead = 0
    this.hasDropped ||= chunk !== undefined && !this.takesRequests
    this.read(chunk)
    this.advance()
    this.makeWayForNext()
  }

  /**
   * Any waiting request ends a read delay, and OffsetForLeaderEpoch ends a long poll too. Until that is
   * answered, the Java consumer leaves the partition out of its commits, so a rebalance would repeat records.
   */
  private makeWayForNext(): void {
    const next = this.backlog.peek()
    if (next === undefined) return
    if (getI16(next, 0) === OFFSET_FOR_LEADER_EPOCH.key) this.finishFetch()
    else this.delayed?.onNextRequest?.()
  }

  private finishFetch(): void {
    if (this.delayed?.isFetch === true) this.delayed.finish()
  }

  /** Without a chunk, continues with the bytes that were held back. */
  private read(chunk?: Uint8Array): void {
    if (this.phase !== 'open') return
    const { backlogBytes } = this
    const { sasl, settings } = this.session
    const needsLogin = sasl.login.isRequired
    this.frames.frameBytesMax = needsLogin
      ? FRAME_BYTES_BEFORE_LOGIN + sasl.jwtBytesMax
      : settings.requestBytesMax
    const startsFrame = !this.frames.midFrame
    try {
      this.reader.read(chunk)
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      const hint = needsLogin ? ' before the login; check' : '; check kafka_max_request_bytes and'
      this.reject(`${error.message}${hint} the client's security.protocol`)
    }
    if (!this.blocked && (startsFrame || this.backlogBytes > backlogBytes))
      this.activeAt = this.now()
  }

  /** Starts the requests that may run now, and pauses or resumes reading. */
  private advance(): void {
    let produced = false
    this.endIfAnswered()
    while (this.phase === 'open' && !this.blocked && !this.awaitsMemory) {
      if (this.reader.canResume) this.read()
      const frame = this.backlog.peek()
      if (frame === undefined || this.memory.isBackedUp) break
      const isProduce = isProduceFrame(frame)
      if (this.lingering !== undefined && !(isProduce && hasNoAcks(frame))) {
        this.hasDropped ||= isProduce
        this.takeFromBacklog(frame)
        this.reader.release(frameMemory(frame.length))
        continue
      }
      if (this.inFlight.size > 0 && !(isProduce && this.mayOverlap())) break
      if (isProduce && this.lingering === undefined && this.isThrottled()) break
      const key = getI16(frame, 0)
      if (this.session.sasl.isTooLateFor(key)) {
        // Earlier requests are still answered, or the client would repeat them.
        this.reject(this.session.sasl.login.reject().message)
        break
      }
      if (this.session.cutOff.delays(key) || this.refusesAsCutOff(key)) break
      this.takeFromBacklog(frame)
      this.start(frame, new InFlight(this.outcomes, key, frame.length, this.now()))
      produced ||= isProduce
    }
    if (produced) this.session.broker.records.commit()
    if (this.phase === 'draining' && this.inFlight.size === 0) this.end()
    if (this.lingering === 'socket-closed') {
      if (this.inFlight.size === 0 && this.backlog.size === 0 && !this.reader.isHolding)
        this.onClosed()
      return
    }
    if (this.hasHalfClosed && !this.mayBeProducing) this.socket.end()
    const pauses = this.phase === 'open' && this.reader.isHolding
    // Time spent paused does not count towards the frame timeout.
    if (this.paused && !pauses && !this.blocked) this.activeAt = this.now()
    this.setPaused(pauses)
  }

  private takeFromBacklog(frame: Uint8Array): void {
    this.backlog.shift()
    this.backlogBytes -= frameMemory(frame.length)
    if (isProduceFrame(frame)) this.producesInBacklog--
  }

  /** Closes the connection if so. The frames of a login have no API key. */
  private refusesAsCutOff(key: number): boolean {
    const { cutOff, sasl } = this.session
    if (this.inFlight.size > 0 || !cutOff.refuses(key) || sasl.phase === 'bare-tokens') return false
    this.evict(cutOff.dismiss())
    return true
  }

  /** A producer with acks=0 closes without waiting, and its batches must still be stored. */
  private get mayBeProducing(): boolean {
    return (
      this.inFlight.peek()?.isProduce === true ||
      this.producesInBacklog > 0 ||
      this.reader.isHolding
    )
  }

  private get hasUnreadBatches(): boolean {
    if (this.session.isPreparingBatches) return true
    if (this.phase !== 'open') return false
    if (this.producesInBacklog > 0 || this.paused || this.frames.midFrame) return true
    return this.awaitsMemory && this.inFlight.peek()?.isProduce === true
  }

  /**
   * The next Produce request waits for the excess that its user has now. Later charges through
   * other connections do not extend the wait, or they could starve this one.
   */
  private isThrottled(): boolean {
    const { broker, context, ports } = this.session
    const excessMs = broker.records.chargeQuota(context, 0)
    const now = this.now()
    this.throttledUntil = Math.min(this.throttledUntil, now + excessMs)
    if (this.throttledUntil <= now) {
      this.throttledUntil = Number.POSITIVE_INFINITY
      return false
    }
    const waitMs = Math.min(this.throttledUntil - now, THROTTLE_CHECK_MS)
    this.throttleTimer ??= ports.clock.after(Math.ceil(waitMs), () => {
      this.throttleTimer = undefined
      this.advance()
    })
    return true
  }

  private mayOverlap(): boolean {
    const { requestsInFlightMax, connectionBytesMax } = this.session.settings
    return (
      this.inFlight.peek()?.isProduce === true &&
      this.inFlight.size < requestsInFlightMax &&
      this.inFlightBytes < connectionBytesMax &&
      !this.session.broker.records.isCongested()
    )
  }

  private start(frame: Uint8Array, request: InFlight): void {
    this.inFlight.push(request)
    this.inFlightBytes += request.bytes
    try {
      this.run(frame, request)
    } catch (error) {
      request.fail(error)
    }
  }

  private keepOrder(): void {
    if (this.phase === 'closed') return
    this.session.broker.records.keepOrder(this.session.context, {
      client: () => this.clientHash.value,
      hidesMoves: () => this.session.context.hidesMoves === true,
      poolHost: () => (this.session.client.poolsConnections ? this.socket.remote.host : undefined),
      receivedBytes: () => this.reader.transfer.doneBytes,
      hasUnread: () => this.hasUnreadBatches,
      hasDropped: () => this.hasDropped && this.resendsInOrder,
      closeForResend: () => {
        if (this.resendsInOrder) this.reject('it must resend its batches to keep their order')
        return this.resendsInOrder
      },
      needsRedirect: () =>
        this.session.client.exitsWithoutConnection &&
        this.resendsInOrder &&
        this.now() < this.redirectsUntil,
      rebalancedAtMs: () => this.session.rebalancedAtMs,
      finishFetch: () => this.finishFetch(),
    })
  }

  private get resendsInOrder(): boolean {
    return this.session.client.resendsInOrder && !this.hasUsedNoAcks
  }

  private run(frame: Uint8Array, request: InFlight): void {
    const measured = measure(this.session, frame)
    const user = this.session.context.principal?.name ?? ''
    if (measured.clientId !== undefined && this.clientHash.update(user, measured.clientId))
      this.keepOrder()
    const charge = this.memory.charge(this.memory.poolFor(measured.bytes, measured.cost?.isPoll))
    request.charge = charge
    const mayStart = request.isProduce || this.startedSinceRead++ === 0 || this.memory.hasTimeLeft
    if (mayStart && !isHeavy(measured.bytes) && charge.tryAdd(measured.bytes))
      return measured.run(request)
    measured.dropDecoded?.()
    this.awaitsMemory = true
    const startLater = (): void => {
      if (this.phase === 'closed') throw disconnected()
      measured.run(request)
      this.awaitsMemory = false
      this.session.broker.records.commit()
      this.advanceSoon()
    }
    charge
      .add(measured.bytes)
      .then(() => this.memory.inTurn(measured.bytes, startLater))
      .catch((error: unknown) => request.fail(error))
  }

  private release({ charge, frameBytes }: InFlight): void {
    charge?.release()
    this.reader.release(frameMemory(frameBytes))
    if (this.phase === 'closed') this.session.responseCharge.release()
  }

  private discardInput(): void {
    this.hasDropped ||= this.producesInBacklog > 0 || this.paused || this.frames.midFrame
    this.reader.discard()
    while (this.backlog.size > 0) this.backlog.pop()
    this.reader.release(this.backlogBytes)
    this.backlogBytes = 0
    this.producesInBacklog = 0
  }

  private complete(request: InFlight, response: readonly Uint8Array[]): void {
    if (this.phase === 'closed') return
    request.response = response
    const responseBytes = totalLength(response)
    request.bytes += responseBytes
    this.inFlightBytes += responseBytes
    this.delayed = undefined
    for (
      let first = this.inFlight.peek();
      first?.response !== undefined;
      first = this.inFlight.peek()
    ) {
      this.inFlight.shift()
      this.inFlightBytes -= first.bytes
      const isOwed = this.lingering === undefined || this.owedResponses-- > 0
      if (first.response.length === 0 || !isOwed) continue
      if (!this.socket.write(first.response)) this.blocked = true
    }
    this.memory.setUnsent(this.socket.queuedBytes)
    this.session.responseCharge.release()
    this.activeAt = this.now()
    const { cutOff } = this.session
    if (cutOff.closesAfter(request.key)) this.reject(cutOff.dismiss())
  }

  /** A response can come from within a commit, which must not be entered again by the next request. */
  private advanceSoon(): void {
    const isWaitingForInput =
      this.phase === 'open' &&
      this.backlog.size === 0 &&
      !this.reader.isHolding &&
      !this.hasHalfClosed &&
      this.lingering === undefined
    if (isWaitingForInput || this.phase === 'closed' || this.isAdvanceDue) return
    this.isAdvanceDue = true
    Promise.resolve()
      .then(() => {
        this.isAdvanceDue = false
        if (this.phase !== 'closed') this.advance()
      })
      .catch((error: unknown) => this.fail(error))
  }

  private fail(error: unknown): void {
    if (this.phase === 'closed' && error instanceof EastGuardError) return
    if (error instanceof AssertionFailed) {
      // Rethrown outside the promise chain, so that it stops the broker.
      queueMicrotask(() => {
        throw error
      })
    } else if (error instanceof Truncated)
      this.events.onRejected(`malformed request: ${error.message}`)
    else if (error instanceof EastGuardError) this.events.onRejected(error.message)
    else this.session.ports.log.error(`a Kafka request failed: ${messageOf(error)}`, { err: error })
    this.destroy()
  }

  private reject(reason: string): void {
    if (this.takesRequests) this.events.onRejected(reason)
    super.drain()
  }

  checkTimeouts(now: number): void {
    const { frameTimeoutMs, answerTimeoutMs } = this.session.settings
    const { cutOff, fetches } = this.session
    const oldest = this.inFlight.peek()
    if (oldest?.isProduce && cutOff.abandonsProduce(oldest.startedMs, this.hasOnlySequences))
      return this.evict(cutOff.dismiss())
    if (fetches.mustBeEvicted(now)) {
      fetches.evict()
      this.finishFetch()
    }
    // Other clients may have released the memory whose lack stopped this one.
    if (this.backlog.size > 0) this.advance()
    const inactiveMs = this.inactiveMs(now)
    const expire = (limitMs: number, reason?: string): void => {
      if (inactiveMs < limitMs) return
      if (reason !== undefined) this.events.onRejected(reason)
      this.destroy()
    }
    if (this.session.sasl.login.isRequired && now >= this.loginDeadline) {
      this.events.onRejected('it did not log in within hello_timeout_ms')
      this.destroy()
    } else if (this.phase === 'ended') expire(answerTimeoutMs)
    else if (this.blocked) expire(answerTimeoutMs, 'it did not read its responses in time')
    else if (this.frames.midFrame && !this.paused)
      expire(frameTimeoutMs, 'it did not finish a request in time')
    else if (this.inFlight.size === 0 && !this.paused) expire(CONNECTION_IDLE_MS_MAX)
  }

  protected receiving(): Transfer {
    return this.reader.transfer
  }

  protected finishPolls(): void {
    this.delayed?.finish()
  }

  protected evict(reason: string): void {
    this.events.onRejected(reason)
    this.destroy()
  }

  protected onDraining(): void {
    this.discardInput()
    this.delayed?.finish()
    this.advance()
  }
}

function isProduceFrame(frame: Uint8Array): boolean {
  return getI16(frame, 0) === PRODUCE.key
}

/** Identifies the client of a connection by its user and client id, which it presents to every broker. */
class ClientHash {
  value: number = ANY_CLIENT
  private user = ''
  private clientId: string | undefined
  private isShared = false

  /** Takes the sender of a request. The user changes with the login. Returns whether it is new. */
  update(user: string, clientId: string): boolean {
    if (this.isShared || (user === this.user && clientId === this.clientId)) return false
    this.isShared = this.clientId !== undefined && clientId !== this.clientId
    this.user = user
    this.clientId = clientId
    this.value = this.isShared ? ANY_CLIENT : xxh32(utf8(`${user}\n${clientId}`))
    return true
  }
}
