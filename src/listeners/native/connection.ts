// One native client connection: handshake, request dispatch, back-pressure and timeouts.
//
//   no hello or login within hello_timeout_ms  closed
//   request before a required login            AUTHENTICATION_REQUIRED, closed
//   failed login, revoked credential           AUTHENTICATION_FAILED, closed
//   failed renewal of a JWT                    error response, stays open
//   JWT ended without a renewal                AUTHENTICATION_FAILED, closed
//   another request before the hello           HELLO_REQUIRED, closed
//   no common version, wrong cluster           UNSUPPORTED_VERSION, CLUSTER_MISMATCH, closed
//   frame too large or too small               FRAME_TOO_LARGE, MALFORMED_REQUEST, closed
//   bad operation, version or body             error response, stays open
//   frame stalled for frame_timeout_ms         closed
//   frames still arriving at each check        a receipt, if the hello asked for them
//   too many requests or bytes in flight       reading pauses
//   the broker's memory budget is used up      reading pauses; a stalled client is closed
//   client does not read responses             reading pauses; closed after answer_timeout_ms
//   client does not close after the broker     closed after answer_timeout_ms
//
// The produce requests in one received chunk share a group commit.
//
// A client never resends a batch with acks=0, so a stopping broker stores those until the client has
// closed its end too.

import { EastGuardError } from '../../base/errors.ts'
import {
  ACKS_NONE,
  type BrokerApi,
  type Login,
  type RequestContext,
  requestContext,
  type Transfer,
} from '../../broker/api.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import { HELLO_BYTES_MAX } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Connection } from '../../ports/streams.ts'
import { authenticate, encodeLifetime } from '../../wire/native/access.ts'
import {
  closeNoticeFrame,
  errorFrame,
  operationOf,
  REQUEST_BODY_AT,
  readRequest,
  receiptFrame,
  requestIdOf,
  responseFrame,
  versionOf,
} from '../../wire/native/header.ts'
import { hello } from '../../wire/native/hello.ts'
import {
  agreeVersion,
  OPERATION,
  requestFault,
  VERSION_MAX,
  VERSION_MIN,
} from '../../wire/native/operations.ts'
import { produceAcks } from '../../wire/native/produce.ts'
import { ClientConnection } from '../common/client-connection.ts'
import { frameMemory, RequestReader } from '../common/request-reader.ts'
import { Dispatcher } from './dispatcher.ts'
import { ResponseWriter } from './response-writer.ts'
import type { NativeListenerSettings } from './settings.ts'

/** Most of a request's work runs after it is dispatched, where the reader cannot time it. */
const REQUESTS_PER_YIELD = 32

interface ConnectionPorts {
  readonly clock: Clock
  readonly log: Log
}

function hasNoAcks(frame: Uint8Array): boolean {
  return operationOf(frame) === OPERATION.PRODUCE && produceAcks(frame) === ACKS_NONE
}

export class NativeConnection extends ClientConnection {
  private readonly broker: BrokerApi
  private readonly ports: ConnectionPorts
  private readonly settings: NativeListenerSettings
  private readonly onClosed: () => void
  private readonly frames = new FrameReader(HELLO_BYTES_MAX)
  private readonly reader: RequestReader<Uint8Array>
  private readonly writer: ResponseWriter
  private readonly requests: Dispatcher
  private readonly context: RequestContext
  private readonly login: Login
  /** The login step that is running. */
  private authenticating: 'login' | 'renewal' | undefined
  private readScheduled = false
  private awaitsHello = true
  private owesCloseNotice = false
  private wantsReceipts = false
  private lastProduceId = 0
  /** The bytes received by the last check, if that fell within a frame. */
  private receivedWhenChecked: number | undefined
  /** Set while a stopping broker takes only batches with acks=0. */
  private lingering: 'reading' | 'socket-closed' | undefined
  private version = 0
  /** The hello deadline, then the start times of the other timeouts, on the monotonic clock. */
  private helloDeadline: number
  private frameStartedAt: number | undefined
  private blockedSince: number | undefined
  private sentWhenChecked = 0
  private framesSeen = 0
  private dispatched = 0

