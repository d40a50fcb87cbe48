// Inbound connection from a peer: handshake, pongs and message delivery.
//
//   connected ── hello ──> remembering ── boot persisted ──> greeted ──> closed
//
// A new boot of the peer is persisted before the welcome, so that a stale copy of that peer is
// rejected even after this broker crashes.
//
// A mismatched hello is refused with a reason. The connection is also closed on a handshake or idle
// timeout, a malformed frame, unread pongs, a failure to persist the boot, or a newer connection
// from the same peer.

import { messageOf } from '../../../base/errors.ts'
import { newestStart } from '../../../model/cluster/boot-history.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Connection } from '../../../ports/streams.ts'
import { pongFrame } from '../../../wire/peer/frame.ts'
import {
  type Hello,
  type HelloRefusal,
  offeredVersions,
  refusalFrame,
  welcomeFrame,
} from '../../../wire/peer/hello.ts'
import { type AnyFrame, FrameDecoder } from './frames.ts'
import type { FrameWriter, LinkContext } from './types.ts'

export interface InboundOwner<M> {
  contextOf(hello: Hello): LinkContext<M>
  refusalOf(hello: Hello): HelloRefusal | undefined
  /** Handshake complete. Must close the peer's older connections to preserve message order. */
  onHandshake(inbound: Inbound<M>, hello: Hello): void
  /** Called when the connection has closed. */
  onClosed(inbound: Inbound<M>): void
}

export class Inbound<M> {
  /** The peer; undefined until the handshake completes. */
  from: NodeId | undefined
  /** The peer's boot count. */
  boot = 0
  private writer: FrameWriter | undefined
  private readonly connection: Connection
  shared: LinkContext<M>
  private readonly owner: InboundOwner<M>
  private readonly frames: FrameDecoder<M>
  private state: 'connected' | 'remembering' | 'greeted' | 'refused' | 'closed' = 'connected'
  private silentTicks = 0
  /** How long the dialer may go without pings, beyond its usual interval. */
  private quietMs = 0
  private lastPing = 0
  /** Whether data has arrived since the last pong. */
  private receivedData = false

  constructor(connection: Connection, shared: LinkContext<M>, owner: InboundOwner<M>) {
    this.connection = connection
    this.shared = shared
    this.owner = owner
    const { identity, protocol } = shared.options
    this.frames = new FrameDecoder(identity.nodeId, protocol, 'in')
    shared.opened(connection)
    connection.handle({
      onData: (chunk) => this.onData(chunk),
      onDrain: () => {
        if (this.state === 'greeted') this.writer?.onDrain()
      },
      onClose: () => {
        this.leave('closed')
        shared.closed(connection)
        owner.onClosed(this)
      },
    })
  }

  /** True until the peer sends its hello. */
  get isAwaitingHello(): boolean {
    return this.state === 'connected'
  }

  private get reading(): boolean {
    return this.state !== 'refused' && this.state !== 'closed'
  }

  private onData(chunk: Uint8Array): void {
    if (!this.reading) return
    this.shared.options.counters.receivedBytes.add(chunk.length)
    this.receivedData = true
    const { frames, fault } = this.frames.push(chunk)
    for (const frame of frames) {
      this.onFrame(frame)
      if (!this.reading) return
    }
    if (fault !== undefined) this.onProtocolError(fault)
    else if (this.state === 'greeted') this.silentTicks = 0
  }

  /** Enters a final state and reports the link as down if it was up. */
  private leave(state: 'refused' | 'closed'): void {
    const { from, boot } = this
    const isEstablished = this.state === 'greeted'
    this.state = state
    if (!isEstablished || from === undefined) return
    this.writer?.close()
    this.shared.options.onLinkChanged(from, 'in', false, boot)
  }

  private onFrame(frame: AnyFrame<M>): void {
    const { from } = this
    if (this.state === 'remembering') {
      this.onProtocolError(`unexpected ${frame.kind} frame before the welcome`)
      return
    }
    if (from === undefined) {
      if (frame.kind === 'hello') this.onHello(frame.hello)
      else this.onProtocolError(`expected a hello frame, got ${frame.kind}`)
      return
    }
    if (frame.kind === 'messages') this.shared.options.receive(from, this.boot, frame.messages)
    else if (frame.kind === 'ping') {
      this.shared.options.onWallClock?.(from, frame.ping.wallMs)
      this.answer(frame.ping.number)
    } else this.onProtocolError(`unexpected ${frame.kind} frame after the handshake`)
  }

