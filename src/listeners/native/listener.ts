// The native protocol listener. It rejects clients until the broker is ready.

import type { BrokerApi } from '../../broker/api.ts'
import type { Connection } from '../../ports/streams.ts'
import { type ListenerPorts, TcpListener } from '../common/tcp-listener.ts'
import { NativeConnection } from './connection.ts'
import type { NativeListenerSettings } from './settings.ts'

export class NativeListener extends TcpListener<
  NativeConnection,
  ListenerPorts,
  NativeListenerSettings
> {
  protected override readonly timesOutWhileDraining = true
  private broker: BrokerApi | undefined

  constructor(ports: ListenerPorts, settings: NativeListenerSettings) {
    super('native', ports, settings)
  }

  open(broker: BrokerApi): void {
    this.broker = broker
    const { helloTimeoutMs, frameTimeoutMs, answerTimeoutMs } = this.settings
    const shortest = Math.min(helloTimeoutMs, frameTimeoutMs, answerTimeoutMs)
    this.scheduleTimeoutChecks(Math.min(1000, Math.max(5, shortest / 4)))
  }

  protected connect(socket: Connection, onClosed: () => void): NativeConnection | undefined {
    const { broker, ports, settings } = this
    return broker && new NativeConnection(broker, ports, settings, socket, onClosed)
  }
}