  constructor(
    broker: BrokerApi,
    ports: ConnectionPorts,
    settings: NativeListenerSettings,
    socket: Connection,
    onClosed: () => void,
  ) {
    super(socket, ports.clock, broker.memory, settings.answerBytesMax)
    this.broker = broker
    this.ports = ports
    this.context = requestContext(socket.remote, settings.named)
    this.settings = settings
    this.onClosed = onClosed
    const { context, memory } = this
    this.writer = new ResponseWriter(socket, memory, () => this.onBlocked())
    this.reader = new RequestReader(this.frames, memory, {
      hasRoom: () => this.isReading && !this.isFull,
      isLongLogin: (length) => length > HELLO_BYTES_MAX && this.login.isRequired,
      onFrame: (frame) => this.onFrame(frame),
      onGranted: () => this.onData(),
    })
    this.requests = new Dispatcher({
      broker,
      ports,
      context,
      memory,
      writer: this.writer,
      adjustReceived: (bytes) => this.reader.adjust(bytes),
      onProgress: () => this.onProgress(),
    })
    this.login = broker.login.open(this.context, {
      listener: 'native',
      encrypted: socket.tls !== undefined,
      certificateName: socket.tls?.clientCertificate?.commonName,
      disconnect: (error) => this.fatal(0, 0, error),
    })
    this.helloDeadline = this.now() + settings.helloTimeoutMs
    socket.handle({
      onData: (chunk) => this.onData(chunk),
      onDrain: () => this.onDrain(),
      onSent: () => {
        this.writer.updateMemory()
        this.onProgress()
      },
      onEnd: () => {
        this.hasHalfClosed = true
        this.updateFlowControl()
      },
      onClose: () => {
        if (this.lingering === undefined) return this.onClose()
        this.lingering = 'socket-closed'
        this.updateFlowControl()
      },
    })
  }

  private get isReading(): boolean {
    return this.phase === 'open' || this.lingering !== undefined
  }

  override drain(): void {
    if (this.phase === 'open' && !this.awaitsHello && !this.login.isRequired)
      this.lingering = 'reading'
    if (this.lingering === undefined) this.refuseInput()
    else super.drain()
  }

  override destroy(): void {
    if (this.lingering === 'socket-closed') return this.onClose()
    this.lingering = undefined
    super.destroy()
  }

  /** Takes no further input, and closes after the responses in flight. */
  private refuseInput(): void {
    if (this.lingering === 'reading') this.lingering = undefined
    this.reader.discard()
    super.drain()
  }

  /** Without a chunk, continues with the bytes that were held back. */
  private onData(chunk?: Uint8Array): void {
    if (!this.isReading) return
    const seen = this.framesSeen
    try {
      this.reader.read(chunk)
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      // Frame boundaries are lost, so the connection cannot continue.
      this.fatal(0, 0, error)
    }
    this.broker.records.commit()
    if (!this.frames.midFrame) this.frameStartedAt = undefined
    else if (this.frameStartedAt === undefined || this.framesSeen !== seen) {
      this.frameStartedAt = this.now()
    }
    this.updateFlowControl()
  }

  private onFrame(frame: Uint8Array): boolean {
    this.framesSeen++
    const operation = operationOf(frame)
    const requestId = requestIdOf(frame)
    try {
      if (this.lingering !== undefined) this.takeWhileStopping(frame)
      else if (this.awaitsHello) this.handleHello(operation, requestId, frame)
      else if (operation === OPERATION.AUTHENTICATE) this.handleLogin(requestId, frame)
      else if (this.login.isRequired) this.fatal(operation, requestId, this.login.reject())
      // Not as a response, so that the client resends the request with a new token.
      else if (this.login.hasExpired) this.fatal(0, 0, this.login.reject())
      else if (operation === OPERATION.PRODUCE && versionOf(frame) === this.version) {
        this.lastProduceId = requestId
        this.requests.produce(frame)
      } else {
        this.checkRequest(frame)
        this.requests.dispatch(frame)
        if (++this.dispatched % REQUESTS_PER_YIELD === 0) this.reader.yield()
      }
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      if (this.awaitsHello) this.fatal(operation, requestId, error)
      else this.writer.push(errorFrame(operation, requestId, error))
    }
    // A request that is still in flight has charged its frame again.
    this.reader.release(frameMemory(frame.length))
    return this.isReading
  }

  private takeWhileStopping(frame: Uint8Array): void {
    if (hasNoAcks(frame) && versionOf(frame) === this.version && !this.login.hasExpired)
      this.requests.produce(frame)
  }

  private checkRequest(frame: Uint8Array): void {
    const fault = requestFault(operationOf(frame), versionOf(frame), this.version)
    if (fault !== undefined) throw fault
  }

