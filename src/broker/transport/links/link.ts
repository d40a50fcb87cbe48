// Outbound connection to one peer, dialled on first use and redialled with back-off.
//
//          send                 welcome
//   idle ────────> dialling ─────────────> up ──┐
//    ^                │ failed, refused,        │ closed, bad frame, no pong,
//    │                │ timed out               │ peer restarted
//    │ no demand      v                         │
//    └──────────── pausing <────────────────────┘
//                     │ back-off elapsed, and the link is needed or was just lost
//                     └──────> dialling
//
// Queueing and dropping are left to the FrameWriter.
//
// KeepAlive detects half-open connections, and finds unused ones. Closing an unused one suspends the
// link: it returns to idle, but still counts as up and queues messages. The next use dials again,
// and listeners hear of it only if that fails.

import { messageOf } from '../../../base/errors.ts'
import { Backoff } from '../../../base/timing.ts'
import { newestStart } from '../../../model/cluster/boot-history.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import { type Connection, ConnectionRefusedError } from '../../../ports/streams.ts'
import { helloFrame, type Welcome } from '../../../wire/peer/hello.ts'
import { type AnyFrame, FrameDecoder } from './frames.ts'
import { KeepAlive } from './keep-alive.ts'
import type { FrameWriter, LinkContext, LinksOptions } from './types.ts'

/** `away`: backing off after a failure, or stopped. */
export type LinkState = 'up' | 'dialling' | 'away'

export class Link<M> {
  readonly to: NodeId
  private readonly shared: LinkContext<M>
  private readonly options: LinksOptions<M>
  private readonly writer: FrameWriter
  private readonly backoff: Backoff
  private state: 'idle' | 'dialling' | 'up' | 'pausing' | 'stopped' = 'idle'
  /** The dial timeout, the back-off timer or an overdue peer's grace period. */
  private timer: Timer | undefined
  private dial: AbortController | undefined
  private connection: Connection | undefined
  private reconnectAfterPause = false
  private keepOpen = false
  private peerBoot = 0
  private upSince = 0
  private failures = 0
  /** How long the peer had been silent when the last connection ended. */
  private lastSilentMs = 0
  /** Defined while the link is up. */
  private keepAlive: KeepAlive | undefined
  private isSuspended = false

  constructor(to: NodeId, shared: LinkContext<M>) {
    const { options } = shared
    this.to = to
    this.shared = shared
    this.options = options
    this.writer = options.writerFor(to, 'out')
    const { backoffMs, backoffMaxMs } = options.settings
    this.backoff = new Backoff(options.ports.random, backoffMs, backoffMaxMs)
  }

  get up(): boolean {
    return this.state === 'up'
  }

  /** Whether listeners last heard that the link is up, as a suspended link is. */
  get countsAsUp(): boolean {
    return this.up || this.isSuspended
  }

  /** Whether the last attempt to connect has failed. */
  get isUnreachable(): boolean {
    return this.failures > 0
  }

  /** Whether the peer is unreachable, or an expected answer has been missing for a whole tick. */
  get isSilent(): boolean {
    const silentMs = this.keepAlive?.silentMs ?? this.lastSilentMs
    return silentMs > this.options.settings.pingMs || this.isUnreachable
  }

  /** Dials if idle and returns the state. Never invokes a callback synchronously. */
  ensureConnected(): LinkState {
    this.keepAlive?.onUse()
    if (this.state === 'idle') this.startDial()
    if (this.state === 'pausing') this.reconnectAfterPause = true
    return this.state === 'up' || this.state === 'dialling' ? this.state : 'away'
  }

  /** Sets whether to keep reconnecting even with nothing to send. */
  keepConnected(keepOpen: boolean): void {
    this.keepOpen = keepOpen
    if (keepOpen) this.ensureConnected()
  }

  /** The peer connected to this broker: drops a link to its older boot and skips the back-off. */
  onPeerConnected(bootCount: number): void {
    if (this.state === 'up' && bootCount > this.peerBoot) this.onLost('the peer restarted')
    if (this.state !== 'pausing') return
    this.backoff.reset()
    this.timer?.cancel()
    this.startDial()
  }

  // Dialling.

