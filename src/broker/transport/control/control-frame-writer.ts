// Bounded send queue for one peer. Messages are dropped if the queue is full or the dial fails:
// they would be stale on arrival, and senders tolerate loss.

import { assert } from '../../../base/assert.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Log } from '../../../ports/log.ts'
import type { Connection } from '../../../ports/streams.ts'
import { messageFrames, PEER_MESSAGE_BYTES_MAX } from '../../../wire/peer/frame.ts'
import type { PeerMessage } from '../../../wire/peer/shards.ts'
import type { FrameWriter, LinkCounters } from '../links/types.ts'
import type { ControlTransportSettings } from './settings.ts'

export interface ControlFrameWriterOptions {
  readonly log: Log
  readonly settings: ControlTransportSettings
  readonly counters: LinkCounters
}

export class ControlFrameWriter implements FrameWriter {
  writes = 0
  private readonly to: NodeId
  private readonly options: ControlFrameWriterOptions
  private connection: Connection | undefined
  private queue: Uint8Array[] = []
  private queuedBytes = 0
  private queuedMessages = 0
  /** True while disconnected or under backpressure. */
  private blocked = true
  private full = false
  private isSuspended = false

  constructor(to: NodeId, options: ControlFrameWriterOptions) {
    this.to = to
    this.options = options
  }

  /** Queues messages. Returns false if any were dropped. */
  send(messages: readonly PeerMessage[]): boolean {
    const { frames, tooLarge } = messageFrames(messages)
    if (tooLarge > 0) this.logTooLarge(tooLarge)
    const bytes = frames.reduce((sum, frame) => sum + frame.length, 0)
    if (!this.hasCapacity(bytes)) return this.drop(messages.length)
    if (frames.length > 0) this.writes++
    this.push(frames, bytes, messages.length - tooLarge)
    return tooLarge === 0 || this.drop(tooLarge)
  }

  drop(messages: number): false {
    this.options.counters.dropped.add(messages)
    return false
  }

  private logTooLarge(messages: number): void {
    this.options.log.error('dropping messages to a broker: they exceed the frame size limit', {
      node: this.to,
      messages,
      bytesMax: PEER_MESSAGE_BYTES_MAX,
    })
  }

  private hasCapacity(bytes: number): boolean {
    const { log, settings } = this.options
    const { dialBytesMax, outboxBytesMax } = settings
    const { waitingBytes } = this
    if (this.connection === undefined && !this.isSuspended)
      return waitingBytes + bytes <= dialBytesMax
    if (waitingBytes + bytes <= outboxBytesMax) {
      // Do not warn again until the queue has drained to half its limit.
      if (waitingBytes < outboxBytesMax / 2) this.full = false
      return true
    }
    if (!this.full) {
      this.full = true
      log.warn('dropping messages to a broker: the send queue is full', {
        node: this.to,
        waitingBytes,
      })
    }
    return false
  }

  /** Bytes not yet accepted by the operating system. */
  private get waitingBytes(): number {
    return this.queuedBytes + (this.connection?.queuedBytes ?? 0)
  }

  private push(frames: readonly Uint8Array[], bytes: number, messages: number): void {
    for (const frame of frames) this.queue.push(frame)
    this.queuedBytes += bytes
    this.queuedMessages += messages
    if (!this.blocked) this.flush()
  }

  sendKeepAlive(frame: Uint8Array): boolean {
    this.push([frame], frame.length, 0)
    return true
  }

  open(connection: Connection): void {
    assert(this.connection === undefined, 'a frame writer has one connection at a time')
    this.connection = connection
    this.full = false
    this.flush()
  }

  onDrain(): void {
    if (this.queue.length > 0) this.flush()
    else this.blocked = false
  }

  flush(): void {
    const { connection, queue } = this
    if (connection === undefined) return
    this.options.counters.sentBytes.add(this.queuedBytes)
    this.queue = []
    this.queuedBytes = 0
    this.queuedMessages = 0
    this.blocked = !connection.write(queue)
  }

  suspend(): void {
    this.close()
    this.isSuspended = true
  }

  close(): void {
    if (this.queuedMessages > 0) this.drop(this.queuedMessages)
    this.isSuspended = false
    this.connection = undefined
    this.queue = []
    this.queuedBytes = 0
    this.queuedMessages = 0
    this.blocked = true
  }
}

/** Limit on unsent pongs, above which the connection is closed. */
const WAITING_BYTES_MAX = 64 * 1024

/** Writer for inbound connections, on which only pongs are sent. */
export class PongWriter implements FrameWriter {
  readonly writes = 0
  private connection: Connection | undefined

  open(connection: Connection): void {
    this.connection = connection
  }

  onDrain(): void {}

  sendKeepAlive(frame: Uint8Array): boolean {
    const { connection } = this
    if (connection === undefined) return true
    connection.write([frame])
    return connection.queuedBytes <= WAITING_BYTES_MAX
  }

  flush(): void {}

  suspend(): void {}

  close(): void {
    this.connection = undefined
  }
}
