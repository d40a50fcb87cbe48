// A simulated TCP socket. In-flight plus unread bytes never exceed the window; further writes queue
// here. pipe.ts models delivery.
//
// A closed socket answers data with a reset, which is not retransmitted. Its peer can therefore
// stay half-open until it writes or TCP keep-alive fails. Only half-open sockets are probed.

import { assert } from '../../base/assert.ts'
import type { Prng } from '../../base/prng.ts'
import { allocBytes } from '../../base/slab.ts'
import type { Address, Connection, ConnectionHandlers } from '../../ports/streams.ts'
import type { SimClock } from './clock.ts'
import type { Gate } from './gate.ts'
import type { Link } from './links.ts'
import { Pipe } from './pipe.ts'

/** Matches the production high-water mark. */
const HIGH_WATER_BYTES = 1024 * 1024
const WINDOW_BYTES = 256 * 1024
const SPENT = 0xdd
/** Matches the production keep-alive settings. */
const KEEP_ALIVE_MS = 10_000
const PROBE_MS = 1000
const PROBES = 10

export interface SimConnectionOptions {
  readonly host: string
  readonly remote: Address
  readonly clock: SimClock
  readonly rng: Prng
  readonly gate: Gate
  readonly link: Link
  readonly back: Link
  /** The connection fails if data stays unacknowledged for this long. */
  readonly timeoutMs: number
  readonly counts: ConnectionCounts
  readonly closed: () => void
}

export interface ConnectionCounts {
  /** Number of times a sender stalled and began retransmitting. */
  stalls: number
  timeouts: number
  resets: number
  /** Connections reset by `resetAfter`. */
  cutShort: number
  /** Connections closed without notifying the peer. */
  halfOpen: number
}

export class SimConnection implements Connection {
  readonly host: string
  readonly remote: Address
  highWaterBytes: number = HIGH_WATER_BYTES
  private readonly line: SimConnectionOptions
  private readonly out: Pipe
  private peer: SimConnection | undefined
  private handlers: ConnectionHandlers | undefined
  private state: 'open' | 'ending' | 'ended' | 'closed' = 'open'
  private queue: Uint8Array[] = []
  private queueBytes = 0
  private inFlightBytes = 0
  private pumping = false
  private overHighWater = false
  private paused = false
  /** Whether a read is queued at the gate. */
  private readingHeld = false
  private unread: Uint8Array[] = []
  private peerEnded = false
  private endNotified = false
  private closeDue = false
  private error: Error | undefined
  private vanished = false

  constructor(line: SimConnectionOptions) {
    this.line = line
    this.host = line.host
    this.remote = line.remote
    const { clock, link, back, timeoutMs, counts } = line
    this.out = new Pipe({
      clock,
      link,
      back,
      timeoutMs,
      onStall: () => {
        counts.stalls++
      },
      onGivenUp: () => this.giveUp(),
    })
  }

  join(peer: SimConnection): void {
    this.peer = peer
  }

  handle(handlers: ConnectionHandlers): void {
    assert(this.handlers === undefined, 'handlers are set once')
    this.handlers = handlers
    this.line.clock.nextTurn(() => {
      this.readOn()
      if (this.closeDue) this.notifyClose()
    })
  }

  sentBytes = 0

  get queuedBytes(): number {
    return this.queueBytes
  }

  write(buffers: readonly Uint8Array[]): boolean {
    if (this.state !== 'open') return false
    for (const buffer of buffers) {
      if (buffer.length === 0) continue
      this.queue.push(buffer)
      this.queueBytes += buffer.length
    }
    this.pumpLater()
    if (this.queueBytes <= this.highWaterBytes) return true
    this.overHighWater = true
    return false
  }

  pause(): void {
    this.paused = true
  }

  resume(): void {
    if (!this.paused) return
    this.paused = false
    this.line.clock.nextTurn(() => this.readOn())
  }

  end(): void {
    if (this.state !== 'open') return
    this.state = 'ending'
    this.pumpLater()
  }

  destroy(): void {
    if (this.state === 'closed') return
    const reset = this.line.rng.below(2) === 0
    const { peer } = this
    if (reset) this.sendReset()
    else this.out.send(0, () => peer?.receiveEnd())
    this.close(undefined)
  }

  reset(): void {
    this.close(undefined)
    this.sendReset()
  }

  /** Both ends see the connection break. */
  sever(): void {
    this.fail()
    this.sendReset()
  }

  /** Models a killed process: no local callbacks run, and the peer sees a reset. */
  vanish(): void {
    this.vanished = true
    this.sever()
  }

  /** Models a power cut: neither end is notified. */
  lose(): void {
    this.vanished = true
    this.out.drop()
    this.close(undefined)
    this.peer?.probeLater()
    this.line.counts.halfOpen++
  }

  /** Silently drops all further traffic in both directions. */
  blackHole(): void {
    this.out.blackHole()
    this.peer?.out.blackHole()
  }

  /** Times this end out and silently drops the peer's further traffic. */
  abandon(): void {
    this.blackHole()
    this.giveUp()
    this.line.counts.halfOpen++
  }

  private sendReset(): void {
    const { clock, link } = this.line
    const { peer } = this
    clock.after(link.latency(), () => {
      if (link.passes) peer?.fail()
      else peer?.probeLater()
    })
  }

  /** Schedules keep-alive probes for this half-open socket. */
  private probeLater(): void {
    this.line.clock.after(KEEP_ALIVE_MS, () => this.probe(PROBES))
  }

