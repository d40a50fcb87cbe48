// One Walrus client connection. Requests take effect and are answered in order. Consecutive
// requests with the same command run together, so that they share syncs.

import { AssertionFailed } from '../../base/assert.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import type { Charge, MemoryBudget, Transfer } from '../../broker/api.ts'
import { encodeFrames, REQUEST_BYTES_MAX, WalrusFrameReader } from '../../model/walrus-frame.ts'
import type { Connection } from '../../ports/streams.ts'
import { parseRequest, type WalrusRequest } from '../../wire/walrus/request.ts'
import { ClientConnection } from '../common/client-connection.ts'
import { frameMemory, RequestReader } from '../common/request-reader.ts'
import { errorResponse, execute, isError } from './commands.ts'
import { WALRUS_COSTS } from './costs.ts'
import type { Cursors } from './cursors.ts'
import {
  type ListenerSettings,
  openSession,
  type Services,
  type WalrusClientSession,
  type WalrusPorts,
} from './session.ts'
import { timeLeft } from './time-limits.ts'
import { REQUEST_TIMEOUT_MS, SHARED_DEADLINE_SPREAD_MS, STARTUP_WAIT_MS } from './timings.ts'

const QUEUED_BYTES_MAX = 1024 * 1024
const RUN_REQUESTS_MAX = 2048
const RUN_TOPICS_MAX = 16
/** The bytes that a topic's GETs return in one run, unless a single record is larger. */
const GET_GROUP_BYTES = 1024 * 1024

interface Pending {
  /** The error message, if the request is invalid. */
  readonly request: WalrusRequest | string
  readonly bytes: number
  readonly receivedAt: number
  response: Uint8Array | undefined
}

interface ConnectionHost {
  readonly ports: WalrusPorts
  readonly memory: MemoryBudget
  readonly settings: ListenerSettings
  readonly cursors: Cursors
  onClosed(): void
}

export class WalrusConnection extends ClientConnection {
  private readonly host: ConnectionHost
  private readonly frames = new WalrusFrameReader(REQUEST_BYTES_MAX)
  private readonly reader: RequestReader<Uint8Array | undefined>
  /** The responses in the queue, which wait for earlier ones. */
  private readonly responses: Charge
  /** Covers them instead during a run, which may wait for the responses pool and must not hold it. */
  private readonly reserved: Charge
  /** Bounded by pausing the socket. */
  private readonly queue: Pending[] = []
  private queuedBytes = 0
  private session: WalrusClientSession | undefined
  private loginError: string | undefined
  private running = false
  /** The socket's send buffer is full. */
  private blocked = false
  /** Time in the queue counts against a request only while the requests before it are stalled. */
  private progressAt = 0

  constructor(host: ConnectionHost, socket: Connection) {
    super(socket, host.ports.clock, host.memory)
    this.host = host
    this.responses = this.memory.lastingCharge('responses')
    this.reserved = this.memory.lastingCharge('polls')
    this.reader = new RequestReader(this.frames, this.memory, {
      hasRoom: () => this.acceptsInput && this.queuedBytes <= QUEUED_BYTES_MAX,
      onFrame: (body) => this.onFrame(body),
      onGranted: () => this.onData(),
    })
    socket.handle({
      onData: (chunk) => this.onData(chunk),
      onDrain: () => {
        this.blocked = false
        this.progressAt = this.now()
        this.advance()
      },
      onSent: () => {
        this.memory.setUnsent(socket.queuedBytes)
        if (this.queue.length > 0) this.advance()
      },
      onEnd: () => {
        this.hasHalfClosed = true
        this.drain()
      },
      onClose: () => {
        this.phase = 'closed'
        if (this.session !== undefined) this.session.disconnected = true
        this.session?.logOut()
        this.reader.discard()
        this.memory.close()
        this.advance()
        host.onClosed()
      },
    })
  }

  /** Starts executing requests. Called once the broker is ready. */
  open(services: Services): void {
    try {
      this.session = openSession(services, this.socket)
    } catch (error) {
      this.loginError = messageOf(error)
    }
    this.advance()
  }

  /** The requests that a client sent before its half-close are still executed. */
  private get acceptsInput(): boolean {
    return this.phase === 'open' || (this.phase === 'draining' && this.hasHalfClosed)
  }

  /** Without a chunk, continues with the bytes that were held back. */
  private onData(chunk?: Uint8Array): void {
    if (!this.acceptsInput) return
    if (!this.frames.midFrame && !this.blocked) this.activeAt = this.now()
    this.reader.read(chunk)
    this.advance()
  }

  private onFrame(body: Uint8Array | undefined): void {
    const receivedAt = this.now()
    const request = parseRequest(body)
    const bytes = frameMemory(body?.length ?? 0)
    this.queue.push({ request, bytes, receivedAt, response: undefined })
    this.queuedBytes += bytes
    if (!this.blocked) this.activeAt = receivedAt
  }

  private advance(): void {
    if (this.phase === 'closed' && !this.running) this.dequeue(this.queue.length)
    if (this.phase === 'closed' || this.phase === 'ended') return
    if (this.loginError !== undefined && this.queue.length > 0) {
      this.rejectQueued(this.loginError)
      this.phase = 'draining'
    }
    this.flush()
    while (this.reader.canResume && !this.memory.isBackedUp) {
      this.reader.read()
      this.flush()
    }
    const [first] = this.queue
    const isDone = first === undefined && !(this.acceptsInput && this.reader.isHolding)
    if (isDone && this.phase === 'draining') this.end()
    else if (first && this.session && !this.running && !this.blocked && !this.memory.isBackedUp) {
      void this.run(this.session, first)
    }
    const pauses = this.acceptsInput && this.reader.isHolding
    // Time spent paused does not count towards the frame timeout.
    if (this.paused && !pauses && !this.blocked) this.activeAt = this.now()
    this.setPaused(pauses)
  }

