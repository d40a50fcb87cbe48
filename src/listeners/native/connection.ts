// One native client connection: handshake, request dispatch, back-pressure and timeouts.
//
//   no hello or login within hello_timeout_ms  closed
//   request before a required login            AUTHENTICATION_REQUIRED, closed
//   failed login, revoked credential           AUTHENTICATION_FAILED, closed
//   another request before the hello           HELLO_REQUIRED, closed
//   no common version, wrong cluster           UNSUPPORTED_VERSION, CLUSTER_MISMATCH, closed
//   frame too large or too small               FRAME_TOO_LARGE, MALFORMED_REQUEST, closed
//   bad operation, version or body             error response, stays open
//   frame incomplete after frame_timeout_ms    closed
//   too many requests or bytes in flight       reading pauses
//   client does not read responses             reading pauses; closed after answer_timeout_ms
//   client does not close after the broker     closed after answer_timeout_ms
//
// The produce requests in one received chunk share a group commit.

import { AssertionFailed, assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import {
  type BrokerApi,
  type Login,
  type RequestContext,
  requestContext,
  startFetch,
  toEastGuardError,
} from '../../broker/api.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import { HELLO_BYTES_MAX } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Connection } from '../../ports/streams.ts'
import { authenticate } from '../../wire/native/access.ts'
import { consume, consumeCredit } from '../../wire/native/consume.ts'
import { fetch } from '../../wire/native/fetch.ts'
import {
  errorFrame,
  operationOf,
  readRequest,
  requestIdOf,
  responseFrame,
  versionOf,
} from '../../wire/native/header.ts'
import { hello } from '../../wire/native/hello.ts'
import {
  agreeVersion,
  OPERATION,
  operationName,
  requestFault,
  VERSION_MAX,
  VERSION_MIN,
} from '../../wire/native/operations.ts'
import { ClientConnection } from '../common/client-connection.ts'
import { FetchHandler } from './fetch-handler.ts'
import { ProduceHandler } from './produce-handler.ts'
import { handlerOf } from './requests.ts'
import { ResponseWriter } from './response-writer.ts'
import type { NativeListenerSettings } from './settings.ts'
import { StreamHandler } from './stream-handler.ts'

/** Estimated memory of a decoded request, as a multiple of its frame size. */
const DECODED_SIZE_FACTOR = 32

interface ConnectionPorts {
  readonly clock: Clock
  readonly log: Log
}

export class NativeConnection extends ClientConnection {
  private readonly broker: BrokerApi
  private readonly ports: ConnectionPorts
  private readonly settings: NativeListenerSettings
  private readonly onClosed: () => void
  private readonly reader = new FrameReader(HELLO_BYTES_MAX)
  private readonly writer: ResponseWriter
  private readonly produces: ProduceHandler
  private readonly streams: StreamHandler
  private readonly fetches: FetchHandler
  private readonly context: RequestContext
  private readonly login: Login
  /** A login step is running. Later frames wait for its outcome. */
  private authenticating = false
  /** Frames received after the in-flight limits were reached, in arrival order. */
  private queuedFrames: Uint8Array[] = []
  private drainScheduled = false
  private awaitsHello = true
  private version = 0
  private inFlight = 0
  private inFlightBytes = 0
  /** The hello deadline, then the start times of the other timeouts, on the monotonic clock. */
  private helloDeadline: number
  private frameStartedAt: number | undefined
  private blockedSince: number | undefined
  private lastSentBytes = 0
  private framesSeen = 0

  constructor(
    broker: BrokerApi,
    ports: ConnectionPorts,
    settings: NativeListenerSettings,
    socket: Connection,
    onClosed: () => void,
  ) {
    super(socket, ports.clock)
    this.broker = broker
    this.ports = ports
    this.context = requestContext(socket.remote)
    this.settings = settings
    this.onClosed = onClosed
    this.writer = new ResponseWriter(socket, () => this.onBlocked())
    const taken = (requests: number, bytes: number): void => {
      this.inFlight += requests
      this.inFlightBytes += bytes
    }
    const answered = (bytes: number): void => this.onResponded(bytes)
    this.produces = new ProduceHandler(this.writer, taken, answered)
    const takenOne = (bytes: number): void => taken(1, bytes)
    this.fetches = new FetchHandler(this.writer, takenOne, answered)
    this.streams = new StreamHandler(broker, this.writer, this.context)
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
      onClose: () => this.onClose(),
    })
  }

  private onData(chunk: Uint8Array): void {
    if (this.phase !== 'open') return
    const seen = this.framesSeen
    try {
      this.reader.push(chunk, this.onFrame)
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      // Frame boundaries are lost, so the connection cannot continue.
      this.fatal(0, 0, error)
    }
    this.broker.records.commit()
    if (!this.reader.midFrame) this.frameStartedAt = undefined
    else if (this.frameStartedAt === undefined || this.framesSeen !== seen) {
      this.frameStartedAt = this.now()
    }
    this.updateFlowControl()
  }

  private readonly onFrame = (frame: Uint8Array): boolean => {
    this.framesSeen++
    if (this.queuedFrames.length === 0 && !this.isFull) return this.handleFrame(frame)
    this.queuedFrames.push(frame)
    return true
  }

  private handleFrame(frame: Uint8Array): boolean {
    const operation = operationOf(frame)
    const requestId = requestIdOf(frame)
    try {
      if (this.awaitsHello) this.handleHello(operation, requestId, frame)
      else if (operation === OPERATION.AUTHENTICATE) this.handleLogin(requestId, frame)
      else if (this.login.isRequired) this.fatal(operation, requestId, this.login.reject())
      else if (operation === OPERATION.PRODUCE && versionOf(frame) === this.version) {
        this.produces.handle(this.broker, this.context, frame)
      } else this.dispatch(operation, requestId, frame)
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      if (this.awaitsHello) this.fatal(operation, requestId, error)
      else this.writer.push(errorFrame(operation, requestId, error))
    }
    return this.phase === 'open'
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
    if (!this.login.isRequired) this.reader.frameBytesMax = this.settings.frameBytesMax
    this.writer.push(
      responseFrame(hello, requestId, {
        version,
        nodeId: identity.nodeId,
        clusterId: identity.clusterId,
        brokerVersion: identity.version,
        frameBytesMax: this.settings.frameBytesMax,
        requestsInFlightMax: this.settings.requestsInFlightMax,
      }),
    )
  }

  private handleLogin(requestId: number, frame: Uint8Array): void {
    const fault = requestFault(OPERATION.AUTHENTICATE, versionOf(frame), this.version)
    if (fault !== undefined) throw fault
    const { mechanism, message } = readRequest(authenticate, frame)
    this.authenticating = true
    this.run(OPERATION.AUTHENTICATE, requestId, frame.length, async () => {
      try {
        const step = await this.login.sasl(mechanism, message)
        if (step.done) this.reader.frameBytesMax = this.settings.frameBytesMax
        this.writer.push(responseFrame(authenticate, requestId, step))
      } catch (error) {
        this.drain()
        throw error
      } finally {
        this.authenticating = false
      }
    })
  }

  private dispatch(operation: number, requestId: number, frame: Uint8Array): void {
    const fault = requestFault(operation, versionOf(frame), this.version)
    if (fault !== undefined) throw fault
    switch (operation) {
      case OPERATION.FETCH: {
        const request = readRequest(fetch, frame)
        const pending = startFetch(this.broker.records, this.context, this.ports.clock, request)
        this.fetches.track(requestId, pending, frame.length * DECODED_SIZE_FACTOR)
        return
      }
      case OPERATION.CONSUME: {
        const request = readRequest(consume, frame)
        this.run(operation, requestId, frame.length, () => this.streams.open(requestId, request))
        return
      }
      case OPERATION.CONSUME_CREDIT:
        this.streams.grant(requestId, readRequest(consumeCredit, frame).bytes)
        return
      case OPERATION.CONSUME_CLOSE:
        this.streams.close(requestId)
        return
      default: {
        const handler = handlerOf(operation)
        assert(handler !== undefined, `${operationName(operation)} has no handler`)
        this.run(operation, requestId, frame.length, async () => {
          this.writer.push(await handler(this.broker, this.context, frame))
        })
      }
    }
  }

  /** Tracks an asynchronous request as in flight. `work` writes the response. */
  private run(
    operation: number,
    requestId: number,
    frameBytes: number,
    work: () => Promise<void>,
  ): void {
    const bytes = frameBytes * DECODED_SIZE_FACTOR
    this.inFlight++
    this.inFlightBytes += bytes
    work()
      .catch((error: unknown) => this.onRequestFailed(operation, requestId, error))
      .finally(() => this.onResponded(bytes))
      .catch((error: unknown) => this.crash(error))
  }

  private onRequestFailed(operation: number, requestId: number, error: unknown): void {
    if (error instanceof AssertionFailed) throw error
    const known = toEastGuardError(error)
    if (known.code === 'INTERNAL') {
      this.ports.log.error('a request failed with an internal error', {
        operation,
        err: error,
      })
    }
    this.writer.push(errorFrame(operation, requestId, known))
  }

  /** Rethrows a failed assertion outside the promise chain, so that it is not swallowed. */
  private crash(error: unknown): void {
    queueMicrotask(() => {
      throw error
    })
  }

  private onResponded(bytes: number): void {
    this.inFlight--
    this.inFlightBytes -= bytes
    if (this.paused || this.phase === 'draining') this.updateFlowControl()
  }

  /** Pauses or resumes reading, and ends a draining connection after its last response. */
  private updateFlowControl(): void {
    if (this.phase === 'draining' && this.inFlight === 0) {
      this.writer.flush()
      this.end()
    }
    if (this.phase !== 'open') return
    const { isFull: full } = this
    if (!full && this.queuedFrames.length > 0) {
      this.handleQueuedFrames()
      return
    }
    if (full === this.paused) return
    // Time spent paused does not count towards the frame timeout.
    if (!full && this.frameStartedAt !== undefined) this.frameStartedAt = this.now()
    this.setPaused(full)
  }

  /** Whether a limit is reached, so that further requests must wait. */
  private get isFull(): boolean {
    const { requestsInFlightMax, connectionBytesMax, answerBytesMax } = this.settings
    return (
      this.authenticating ||
      this.inFlight >= requestsInFlightMax ||
      this.inFlightBytes >= connectionBytesMax ||
      (this.writer.blocked && this.writer.waitingBytes >= answerBytesMax)
    )
  }

  /** Handles held frames in a microtask, because the caller may be in the middle of a commit. */
  private handleQueuedFrames(): void {
    if (this.drainScheduled) return
    this.drainScheduled = true
    queueMicrotask(() => {
      this.drainScheduled = false
      let at = 0
      while (at < this.queuedFrames.length && this.phase === 'open' && !this.isFull) {
        this.handleFrame(this.queuedFrames[at++] as Uint8Array)
      }
      this.queuedFrames = this.queuedFrames.slice(at)
      this.broker.records.commit()
      this.updateFlowControl()
    })
  }

  private onBlocked(): void {
    this.broker.records.setReadsPaused(this.context, true)
    if (this.blockedSince === undefined) {
      this.blockedSince = this.now()
      this.lastSentBytes = this.sentBytes()
    }
    this.updateFlowControl()
  }

  private sentBytes(): number {
    return this.writer.writtenBytes - this.socket.queuedBytes
  }

  private onDrain(): void {
    this.writer.blocked = false
    this.broker.records.setReadsPaused(this.context, false)
    this.blockedSince = undefined
    this.streams.onDrained()
    this.updateFlowControl()
  }

  checkTimeouts(now: number): void {
    const { frameTimeoutMs, answerTimeoutMs } = this.settings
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
      const taken = this.sentBytes()
      if (taken > this.lastSentBytes) {
        this.lastSentBytes = taken
        this.blockedSince = now
      } else if (now - this.blockedSince >= answerTimeoutMs)
        this.disconnect('did not read its responses')
    }
  }

  private disconnect(reason: string): void {
    const { host, port } = this.socket.remote
    this.ports.log.info(`a client ${reason} in time and was disconnected`, {
      client: `${host}:${port}`,
    })
    this.socket.destroy()
  }

  /** Sends the error and closes the connection. */
  private fatal(operation: number, requestId: number, error: EastGuardError): void {
    this.writer.push(errorFrame(operation, requestId, error))
    this.drain()
  }

  protected onDraining(): void {
    this.streams.closeAll()
    this.queuedFrames = []
    this.fetches.finish()
    this.updateFlowControl()
  }

  private onClose(): void {
    this.phase = 'closed'
    this.login.close()
    this.streams.closeAll()
    this.queuedFrames = []
    this.fetches.cancel()
    this.broker.records.setReadsPaused(this.context, true)
    this.onClosed()
  }
}