  private answer(ping: number): void {
    this.lastPing = ping
    this.receivedData = false
    if (this.writer?.sendKeepAlive(pongFrame(ping)) === false)
      this.onProtocolError('the peer is not reading its pongs')
  }

  private onHello(hello: Hello): void {
    const refusal = this.owner.refusalOf(hello)
    if (refusal !== undefined) return this.refuse(hello, refusal)
    this.shared = this.owner.contextOf(hello)
    this.state = 'remembering'
    this.shared.remember(hello.nodeId, newestStart(hello.starts)).then(
      () => this.sendWelcome(hello),
      (error: unknown) => this.onPersistFailed(hello, error),
    )
  }

  private sendWelcome(hello: Hello): void {
    if (this.state !== 'remembering') return
    // Check again: a newer boot may have connected during the disk write.
    const refusal = this.owner.refusalOf(hello)
    if (refusal !== undefined) return this.refuse(hello, refusal)
    const { options } = this.shared
    const { identity, protocol } = options
    this.from = hello.nodeId
    this.boot = newestStart(hello.starts).bootCount
    this.state = 'greeted'
    this.silentTicks = 0
    this.frames.onHandshake(hello.nodeId)
    // `refusalOf` has checked that the ranges overlap.
    const version = Math.min(offeredVersions(hello).max, options.versions.max)
    const welcome = { version, ...identity }
    if (protocol.isOneWay) this.quietMs = options.settings.idleMs
    this.connection.write([welcomeFrame(welcome, protocol.magic)])
    this.owner.onHandshake(this, hello)
    this.writer = options.writerFor(hello.nodeId, 'in')
    this.writer.open(this.connection)
    options.onLinkChanged(hello.nodeId, 'in', true, this.boot)
  }

  private refuse(hello: Hello, refusal: HelloRefusal): void {
    const { nodeId: node } = hello
    this.shared.options.counters.refusals.add(1)
    this.logRateLimited('warn', `${node} ${refusal.reason}`, 'refused a broker handshake', {
      node,
      why: refusal.text,
    })
    this.leave('refused')
    this.connection.write([refusalFrame(refusal)])
    this.connection.end()
  }

  private onPersistFailed(hello: Hello, error: unknown): void {
    if (this.state !== 'remembering') return
    const { port, ports } = this.shared.options
    ports.log.warn('closed a broker connection: could not persist its boot id', {
      node: hello.nodeId,
      port,
      why: messageOf(error),
    })
    this.close()
  }

  private onProtocolError(fault: string): void {
    this.shared.options.counters.badFrames.add(1)
    const text = 'closed a connection after a protocol error'
    this.logRateLimited('warn', `garbage ${this.peerLabel}`, text, {
      node: this.from,
      address: this.connection.remote,
      why: fault,
    })
    this.close()
  }

  private get peerLabel(): string {
    return this.from ?? this.connection.remote.host
  }

  /** Logs with a rate limit keyed by `subject`. */
  private logRateLimited(
    level: 'info' | 'warn',
    subject: string,
    text: string,
    fields: Readonly<Record<string, unknown>>,
  ): void {
    const { options, rejectionLog } = this.shared
    const { port, ports } = options
    const sinceLast = rejectionLog.next(subject, ports.clock.monotonic())
    if (sinceLast === undefined) return
    const more = sinceLast === 0 ? {} : { alsoSinceLastLine: sinceLast }
    ports.log[level](text, { port, ...fields, ...more })
  }

  /** Called every `pingMs`. Enforces timeouts and sends a pong if data is still arriving. */
  tick(): void {
    if (this.state === 'closed') return
    const { pingMs, pongTimeoutMs, dialTimeoutMs } = this.shared.options.settings
    const quietMs = this.frames.midFrame ? 0 : this.quietMs
    // Allow one extra tick, because the first may come right after the last byte.
    const timeoutMs = this.state === 'greeted' ? quietMs + pingMs + pongTimeoutMs : dialTimeoutMs
    if (this.silentTicks++ * pingMs >= timeoutMs) this.onTimeout()
    else if (this.state === 'greeted' && this.receivedData) this.answer(this.lastPing)
  }

  private onTimeout(): void {
    this.logRateLimited(
      'info',
      `silence ${this.peerLabel}`,
      'closed an inbound broker connection that timed out',
      {
        node: this.from,
        address: this.connection.remote,
      },
    )
    this.close()
  }

  close(): void {
    if (this.state === 'closed') return
    this.leave('closed')
    this.connection.destroy()
  }

  stop(): void {
    if (this.reading) {
      this.writer?.flush()
      this.connection.end()
    }
    this.writer?.close()
    this.state = 'closed'
  }
}
