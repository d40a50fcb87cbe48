// The Walrus protocol listener. Scripts treat an open port as a ready node, so connections made
// during start-up wait instead of being refused.

import { DecompressionBudget } from '../../base/compression/budget.ts'
import { ConnectionSet } from '../../base/connection-set.ts'
import { messageOf } from '../../base/errors.ts'
import { type BrokerApi, msUntilAlignedTick } from '../../broker/api.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { Address, Connection, Listener, Streams } from '../../ports/streams.ts'
import { register } from './commands.ts'
import { WalrusConnection } from './connection.ts'
import { Cursors } from './cursors.ts'
import { Deadline, REQUEST_TIMEOUT_MS } from './deadline.ts'
import { type ListenerSettings, openSession, type Services, type WalrusPorts } from './session.ts'

const TIMEOUT_CHECK_MS = 1000

interface ListenerPorts extends WalrusPorts {
  readonly streams: Streams
  readonly metrics: Metrics
}

export class WalrusListener {
  readonly ports: ListenerPorts
  readonly settings: ListenerSettings
  readonly cursors: Cursors = new Cursors()
  private readonly connections = new ConnectionSet<WalrusConnection>()
  private services: Services | undefined
  private listener: Listener | undefined
  private timer: Timer | undefined
  private stopped = false

  constructor(ports: ListenerPorts, settings: ListenerSettings) {
    this.ports = ports
    this.settings = settings
    ports.metrics.gauge(
      'eastguard_walrus_connections',
      'Clients connected to the Walrus listener',
      () => this.connections.size,
    )
  }

  async listen({ host, port }: Address): Promise<Address> {
    const address = { host: this.settings.host || host, port }
    this.listener = await this.ports.streams.listen(address, (socket) => this.accept(socket))
    this.checkTimeouts()
    return this.listener.address
  }

  open(broker: BrokerApi): void {
    const { ports, settings } = this
    const services = { broker, ports, settings, decompression: new DecompressionBudget() }
    void this.createInitialTopic(services).then(() => {
      if (this.stopped) return
      this.services = services
      for (const connection of this.connections) connection.open(services)
    })
  }

  private async createInitialTopic(services: Services): Promise<void> {
    const { clock, log } = this.ports
    const topic = this.settings.initialTopic
    if (topic === '') return
    try {
      const session = openSession(services)
      const deadline = new Deadline(clock, clock.monotonic() + REQUEST_TIMEOUT_MS)
      await register(session, topic, deadline).finally(() => session.logOut())
    } catch (error) {
      log.warn(`cannot register walrus_initial_topic: ${messageOf(error)}`, { topic })
    }
  }

  private accept(socket: Connection): void {
    if (this.stopped || this.connections.size >= this.settings.connectionsMax) {
      socket.handle({ onData: () => {}, onClose: () => {} })
      socket.destroy()
      return
    }
    const connection = new WalrusConnection(this, socket)
    this.connections.add(connection)
    if (this.services !== undefined) connection.open(this.services)
  }

  onClosed(connection: WalrusConnection): void {
    this.connections.delete(connection)
  }

  private checkTimeouts(): void {
    const { clock } = this.ports
    for (const connection of this.connections) connection.checkTimeouts()
    this.timer = clock.after(msUntilAlignedTick(clock, TIMEOUT_CHECK_MS), () =>
      this.checkTimeouts(),
    )
  }

  /** Answers the requests received, and destroys the connections that remain after `withinMs`. */
  async stop(withinMs: number): Promise<void> {
    const { listener, connections } = this
    this.stopped = true
    this.listener = undefined
    this.timer?.cancel()
    await listener?.close()
    await connections.drain(this.ports.clock, withinMs)
  }
}
