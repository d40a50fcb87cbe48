// One Walrus client connection. Requests take effect and are answered in order. Consecutive
// requests with the same command run together, so that they share syncs.

import { AssertionFailed } from '../../base/assert.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { type Deadline } from '../../base/timing.ts'
import { encodeFrames, REQUEST_BYTES_MAX, WalrusFrameReader } from '../../model/walrus-frame.ts'
import type { Connection } from '../../ports/streams.ts'
import { parseRequest, type WalrusRequest } from '../../wire/walrus/request.ts'
import { ClientConnection } from '../common/client-connection.ts'
import { errorResponse, execute, isError } from './commands.ts'
import type { Cursors } from './cursors.ts'
import {
  type ListenerSettings,
  openSession,
  type Services,
  type WalrusClientSession,
  type WalrusPorts,
} from './session.ts'
import { REQUEST_TIMEOUT_MS, timeLeft } from './time-limits.ts'

const QUEUED_BYTES_MAX = 1024 * 1024
/** Charged per request for its bookkeeping. */
const OVERHEAD_BYTES = 256
const RUN_REQUESTS_MAX = 2048
const RUN_TOPICS_MAX = 16
const DEADLINE_SPREAD_MS = 100
/** How long a request waits for a starting broker. */
const STARTUP_WAIT_MS = 3000

interface Pending {
  /** The error message, if the request is invalid. */
  readonly request: WalrusRequest | string
  readonly bytes: number
  readonly receivedAt: number
  response: Uint8Array | undefined
}

interface ConnectionHost {
  readonly ports: WalrusPorts
  readonly settings: ListenerSettings
  readonly cursors: Cursors
  onClosed(): void
}

export class WalrusConnection extends ClientConnection {
  private readonly host: ConnectionHost
  private readonly reader = new WalrusFrameReader(REQUEST_BYTES_MAX)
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
    super(socket, host.ports.clock)
    this.host = host
    socket.handle({
      onData: (chunk) => this.onData(chunk),
      onDrain: () => {
        this.blocked = false
        this.progressAt = this.now()
        this.advance()
      },
      onEnd: () => this.drain(),
      onClose: () => {
        this.phase = 'closed'
        if (this.session !== undefined) this.session.disconnected = true
        this.session?.logOut()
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

  private onData(chunk: Uint8Array): void {
    if (this.phase !== 'open') return
    const receivedAt = this.now()
    let progressed = !this.reader.midFrame
    // The chunk is borrowed, and payloads are views of it.
    this.reader.push(new Uint8Array(chunk), (body) => {
      const bytes = OVERHEAD_BYTES + (body?.length ?? 0)
      this.queue.push({ request: parseRequest(body), bytes, receivedAt, response: undefined })
      this.queuedBytes += bytes
      progressed = true
    })
    if (progressed && !this.blocked) this.activeAt = receivedAt
    this.advance()
  }

  private advance(): void {
    if (this.phase === 'closed' || this.phase === 'ended') return
    if (this.loginError !== undefined && this.queue.length > 0) {
      this.rejectQueued(this.loginError)
      this.phase = 'draining'
    }
    this.flush()
    const [first] = this.queue
    if (first === undefined && this.phase === 'draining') this.end()
    else if (first && this.session && !this.running && !this.blocked) {
      void this.run(this.session, first)
    }
    this.setPaused(this.queuedBytes > QUEUED_BYTES_MAX)
  }

  private flush(): void {
    if (this.blocked) return
    const responses: Uint8Array[] = []
    for (const { request, response, bytes } of this.queue) {
      const body = typeof request === 'string' ? errorResponse(request) : response
      if (body === undefined) break
      responses.push(body)
      this.queuedBytes -= bytes
    }
    if (responses.length === 0) return
    this.queue.splice(0, responses.length)
    this.blocked = !this.socket.write([encodeFrames(responses)])
    this.activeAt = this.now()
  }

  private async run(session: WalrusClientSession, first: Pending): Promise<void> {
    this.running = true
    const startAt = Math.max(first.receivedAt, this.progressAt)
    const deadline = { atMs: startAt + REQUEST_TIMEOUT_MS }
    await Promise.all(this.nextRun(startAt).map((group) => this.runGroup(session, group, deadline)))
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
      if (receivedAt - startAt > DEADLINE_SPREAD_MS) break
      const group = groups.get(request.topic)
      if (group !== undefined) group.push(pending)
      else if (groups.size < RUN_TOPICS_MAX) groups.set(request.topic, [pending])
      else break
    }
    return [...groups.values()]
  }

  private async runGroup(
    session: WalrusClientSession,
    group: Pending[],
    deadline: Deadline,
  ): Promise<void> {
    try {
      const requests = group.map(({ request }) => request as WalrusRequest)
      const responses = await execute(session, this.host.cursors, requests, deadline)
      for (const [i, pending] of group.entries()) pending.response = responses[i]
    } catch (error) {
      if (error instanceof AssertionFailed) throw error
      if (!(error instanceof EastGuardError))
        session.ports.log.error('a Walrus request failed', { err: error })
      const response = errorResponse(messageOf(error))
      for (const pending of group) pending.response = response
    }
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
    let limitMs = Infinity
    if (this.loginError !== undefined) limitMs = helloTimeoutMs
    else if (this.blocked || this.phase === 'ended') limitMs = answerTimeoutMs
    else if (this.reader.midFrame && !this.paused) limitMs = frameTimeoutMs
    if (this.inactiveMs(now) >= limitMs) this.destroy()
  }

  protected onDraining(): void {
    this.advance()
  }
}
