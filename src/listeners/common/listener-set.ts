// The TCP listeners of a broker. Those of one protocol share `connections_max` and a metric.

import type { BrokerApi } from '../../broker/api.ts'
import { DEFAULT_LISTENER } from '../../model/limits.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { Address } from '../../ports/streams.ts'
import type { TcpListener } from './tcp-listener.ts'

export class ListenerSet {
  private readonly metrics: Metrics
  private readonly listeners: TcpListener[] = []

  constructor(metrics: Metrics) {
    this.metrics = metrics
  }

  /** Returns the bound address. */
  bind(listener: TcpListener, address: Address): Promise<Address> {
    const { protocol } = listener
    const connections = (): number =>
      this.listeners.reduce((sum, each) => sum + (each.protocol === protocol ? each.clients : 0), 0)
    if (!this.listeners.some((each) => each.protocol === protocol)) {
      this.metrics.gauge(
        `eastguard_${protocol.toLowerCase()}_connections`,
        `Clients connected to the ${protocol} listener`,
        connections,
      )
    }
    listener.sharedClients = connections
    this.listeners.push(listener)
    return listener.listen(address)
  }

  /** Shows which listeners are still in use. */
  exportByName(): void {
    this.metrics.family({
      name: 'eastguard_listener_connections',
      help: 'Clients connected to each listener',
      type: 'gauge',
      read: () =>
        this.listeners.map(({ name = DEFAULT_LISTENER, protocol, clients }) => ({
          labels: { listener: name, protocol: protocol.toLowerCase() },
          value: clients,
        })),
    })
  }

  async open(broker: BrokerApi): Promise<void> {
    await Promise.all(this.listeners.map(async (listener) => listener.open(broker)))
  }

  async awaitClients(withinMs: number): Promise<void> {
    await Promise.all(this.listeners.map((listener) => listener.awaitClients(withinMs)))
  }

  async stop(withinMs: number): Promise<void> {
    await Promise.all(this.listeners.map((listener) => listener.stop(withinMs)))
  }
}
