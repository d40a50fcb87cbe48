// The Kafka protocol listener: accepts connections and checks their timeouts.

import { DecompressionBudget } from '../../base/compression/budget.ts'
import { ConnectionSet } from '../../base/connection-set.ts'
import { LogRateLimiter } from '../../base/log-rate-limiter.ts'
import { type BrokerApi, msUntilAlignedTick } from '../../broker/api.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { Address, Connection, Listener, Streams } from '../../ports/streams.ts'
import { KafkaConnection } from './connection.ts'
import type { KafkaPorts, Services } from './handler.ts'

const TIMEOUT_CHECK_MS = 1000
const LOG_EVERY_MS = 10_000
const LOGGED_HOSTS_MAX = 100

interface ListenerPorts extends KafkaPorts {
  readonly streams: Streams
  readonly metrics: Metrics
}

export class KafkaListener {
  private readonly ports: ListenerPorts
  private readonly settings: Services['settings']
  private readonly connections = new ConnectionSet<KafkaConnection>()
  private readonly logLimiter = new LogRateLimiter(LOG_EVERY_MS, LOGGED_HOSTS_MAX)
  /** Set while clients are served. */
  private services: Services | undefined
  private listener: Listener | undefined
  private timer: Timer | undefined

  constructor(ports: ListenerPorts, settings: Services['settings']) {
    this.ports = ports
    this.settings = settings
    ports.metrics.gauge(
      'eastguard_kafka_connections',
      'Clients connected to the Kafka listener',
      () => this.connections.size,
    )
  }

  async listen(address: Address): Promise<Address> {
    this.listener = await this.ports.streams.listen(address, (socket) => this.accept(socket))
    return this.listener.address
  }

  open(broker: BrokerApi): void {
    const { ports, settings } = this
    this.services = { broker, ports, settings, decompression: new DecompressionBudget() }
    this.checkTimeouts()
  }

  private accept(socket: Connection): void {
    if (this.services === undefined || this.connections.size >= this.settings.connectionsMax) {
      socket.handle({ onData: () => {}, onClose: () => {} })
      socket.destroy()
      return
    }
    const connection = new KafkaConnection(this.services, socket, {
      onRejected: (reason) => this.logRejection(socket.remote, reason),
      onClosed: () => {
        this.connections.delete(connection)
      },
    })
    this.connections.add(connection)
  }

  private logRejection({ host, port }: Address, reason: string): void {
    const { clock, log } = this.ports
    const suppressed = this.logLimiter.next(host, clock.monotonic())
    if (suppressed === undefined) return
    log.info('a Kafka client was disconnected', { client: `${host}:${port}`, reason, suppressed })
  }

  private checkTimeouts(): void {
    const { clock } = this.ports
    for (const connection of this.connections) connection.checkTimeouts(clock.monotonic())
    this.timer = clock.after(msUntilAlignedTick(clock, TIMEOUT_CHECK_MS), () =>
      this.checkTimeouts(),
    )
  }

  /** Answers the requests in flight, and destroys the connections that remain after `withinMs`. */
  async stop(withinMs: number): Promise<void> {
    const { listener, connections } = this
    this.services = undefined
    this.listener = undefined
    this.timer?.cancel()
    await listener?.close()
    await connections.drain(this.ports.clock, withinMs)
  }
}
