// The native protocol listener: accepts connections and checks their timeouts.
//
//   listen ──> port bound, clients rejected ── open ──> clients served ── stop ──> closed

import { ConnectionSet } from '../../base/connection-set.ts'
import { type BrokerApi, msUntilAlignedTick } from '../../broker/api.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { Address, Connection, Listener, Streams as Network } from '../../ports/streams.ts'
import { NativeConnection } from './connection.ts'
import type { NativeListenerSettings } from './settings.ts'

export interface NativeListenerPorts {
  readonly streams: Network
  readonly clock: Clock
  readonly log: Log
  readonly metrics: Metrics
}

export class NativeListener {
  private readonly ports: NativeListenerPorts
  private readonly settings: NativeListenerSettings
  private broker: BrokerApi | undefined
  private readonly connections = new ConnectionSet<NativeConnection>()
  private listener: Listener | undefined
  private timer: Timer | undefined
  private stopping = false

  constructor(ports: NativeListenerPorts, settings: NativeListenerSettings) {
    this.ports = ports
    this.settings = settings
    ports.metrics.gauge(
      'eastguard_native_connections',
      'Clients connected to the native listener',
      () => this.connections.size,
    )
  }

  /** Returns the bound address; port 0 picks a free port. Errors name the address. */
  async listen(address: Address): Promise<Address> {
    this.listener = await this.ports.streams.listen(address, (connection) =>
      this.accept(connection),
    )
    return this.listener.address
  }

  /** Starts serving clients. */
  open(broker: BrokerApi): void {
    this.broker = broker
    this.scheduleTimeoutCheck()
  }

  private accept(connection: Connection): void {
    const { broker } = this
    const full = this.connections.size >= this.settings.connectionsMax
    if (broker === undefined || this.stopping || full) {
      connection.handle({ onData: () => {}, onClose: () => {} })
      connection.destroy()
      return
    }
    this.connections.add(
      new NativeConnection(broker, this.ports, this.settings, connection, (closed) => {
        this.connections.delete(closed)
      }),
    )
  }

  private scheduleTimeoutCheck(): void {
    const { helloTimeoutMs, frameTimeoutMs, answerTimeoutMs } = this.settings
    const shortest = Math.min(helloTimeoutMs, frameTimeoutMs, answerTimeoutMs)
    const period = Math.min(1000, Math.max(5, shortest / 4))
    const { clock } = this.ports
    this.timer = clock.after(msUntilAlignedTick(clock, period), () => {
      const now = clock.monotonic()
      for (const connection of this.connections) connection.checkTimeouts(now)
      this.scheduleTimeoutCheck()
    })
  }

  /**
   * Stops accepting requests and finishes those in flight. Destroys the remaining connections after
   * `withinMs`.
   */
  async stop(withinMs: number): Promise<void> {
    this.stopping = true
    const { listener } = this
    this.listener = undefined
    await listener?.close()
    await this.connections.drain(this.ports.clock, withinMs)
    this.timer?.cancel()
  }
}