  private startDial(): void {
    const { clock, streams } = this.options.ports
    const { dialTimeoutMs } = this.options.settings
    const dial = new AbortController()
    this.state = 'dialling'
    this.dial = dial
    this.reconnectAfterPause = false
    const address = this.options.directory.addressOf(this.to)
    if (address === undefined) {
      const fail = (): void => this.fail('the peer address is unknown')
      // The failure of a suspended link calls listeners, which must not happen inside `send`.
      if (this.isSuspended) this.timer = clock.after(0, fail)
      else fail()
      return
    }
    this.timer = clock.after(dialTimeoutMs, () =>
      this.fail(`handshake timed out after ${dialTimeoutMs} ms`),
    )
    streams.connect(address, { timeoutMs: dialTimeoutMs, signal: dial.signal }).then(
      (connection) => {
        if (this.dial === dial) this.sendHello(connection)
        else closeUnused(connection)
      },
      (error: unknown) => {
        if (this.dial !== dial) return
        this.fail(messageOf(error))
        if (error instanceof ConnectionRefusedError) this.options.onDialRefused?.(this.to)
      },
    )
  }

  private sendHello(connection: Connection): void {
    const { identity, protocol } = this.options
    const frames = new FrameDecoder(identity.nodeId, protocol, 'out')
    this.connection = connection
    this.shared.opened(connection)
    connection.handle({
      onData: (chunk) => this.onData(connection, frames, chunk),
      onDrain: () => {
        if (this.connection === connection) this.writer.onDrain()
      },
      onClose: (error) => {
        this.shared.closed(connection)
        if (this.connection !== connection) return
        const wasDialling = this.state === 'dialling'
        this.end(error?.message ?? 'connection closed by the peer')
        // A proxy, or the kernel for a process that is ending, accepts the connection first.
        if (wasDialling) this.options.onDialRefused?.(this.to)
      },
    })
    const { min: version, max: versionMax } = this.options.versions
    const hello = { version, versionMax, ...identity, to: this.to, bulk: this.shared.bulk }
    connection.write([helloFrame(hello, protocol.magic)])
  }

  private onData(connection: Connection, frames: FrameDecoder<M>, chunk: Uint8Array): void {
    this.options.counters.receivedBytes.add(chunk.length)
    const { frames: whole, fault } = frames.push(chunk)
    for (const frame of whole) {
      if (this.connection !== connection) return
      this.onFrame(connection, frame)
    }
    if (this.connection !== connection) return
    if (fault !== undefined) this.onProtocolError(fault)
    else this.keepAlive?.onData()
  }

  private onFrame(connection: Connection, frame: AnyFrame<M>): void {
    if (this.state === 'up') {
      if (frame.kind === 'messages') {
        this.keepAlive?.onUse()
        this.options.receive(this.to, this.peerBoot, frame.messages)
      } else if (frame.kind === 'pong') this.keepAlive?.onPong(frame.number)
      else this.onProtocolError(`unexpected ${frame.kind} frame after the handshake`)
    } else if (frame.kind === 'welcome') this.onWelcome(connection, frame.welcome)
    else if (frame.kind === 'refusal') {
      const { reason, text } = frame.refusal
      this.end(`refused by the peer: ${text} (${reason})`)
      if (reason === 'old-boot') this.shared.refusedAsOld(this.to)
    } else this.onProtocolError(`expected a welcome frame, got ${frame.kind}`)
  }

  private onWelcome(connection: Connection, welcome: Welcome): void {
    const { identity, ports, settings, versions } = this.options
    const { version } = welcome
    if (version < versions.min || version > versions.max) {
      return this.onProtocolError(`protocol version ${version} was not offered`)
    }
    if (welcome.nodeId !== this.to || welcome.clusterId !== identity.clusterId) {
      return this.end(
        `the address belongs to node ${welcome.nodeId} of cluster ${welcome.clusterId}`,
      )
    }
    const start = newestStart(welcome.starts)
    if (this.shared.isOld(welcome.nodeId, welcome.starts)) {
      return this.end(
        `the peer's data directory is stale: boot ${start.bootCount} conflicts with a known boot`,
      )
    }
    // No need to await this: the peer's requests use the inbound connection, which does wait.
    this.shared.remember(welcome.nodeId, start).catch(() => undefined)
    this.state = 'up'
    this.dial = undefined
    this.timer?.cancel()
    this.peerBoot = start.bootCount
    this.upSince = ports.clock.monotonic()
    this.failures = 0
    this.lastSilentMs = 0
    const resumes = this.isSuspended
    this.isSuspended = false
    const rule = this.options.protocol.isOneWay ? 'awaited' : 'silent'
    this.keepAlive = new KeepAlive(rule, settings, ports.clock, this.writer)
    // Ping first, so that the peer knows this broker's wall clock before any message.
    connection.write([this.keepAlive.nextPing()])
    this.writer.open(connection)
    const { bootCount } = start
    ports.log[resumes ? 'debug' : 'info']('connected to a broker', {
      node: this.to,
      port: this.options.port,
      bootCount,
      version,
    })
    if (!resumes) this.options.onLinkChanged(this.to, 'out', true, this.peerBoot)
  }