  private handleHello(operation: number, requestId: number, frame: Uint8Array): void {
    if (operation !== OPERATION.HELLO) {
      throw new EastGuardError('HELLO_REQUIRED', `operation ${operation} came before the hello`)
    }
    const request = readRequest(hello, frame)
    const { identity } = this.broker
    const version = agreeVersion(request.versionMin, request.versionMax)
    if (version === undefined) {
      throw new EastGuardError(
        'UNSUPPORTED_VERSION',
        `the client speaks versions ${request.versionMin} to ${request.versionMax}, this broker ${VERSION_MIN} to ${VERSION_MAX}`,
        { detail: { versionMin: VERSION_MIN, versionMax: VERSION_MAX } },
      )
    }
    if (request.clusterId !== '' && request.clusterId !== identity.clusterId) {
      throw new EastGuardError(
        'CLUSTER_MISMATCH',
        `the client expects cluster ${request.clusterId}, this is ${identity.clusterId}`,
        { detail: { clusterId: identity.clusterId } },
      )
    }
    this.version = version
    this.awaitsHello = false
    this.owesCloseNotice = request.wantsCloseNotice === true
    this.wantsReceipts = request.wantsReceipts === true
    this.frames.frameBytesMax = this.login.isRequired
      ? HELLO_BYTES_MAX + this.login.jwtBytesMax
      : this.settings.frameBytesMax
    this.writer.push(
      responseFrame(hello, requestId, {
        version,
        nodeId: identity.nodeId,
        clusterId: identity.clusterId,
        brokerVersion: identity.version,
        frameBytesMax: this.settings.frameBytesMax,
        requestsInFlightMax: this.settings.requestsInFlightMax,
        lostBrokers: identity.lostBrokers?.() ?? [],
      }),
    )
  }

  private handleLogin(requestId: number, frame: Uint8Array): void {
    this.checkRequest(frame)
    const { mechanism, message } = readRequest(authenticate, frame)
    if (this.authenticating !== undefined)
      throw new EastGuardError('TOO_MANY_REQUESTS', 'the previous renewal has not been answered')
    this.authenticating = this.login.lifetimeMs > 0 ? 'renewal' : 'login'
    this.requests.run(frame, async () => {
      try {
        const step = await this.login.sasl(mechanism, message)
        if (step.done) this.frames.frameBytesMax = this.settings.frameBytesMax
        const { lifetimeMs } = this.login
        const response = step.done && lifetimeMs > 0 ? encodeLifetime(lifetimeMs) : step.response
        this.writer.push(responseFrame(authenticate, requestId, { response, done: step.done }))
      } catch (error) {
        if (this.login.lifetimeMs === 0) this.refuseInput()
        throw error
      } finally {
        this.authenticating = undefined
      }
    })
  }

  private onProgress(): void {
    if (this.paused || this.phase !== 'open') this.updateFlowControl()
  }

  /** Pauses or resumes reading, and ends a draining connection after its last response. */
  private updateFlowControl(): void {
    if (this.phase === 'closed') return
    const { inFlight, withoutResponse } = this.requests
    if (this.lingering === 'socket-closed' && withoutResponse === 0 && !this.reader.isHolding)
      return this.onClose()
    if (this.phase === 'draining' && inFlight === withoutResponse) {
      if (this.owesCloseNotice && !this.hasHalfClosed) this.writer.push(closeNoticeFrame())
      this.owesCloseNotice = false
      this.writer.flush()
      this.end()
    }
    if (this.hasHalfClosed) this.endAfterInput()
    if (!this.isReading) return
    if (this.reader.canResume) this.readLater()
    // An admitted frame has its memory, and pausing in it would look like a stalled client.
    const pauses = this.reader.isHolding || (this.isFull && this.frames.missingBytes === 0)
    if (pauses === this.paused) return
    // Time spent paused does not count towards the frame timeout.
    if (!pauses && this.frameStartedAt !== undefined) this.frameStartedAt = this.now()
    this.requests.onPaused(pauses)
    this.setPaused(pauses)
  }

  /** A producer with acks=0 closes without waiting, and its requests must still start. */
  private endAfterInput(): void {
    const hasInput = this.reader.isHolding || this.requests.awaitsMemory
    if (this.phase === 'open' && hasInput) this.finishPolls()
    else this.socket.end()
  }

