// The Walrus protocol listener. Scripts treat an open port as a ready node, so connections made
// during start-up wait instead of being refused.

import { messageOf } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import type { BrokerApi, MemoryBudget } from '../../broker/api.ts'
import type { Address, Connection } from '../../ports/streams.ts'
import { type ListenerPorts, TcpListener } from '../common/tcp-listener.ts'
import { register } from './commands.ts'
import { WalrusConnection } from './connection.ts'
import { Cursors } from './cursors.ts'
import { type ListenerSettings, openSession, type Services, type WalrusPorts } from './session.ts'
import { REQUEST_TIMEOUT_MS } from './timings.ts'

/** Clients connect before the broker is ready, so the budget cannot come from there. */
type Ports = ListenerPorts & WalrusPorts & { readonly memory: MemoryBudget }

export class WalrusListener extends TcpListener<WalrusConnection, Ports, ListenerSettings> {
  private readonly cursors = new Cursors()
  private services: Services | undefined

  constructor(ports: Ports, settings: ListenerSettings) {
    super('Walrus', ports, settings)
  }

  override async listen({ host, port }: Address): Promise<Address> {
    const bound = await super.listen({ host: this.settings.host || host, port })
    this.scheduleTimeoutChecks()
    return bound
  }

  open(broker: BrokerApi): void {
    const { ports, settings } = this
    const services = { broker, ports, settings }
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
      const deadline = deadlineIn(clock, REQUEST_TIMEOUT_MS)
      await register(session, topic, deadline).finally(() => session.logOut())
    } catch (error) {
      log.warn(`cannot register walrus_initial_topic: ${messageOf(error)}`, { topic })
    }
  }

  protected connect(socket: Connection, onClosed: () => void): WalrusConnection {
    const { ports, settings, cursors } = this
    const connection = new WalrusConnection(
      { ports, memory: ports.memory, settings, cursors, onClosed },
      socket,
    )
    if (this.services !== undefined) connection.open(this.services)
    return connection
  }
}