  // Failure handling.

  private onProtocolError(fault: string): void {
    this.options.counters.badFrames.add(1)
    this.end(`the peer sent invalid data: ${fault}`)
  }

  private end(reason: string): void {
    if (this.state === 'up') this.onLost(reason)
    else this.fail(reason)
  }

  private onLost(why: string): void {
    const silentMs = this.keepAlive?.silentMs ?? 0
    this.lastSilentMs = silentMs
    const { counters, port, ports, settings } = this.options
    counters.lostLinks.add(1)
    ports.log.warn('lost the connection to a broker', { node: this.to, port, why })
    const wasStable = ports.clock.monotonic() - this.upSince >= settings.backoffMaxMs
    if (wasStable) this.backoff.reset()
    this.disconnect()
    // A refused dial shows that the peer's process has ended, and writes wait for that news.
    this.pause(wasStable ? 0 : this.backoff.next())
    this.reconnectAfterPause = true
    this.options.onConnectionFailed?.(this.to, silentMs)
    this.options.onLinkChanged(this.to, 'out', false, this.peerBoot)
  }

  private fail(why: string): void {
    const { counters, port, ports } = this.options
    counters.failedDials.add(1)
    const level = this.failures++ === 0 ? 'warn' : 'debug'
    ports.log[level]('a broker cannot be reached', { node: this.to, port, why })
    const wasSuspended = this.isSuspended
    this.disconnect()
    this.pause(this.backoff.next())
    this.options.onConnectionFailed?.(this.to, 0)
    if (!wasSuspended) return
    this.reconnectAfterPause = true
    this.options.onLinkChanged(this.to, 'out', false, this.peerBoot)
  }

  private disconnect(): void {
    const { dial, connection } = this
    this.dial = undefined
    this.connection = undefined
    this.keepAlive = undefined
    this.isSuspended = false
    this.timer?.cancel()
    dial?.abort()
    connection?.destroy()
    this.writer.close()
  }

  private pause(ms: number): void {
    this.state = 'pausing'
    this.timer = this.options.ports.clock.after(ms, () => {
      if (this.reconnectAfterPause || this.keepOpen) this.startDial()
      else this.state = 'idle'
    })
  }

  // Keep-alive.

  /** Called every `pingMs`. */
  tick(): void {
    const { keepAlive } = this
    if (keepAlive === undefined) return
    const action = keepAlive.tick(this.keepOpen)
    if (action === 'ping') this.writer.sendKeepAlive(keepAlive.nextPing())
    else if (action === 'close') this.suspend()
    else if (action === 'time-out') this.onOverdue(keepAlive)
  }

  private onOverdue(keepAlive: KeepAlive): void {
    const { ports, settings } = this.options
    const timeOut = (): void => {
      if (keepAlive.isOverdue) this.onLost(`ping timed out after ${settings.pongTimeoutMs} ms`)
    }
    const { graceMs } = keepAlive
    this.timer?.cancel()
    if (graceMs > 0) this.timer = ports.clock.after(graceMs, timeOut)
    else timeOut()
  }

  /** Closes a connection whose messages have all arrived. The acceptor only frees its state. */
  private suspend(): void {
    const { connection } = this
    const { ports, port } = this.options
    ports.log.debug('closed an unused connection to a broker', { node: this.to, port })
    this.state = 'idle'
    this.isSuspended = true
    this.connection = undefined
    this.keepAlive = undefined
    this.timer?.cancel()
    this.writer.suspend()
    connection?.destroy()
  }

  /** Flushes queued data and closes permanently. */
  stop(): void {
    const { connection } = this
    if (this.state !== 'up' || connection === undefined) return this.abort()
    this.writer.flush()
    connection.end()
    this.writer.close()
    this.timer?.cancel()
    this.state = 'stopped'
    this.connection = undefined
    this.keepAlive = undefined
  }

  /** Closes permanently without flushing. */
  abort(): void {
    this.disconnect()
    this.state = 'stopped'
  }
}

/** Closes a connection that has no handlers yet. */
export function closeUnused(connection: Connection): void {
  connection.handle({ onData: () => {}, onClose: () => {} })
  connection.destroy()
}