  private probe(left: number): void {
    if (this.state === 'closed') return
    // A reachable peer answers the probe with a reset.
    if (this.out.answers) this.fail()
    else if (left === 0) this.giveUp()
    else this.line.clock.after(PROBE_MS, () => this.probe(left - 1))
  }

  private giveUp(): void {
    if (this.state === 'closed') return
    this.line.counts.timeouts++
    this.out.drop()
    if (this.peer?.state !== 'closed') this.peer?.probeLater()
    this.close(this.broken('nothing was acknowledged for too long (ETIMEDOUT)'))
  }

  /** Coalesces the writes of one event loop turn. */
  private pumpLater(): void {
    if (this.pumping) return
    this.pumping = true
    this.line.clock.nextTurn(() => {
      this.pumping = false
      this.pump()
    })
  }

  private pump(): void {
    const { sentBytes } = this
    while (this.queueBytes > 0 && this.inFlightBytes < WINDOW_BYTES && this.sending()) {
      const chunk = this.takeChunk(WINDOW_BYTES - this.inFlightBytes)
      this.inFlightBytes += chunk.length
      this.sentBytes += chunk.length
      this.out.send(chunk.length, () => this.cross(chunk))
    }
    if (this.sentBytes > sentBytes && this.handlers?.onSent !== undefined)
      this.line.gate.pass(() => {
        if (this.state !== 'closed') this.handlers?.onSent?.()
      })
    if (this.state === 'open' && this.overHighWater && this.queueBytes <= this.highWaterBytes / 2) {
      this.overHighWater = false
      this.line.gate.pass(() => {
        if (this.state === 'open') this.handlers?.onDrain?.()
      })
    }
    if (this.state === 'ending' && this.queueBytes === 0) {
      this.state = 'ended'
      const { peer } = this
      this.out.send(0, () => peer?.receiveEnd())
      if (this.peerEnded) this.close(undefined)
    }
  }

  private sending(): boolean {
    return this.state === 'open' || this.state === 'ending'
  }

  /** Delivers a chunk to the peer, applying any planned reset. */
  private cross(chunk: Uint8Array): void {
    const { peer } = this
    const last = this.line.link.countTowardsReset(chunk.length)
    if (last === undefined) return peer?.receive(chunk)
    this.line.counts.cutShort++
    peer?.receive(chunk.subarray(0, last))
    peer?.sever()
  }

  /** Copies a random-length chunk off the queue. Many are short, to split frames anywhere. */
  private takeChunk(bytesMax: number): Uint8Array {
    const { rng, link } = this.line
    const max = rng.below(4) === 0 ? 16 : link.chunkBytesMax
    const length = Math.min(this.queueBytes, bytesMax, 1 + rng.below(max))
    const chunk = allocBytes(length)
    let at = 0
    let whole = 0
    while (at < length) {
      const first = this.queue[whole] as Uint8Array
      const part = first.length > length - at ? first.subarray(0, length - at) : first
      chunk.set(part, at)
      at += part.length
      if (part.length === first.length) whole++
      else this.queue[whole] = first.subarray(part.length)
    }
    if (whole === this.queue.length) this.queue = []
    else this.queue.splice(0, whole)
    this.queueBytes -= length
    return chunk
  }

  private receive(chunk: Uint8Array): void {
    if (this.state === 'closed') {
      // Data that arrives at a closed socket triggers a reset.
      this.sendReset()
      return
    }
    this.unread.push(chunk)
    this.readOn()
  }

  private receiveEnd(): void {
    this.peerEnded = true
    this.readOn()
  }

  private readOn(): void {
    if (this.handlers === undefined) return
    if (this.line.gate.held) this.readLater()
    else this.readNow(this.handlers)
  }

  private readNow(handlers: ConnectionHandlers): void {
    while (!this.paused && this.state !== 'closed') {
      const chunk = this.unread.shift()
      if (chunk === undefined) break
      const { length } = chunk
      handlers.onData(chunk)
      // Real read buffers are reused. Overwrite this one to expose code that retains it.
      chunk.fill(SPENT)
      this.peer?.notifyTaken(length)
    }
    if (!this.peerEnded || this.unread.length > 0 || this.state === 'closed') return
    if (this.state === 'ended') this.close(undefined)
    else if (handlers.onEnd === undefined || this.state === 'ending') this.end()
    else if (!this.endNotified) {
      this.endNotified = true
      handlers.onEnd()
    }
  }

  private readLater(): void {
    if (this.readingHeld) return
    this.readingHeld = true
    this.line.gate.pass(() => {
      this.readingHeld = false
      if (this.handlers !== undefined) this.readNow(this.handlers)
    })
  }

  private notifyTaken(length: number): void {
    this.out.notifySender(() => {
      this.inFlightBytes -= length
      if (this.queueBytes > 0 || this.overHighWater) this.pumpLater()
    })
  }

  private fail(): void {
    if (this.state === 'closed') return
    this.line.counts.resets++
    this.close(this.broken('the other side reset the connection (ECONNRESET)'))
  }

  private broken(reason: string): Error {
    return new Error(`connection with ${this.remote.host}:${this.remote.port} lost: ${reason}`)
  }

  private close(error: Error | undefined): void {
    if (this.state === 'closed') return
    this.state = 'closed'
    this.error = error
    this.queue = []
    this.queueBytes = 0
    this.unread = []
    this.line.closed()
    this.line.clock.nextTurn(() => {
      this.closeDue = true
      if (this.handlers !== undefined) this.notifyClose()
    })
  }

  private notifyClose(): void {
    if (this.vanished) return
    this.closeDue = false
    this.line.gate.pass(() => this.handlers?.onClose(this.error))
  }
}
