// Pings to the UDP sockets of peers, which answer even while their event loops are busy (base/echo.ts).
// The packets are not encrypted. Each has a random nonce, so only who sees a ping can forge its answer.

import { toHex } from '../../base/bytes.ts'
import { ANSWER_MAGIC, ECHO_NONCE_BYTES, PING_MAGIC, readEcho, writeEcho } from '../../base/echo.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Random } from '../../ports/random.ts'

/** A later answer says too little about the present. */
const ANSWER_WITHIN_MS = 2000

interface PingPorts {
  readonly clock: Pick<Clock, 'monotonic'>
  readonly random: Random
}

export class Pings {
  private readonly ports: PingPorts
  /** By nonce, oldest first. */
  private readonly unanswered = new Map<string, { node: NodeId; sentMs: number }>()
  private readonly listeners: ((node: NodeId) => void)[] = []

  constructor(ports: PingPorts) {
    this.ports = ports
  }

  /** The packet to send to `node`. */
  next(node: NodeId): Uint8Array {
    this.expire()
    const nonce = this.ports.random.bytes(ECHO_NONCE_BYTES)
    this.unanswered.set(toHex(nonce), { node, sentMs: this.ports.clock.monotonic() })
    return writeEcho(PING_MAGIC, nonce)
  }

  onAnswer(listener: (node: NodeId) => void): void {
    this.listeners.push(listener)
  }

  /** Returns false if the packet is not an answer. */
  receive(packet: Uint8Array): boolean {
    const nonce = readEcho(ANSWER_MAGIC, packet)
    if (nonce === undefined) return false
    this.expire()
    const key = toHex(nonce)
    const ping = this.unanswered.get(key)
    this.unanswered.delete(key)
    if (ping !== undefined) for (const listener of this.listeners) listener(ping.node)
    return true
  }

  private expire(): void {
    const oldestMs = this.ports.clock.monotonic() - ANSWER_WITHIN_MS
    for (const [key, { sentMs }] of this.unanswered) {
      if (sentMs >= oldestMs) return
      this.unanswered.delete(key)
    }
  }
}
