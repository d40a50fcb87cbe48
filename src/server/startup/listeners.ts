// The client protocol listeners. To add one, add an entry to `bindListeners`.
//
// Ports are bound before the broker founds or joins a cluster, so that a port conflict leaves no
// new cluster behind. Clients are served only after recovery.

import type { TcpListener } from '../../listeners/common/tcp-listener.ts'
import { KafkaListener } from '../../listeners/kafka/listener.ts'
import { NativeListener } from '../../listeners/native/listener.ts'
import { WalrusListener } from '../../listeners/walrus/listener.ts'
import type { Address } from '../../ports/streams.ts'
import type { ShutdownStack } from '../lifecycle/shutdown-stack.ts'
import type { ListenerAddresses } from '../types.ts'
import type { Startup } from './state.ts'

export interface Listeners extends Pick<TcpListener, 'open' | 'awaitClients' | 'stop'> {
  readonly addresses: ListenerAddresses
}

export async function bindListeners(
  { ports: serverPorts, settings, memory, auth }: Startup,
  shutdown: ShutdownStack,
): Promise<Listeners> {
  // With TLS configured, every listener gets it through these ports.
  const ports = { ...serverPorts, streams: serverPorts.clientStreams ?? serverPorts.streams }
  const listeners: TcpListener[] = []
  const bind = (listener: TcpListener, port: number): Promise<Address> => {
    listeners.push(listener)
    shutdown.add(() => listener.stop(0))
    return listener.listen({ host: settings.host, port })
  }
  return {
    addresses: {
      client: await bind(new NativeListener(ports, settings), settings.clientPort),
      walrus:
        settings.walrus &&
        (await bind(
          new WalrusListener({ ...ports, memory }, { ...settings, ...settings.walrus }),
          settings.walrus.port,
        )),
      kafka:
        settings.kafka &&
        (await bind(
          new KafkaListener(ports, {
            ...settings,
            ...settings.kafka,
            hasTls: serverPorts.clientStreams !== undefined,
            hasSasl: auth !== undefined,
          }),
          settings.kafka.port,
        )),
    },
    open(api) {
      for (const listener of listeners) listener.open(api)
    },
    async awaitClients(withinMs) {
      await Promise.all(listeners.map((listener) => listener.awaitClients(withinMs)))
    },
    async stop(withinMs) {
      await Promise.all(listeners.map((listener) => listener.stop(withinMs)))
    },
  }
}