  /** Whether a limit is reached, so that further requests must wait. */
  private get isFull(): boolean {
    const { requestsInFlightMax, connectionBytesMax, answerBytesMax } = this.settings
    const { requests, writer } = this
    return (
      this.authenticating === 'login' ||
      (this.authenticating === 'renewal' && this.login.hasExpired) ||
      requests.awaitsMemory ||
      requests.inFlight >= requestsInFlightMax ||
      requests.inFlightBytes >= connectionBytesMax ||
      (writer.blocked && writer.waitingBytes >= answerBytesMax) ||
      this.memory.isBackedUp
    )
  }

  /** In a microtask, because the caller may be in the middle of a commit. */
  private readLater(): void {
    if (this.readScheduled) return
    this.readScheduled = true
    queueMicrotask(() => {
      this.readScheduled = false
      this.onData()
    })
  }

  private onBlocked(): void {
    if (this.phase === 'closed') return
    this.broker.records.setReadState(this.context, 'paused')
    if (this.blockedSince === undefined) {
      this.blockedSince = this.now()
      this.sentWhenChecked = this.socket.sentBytes
    }
    this.updateFlowControl()
  }

  private onDrain(): void {
    this.writer.blocked = false
    this.broker.records.setReadState(this.context, 'open')
    this.blockedSince = undefined
    this.requests.streams.onDrained()
    this.updateFlowControl()
  }

  checkTimeouts(now: number): void {
    const { frameTimeoutMs, answerTimeoutMs } = this.settings
    // Other clients may have released the memory whose lack paused this one.
    this.onProgress()
    this.acknowledgeBytes()
    if (this.hasReceivedMore() && this.frameStartedAt !== undefined) this.frameStartedAt = now
    if (this.phase === 'open' && this.awaitsHello && now >= this.helloDeadline)
      this.disconnect('did not send a hello')
    else if (this.login.isRequired && now >= this.helloDeadline) this.disconnect('did not log in')
    else if (this.phase === 'ended' && now - this.activeAt >= answerTimeoutMs) {
      this.disconnect('did not close its end')
    } else if (
      !this.paused &&
      this.frameStartedAt !== undefined &&
      now - this.frameStartedAt >= frameTimeoutMs
    ) {
      this.disconnect('did not finish a frame')
    } else if (this.blockedSince !== undefined) {
      const { sentBytes } = this.socket
      if (sentBytes > this.sentWhenChecked) {
        this.sentWhenChecked = sentBytes
        this.blockedSince = now
      } else if (now - this.blockedSince >= answerTimeoutMs)
        this.disconnect('did not read its responses')
    }
  }

  /** On a slow line, the client's ping waits behind its requests, and it would give this broker up. */
  private acknowledgeBytes(): void {
    const before = this.receivedWhenChecked
    const { doneBytes } = this.reader.transfer
    this.receivedWhenChecked = this.frames.midFrame ? doneBytes : undefined
    const isMoving = before !== undefined && doneBytes > before && this.frames.midFrame
    if (isMoving && this.wantsReceipts && this.phase === 'open' && !this.mayHaveLeft)
      this.writer.push(receiptFrame(this.lastProduceId))
  }

  /**
   * A producer with acks=0 may have exited while its system still sends. Any data would then reset
   * the connection, and discard the rest.
   */
  private get mayHaveLeft(): boolean {
    const { inFlight, withoutResponse, streams } = this.requests
    if (inFlight > withoutResponse || streams.count > 0) return false
    const head = this.frames.partialFrame
    return head.length <= REQUEST_BODY_AT || hasNoAcks(head)
  }

  private disconnect(reason: string): void {
    this.destroyWith(`a client ${reason} in time and was disconnected`)
  }

  protected evict(reason: string): void {
    this.destroyWith(`a client was disconnected: ${reason}`)
  }

  private destroyWith(message: string): void {
    const { host, port } = this.socket.remote
    this.ports.log.info(message, { client: `${host}:${port}` })
    this.destroy()
  }

  protected receiving(): Transfer {
    return this.reader.transfer
  }

  protected finishPolls(): void {
    this.requests.fetches.finish()
  }

  /** Sends the error and closes the connection. */
  private fatal(operation: number, requestId: number, error: EastGuardError): void {
    this.writer.push(errorFrame(operation, requestId, error))
    this.refuseInput()
  }

  protected onDraining(): void {
    this.requests.stop()
    this.updateFlowControl()
  }

  private onClose(): void {
    this.phase = 'closed'
    this.lingering = undefined
    this.login.close()
    this.reader.discard()
    this.requests.fetches.cancel()
    this.requests.stop()
    this.memory.close()
    this.broker.records.setReadState(this.context, 'closed')
    this.onClosed()
  }
}
