// The client protocol listeners. To add a protocol, add an entry to `bindListeners`.
//
// Ports are bound before the broker founds or joins a cluster, so that a port conflict leaves no
// new cluster behind. Clients are served only after recovery. A Kafka port is released until then, so
// another process can still take it.

import { assert } from '../../base/assert.ts'
import type { NamedListener } from '../../broker/api.ts'
import type { Broker } from '../../broker/broker.ts'
import {
  type AdvertisedListener,
  ListenerDirectory,
} from '../../broker/service/listener-directory.ts'
import { ListenerSet } from '../../listeners/common/listener-set.ts'
import type { TcpListener } from '../../listeners/common/tcp-listener.ts'
import { KafkaListener } from '../../listeners/kafka/listener.ts'
import type { KafkaSettings } from '../../listeners/kafka/settings.ts'
import { NativeListener } from '../../listeners/native/listener.ts'
import { WalrusListener } from '../../listeners/walrus/listener.ts'
import type { Address, Streams } from '../../ports/streams.ts'
import type { BoundListener, ListenerAddresses, NamedListenerSettings } from '../types.ts'
import type { Protocol } from './local-only.ts'
import type { Startup } from './state.ts'

export interface Listeners {
  readonly addresses: ListenerAddresses
  readonly all: ListenerSet
  /** Exchanges the addresses of the named listeners with the peers. Serves their calls at once. */
  announce(broker: Broker): Promise<void>
}

export async function bindListeners(startup: Startup): Promise<Listeners> {
  const { ports, settings, memory, shutdown } = startup
  const { host, clientPort, kafka, walrus } = settings
  const all = new ListenerSet(ports.metrics)
  shutdown.onStop(() => all.stop(0))
  const tls = ports.clientStreams
  const defaults = {
    client:
      clientPort < 0
        ? undefined
        : await all.bind(nativeListener(startup, tls), { host, port: clientPort }),
    walrus:
      walrus &&
      (await all.bind(
        new WalrusListener(
          { ...ports, streams: streamsOf(startup, 'walrus', tls), memory },
          { ...settings, ...walrus },
        ),
        { host, port: walrus.port },
      )),
    kafka:
      kafka && (await all.bind(kafkaListener(startup, kafka, tls), { host, port: kafka.port })),
  }
  let directory: ListenerDirectory | undefined
  const named: BoundListener[] = []
  const advertised: AdvertisedListener[] = []
  for (const listener of settings.listeners ?? []) {
    const { name, protocol, advertiseHost, advertisePort } = listener
    const address = await all.bind(
      namedListener(startup, listener, {
        addressOf: (node) => directory?.addressOf(node, protocol, name),
        hasHeardFrom: (node) => directory?.hasHeardFrom(node) === true,
      }),
      { host: listener.host, port: listener.port },
    )
    named.push({ name, protocol, ...address })
    advertised.push({ name, protocol, host: advertiseHost, port: advertisePort || address.port })
  }
  if (named.length > 0) all.exportByName()
  const client: Address | undefined =
    defaults.client ?? named.find(({ protocol }) => protocol === 'native')
  assert(client !== undefined, 'a broker has a native listener')
  return {
    addresses: { ...defaults, client, named },
    all,
    async announce({ options, data: { calls } }) {
      if (advertised.length === 0) return
      directory = new ListenerDirectory(
        { scope: shutdown.stage(), log: ports.log, options, calls },
        advertised,
      )
      await directory.start()
    },
  }
}

function namedListener(
  startup: Startup,
  listener: NamedListenerSettings,
  peers: Pick<NamedListener, 'addressOf' | 'hasHeardFrom'>,
): TcpListener {
  const { name, protocol, loginMethods } = listener
  const named = { name, requiresLogin: loginMethods !== undefined, loginMethods, ...peers }
  const { tlsStreams = [] } = startup.ports
  const tls = tlsStreams.find((each) => each.name === name && each.protocol === protocol)?.streams
  return listener.protocol === 'kafka'
    ? kafkaListener(startup, listener, tls, named)
    : nativeListener(startup, tls, named)
}

function streamsOf({ ports, localOnly }: Startup, protocol: Protocol, tls?: Streams): Streams {
  return localOnly?.streams(protocol, tls) ?? tls ?? ports.streams
}

function nativeListener(
  startup: Startup,
  tls: Streams | undefined,
  named?: NamedListener,
): TcpListener {
  const { ports, settings } = startup
  const streams = streamsOf(startup, 'native', tls)
  return new NativeListener({ ...ports, streams }, { ...settings, named })
}

function kafkaListener(
  startup: Startup,
  own: KafkaSettings,
  tls: Streams | undefined,
  named?: NamedListener,
): TcpListener {
  const { ports, settings, auth } = startup
  const isCertificateOnly = named?.loginMethods?.every((method) => method === 'certificate')
  return new KafkaListener(
    { ...ports, streams: streamsOf(startup, 'kafka', tls) },
    {
      ...settings,
      ...own,
      named,
      hasTls: tls !== undefined,
      hasSasl: auth !== undefined && isCertificateOnly !== true,
    },
  )
}