  private flush(): void {
    if (this.blocked || this.memory.isBackedUp) return
    const responses: Uint8Array[] = []
    for (const { request, response } of this.queue) {
      const body = typeof request === 'string' ? errorResponse(request) : response
      if (body === undefined) break
      responses.push(body)
    }
    if (responses.length === 0) return
    this.blocked = !this.socket.write([encodeFrames(responses)])
    this.memory.setUnsent(this.socket.queuedBytes)
    this.dequeue(responses.length)
    this.activeAt = this.now()
  }

  private dequeue(count: number): void {
    const bytes = this.queue.splice(0, count).reduce((sum, pending) => sum + pending.bytes, 0)
    this.queuedBytes -= bytes
    this.reader.release(bytes)
    this.chargeResponses()
  }

  private chargeResponses(): void {
    const { reserved } = this
    const bytes = this.queue.reduce((sum, { response }) => sum + (response?.length ?? 0), 0)
    if (reserved.bytes > 0) reserved.set(Math.max(reserved.bytes, bytes))
    this.responses.set(reserved.bytes > 0 ? 0 : bytes)
  }

  private async run(session: WalrusClientSession, first: Pending): Promise<void> {
    this.running = true
    const startAt = Math.max(first.receivedAt, this.progressAt)
    const deadline = { atMs: startAt + REQUEST_TIMEOUT_MS }
    this.reserved.set(this.responses.bytes)
    const groups = this.nextRun(startAt)
    this.responses.release()
    await Promise.all(groups.map((group) => this.runGroup(session, group, deadline)))
    this.reserved.release()
    this.chargeResponses()
    const stalled = isError(first.response) && timeLeft(session, deadline) < REQUEST_TIMEOUT_MS / 2
    if (!stalled) this.progressAt = this.now()
    this.running = false
    this.advance()
  }

  /** The leading requests with the same command and a similar deadline, grouped by topic. */
  private nextRun(startAt: number): Pending[][] {
    const groups = new Map<string, Pending[]>()
    let command: string | undefined
    let count = 0
    for (const pending of this.queue) {
      const { request, response, receivedAt } = pending
      if (typeof request === 'string' || response !== undefined) break
      command ??= request.command
      if (request.command !== command || ++count > RUN_REQUESTS_MAX) break
      if (receivedAt - startAt > SHARED_DEADLINE_SPREAD_MS) break
      const group = groups.get(request.topic)
      if (group !== undefined) group.push(pending)
      else if (groups.size === 0 || this.admitTopic(request, groups.size))
        groups.set(request.topic, [pending])
      else break
    }
    return [...groups.values()]
  }

  /** Whether a run that has `topics` may take another. Its responses wait for each other. */
  private admitTopic({ command }: WalrusRequest, topics: number): boolean {
    if (topics >= RUN_TOPICS_MAX || WALRUS_COSTS[command].build !== undefined) return false
    return command !== 'GET' || this.reserved.tryAdd((topics === 1 ? 2 : 1) * GET_GROUP_BYTES)
  }

  private async runGroup(
    session: WalrusClientSession,
    group: Pending[],
    deadline: Deadline,
  ): Promise<void> {
    const requests = group.map(({ request }) => request as WalrusRequest)
    const { build } = WALRUS_COSTS[(requests[0] as WalrusRequest).command]
    const charge = this.memory.charge('responses')
    const run = (): Promise<Uint8Array[]> => execute(session, this.host.cursors, requests, deadline)
    try {
      const responses = await (build === undefined
        ? run()
        : this.memory.buildResponse(build, charge, run))
      for (const [i, pending] of group.entries()) pending.response = responses[i]
    } catch (error) {
      if (error instanceof AssertionFailed) throw error
      if (!(error instanceof EastGuardError))
        session.ports.log.error('a Walrus request failed', { err: error })
      const response = errorResponse(messageOf(error))
      for (const pending of group) pending.response = response
    }
    this.chargeResponses()
    charge.release()
  }

  private rejectQueued(message: string): void {
    const response = errorResponse(message)
    for (const pending of this.queue) pending.response = response
  }

  /** Idle connections stay open, because Walrus clients do not reconnect. */
  checkTimeouts(now: number): void {
    const { answerTimeoutMs, frameTimeoutMs, helloTimeoutMs } = this.host.settings
    if (this.session === undefined && now - (this.queue[0]?.receivedAt ?? now) > STARTUP_WAIT_MS) {
      this.rejectQueued('the node is starting or waiting for a quorum')
      this.advance()
    }
    // Other clients may have released the memory whose lack stopped this one.
    if (this.queue.length > 0 || this.paused) this.advance()
    let limitMs = Infinity
    if (this.loginError !== undefined) limitMs = helloTimeoutMs
    else if (this.blocked || this.phase === 'ended') limitMs = answerTimeoutMs
    else if (this.frames.midFrame && !this.paused) limitMs = frameTimeoutMs
    if (this.inactiveMs(now) >= limitMs) this.destroy()
  }

  protected receiving(): Transfer {
    return this.reader.transfer
  }

  /** No Walrus request waits for an event. */
  protected finishPolls(): void {}

  protected evict(reason: string): void {
    const { host, port } = this.socket.remote
    this.host.ports.log.info('a Walrus client was disconnected', {
      client: `${host}:${port}`,
      reason,
    })
    this.destroy()
  }

  protected onDraining(): void {
    this.advance()
  }
}
