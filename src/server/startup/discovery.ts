// Peer discovery. A broker joins through seeds or founds a cluster, then learns about peers by
// gossip (broker/membership).

import { sameAddress } from '../../base/address.ts'
import type { EastGuardError } from '../../base/errors.ts'
import { Scope } from '../../base/scope.ts'
import type { PeerInfo } from '../../broker/common/options.ts'
import { foundedByMistake, refusedAsOld } from '../../broker/membership/event-log.ts'
import { Members } from '../../broker/membership/members.ts'
import type { LiveBrokers } from '../../broker/metadata/shards/shard-rebalancer.ts'
import type { MetadataLog } from '../../broker/metadata/types.ts'
import { type DataPort, openDataPort } from '../../broker/transport/data/data-port.ts'
import { ClusterKeys } from '../../broker/transport/encryption/cluster-keys.ts'
import { KeyReloader } from '../../broker/transport/encryption/key-reloader.ts'
import { serverOfPeer } from '../../model/cluster/servers.ts'
import type { Profile, ShardHint } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Address, Streams } from '../../ports/streams.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import type {
  ListenerAddresses,
  MembershipSettings,
  ServerPorts,
  ServerSettings,
} from '../types.ts'
import { advertisedAddress, advertisedClientAddress, advertisedKafkaAddress } from './advertised.ts'
import { awaitBrokers } from './founding.ts'
import { PeerAddressStore } from './peer-address-store.ts'

export interface Discovery {
  /** The cluster port. */
  readonly address: Address
  /** The network for connections between brokers. */
  readonly streams: Streams
  readonly keys?: ClusterKeys | undefined
  readonly keyReloader?: KeyReloader | undefined
  addressOf(node: NodeId): Address | undefined
  /** The data port, bound and advertised before it is served. */
  readonly data: DataPort
  dataAddressOf(node: NodeId): Address | undefined
  /** The live peers whose UDP packets do not arrive. */
  withoutUdp(): readonly NodeId[]
  /** The known peers on other servers. */
  remote(): readonly PeerInfo[]
  /** Undefined for an unknown peer. */
  serverOf(node: NodeId): NodeId | undefined
  /** Known peers that have not left. */
  activePeers(): readonly PeerInfo[]
  /** All known peers, including those that left. */
  known(): readonly PeerInfo[]
  /** The membership view used to rebalance shards. */
  membershipView(): LiveBrokers
  lead(shard: number, term: number): void
  onConnectionFailed(node: NodeId): void
  /** Asks whether the peer's process runs, however busy it is. Requires feature level 6. */
  ping(node: NodeId): void
  /** Subscribes to the first answer to each recent ping. */
  onPingAnswer(listener: (node: NodeId) => void): void
  /** Advertises the ports of the client listeners. */
  advertiseListeners(bound: ListenerAddresses): void
  /** Subscribes to gossiped shard leader hints. */
  onHint(listener: (hint: ShardHint) => void): void
  /** Called once during start-up; resolves when the start may continue. See founding.ts. */
  metadataLoaded(metadata: MetadataLog): Promise<void>
  /** Announces a graceful leave to the peers. */
  leave(): Promise<void>
  stop(): Promise<void>
}

export interface DiscoveryOptions {
  readonly ports: ServerPorts
  readonly settings: ServerSettings
  readonly dataDir: DataDir
  /** Called on a membership error that requires this broker to stop. */
  onFatal(error: EastGuardError): void
  /** Called on a disk failure. */
  onFailed(error: Error): void
  /** Waits for `work`, but rejects if start-up is aborted first. */
  unlessEnded<T>(work: Promise<T>): Promise<T>
}

/** Resolves once the cluster id is stored. A new broker may have to wait for its seeds. */
export async function openDiscovery(options: DiscoveryOptions): Promise<Discovery> {
  const { ports, settings, dataDir } = options
  const { membership } = settings
  let listener: (hint: ShardHint) => void = () => {}
  const keys = keysOf(ports, membership)
  const members: Members = new Members({
    ports,
    nodeId: dataDir.nodeId,
    bootCount: dataDir.bootCount,
    cluster: dataDir.cluster,
    peers: dataDir.peers,
    metadataShards: settings.metadataShards,
    profile: profileOf(settings),
    ...(membership.swim !== undefined && { settings: membership.swim }),
    clusterKeys: keys,
    hooks: {
      onCluster: (cluster, founder) => dataDir.saveCluster({ ...cluster, founder }),
      // Gossip is not proof, so the directory is not marked as an outdated copy. Only the
      // connection handshake does that.
      onRefused: (boot) => options.onFatal(refusedAsOld(dataDir.nodeId, dataDir.bootCount, boot)),
      onForeign: (other, yields, from) => {
        const own = dataDir.cluster
        if (!yields || own?.founder !== true) return
        // Clients of the other cluster may write here, unless the system has chosen this port.
        const isSeed = membership.seeds.some((seed) => from && sameAddress(seed, from))
        if (isSeed || membership.port !== 0) options.onFatal(foundedByMistake(own, other, from))
      },
      onHint: (hint) => listener(hint),
    },
  })
  const { clock, log } = ports
  const ownServer = settings.server?.id ?? dataDir.nodeId
  const remote = (): readonly PeerInfo[] =>
    members.known().filter((peer) => serverOfPeer(peer) !== ownServer)
  const scope = new Scope(clock)
  const peers = new PeerAddressStore({
    scope,
    log,
    dataDir,
    // Only peers on other servers are stored. A server that knows only its own cores counts as
    // alone, and those cores find it through their seed.
    known: remote,
    onFailed: (error) => options.onFailed(error),
  })
  members.onView(() => peers.onPeersChanged())
  const read = membership.readClusterKeys
  const keyReloader = keys && read && new KeyReloader({ scope, log, keys, read })
  let data: DataPort | undefined
  scope.onStop(() => Promise.all([members.stop(), data?.close()]))
  try {
    data = await openDataPort(members.withEncryption(ports.streams), dataAddress(settings))
    const { port } = data.address
    const address = await members.listen({ host: settings.host, port: membership.port })
    members.setProfile({ data: advertisedAddress(settings, 'data', port) })
    const joining = members.join(membership.seeds)
    // An existing member starts even if its seeds are gone; its peers will contact it.
    joining.catch(() => undefined)
    if (dataDir.cluster === undefined) await options.unlessEnded(joining)
    return {
      address,
      streams: members.streams,
      keys,
      keyReloader,
      addressOf: (node) => members.addressOf(node),
      data,
      dataAddressOf: (node) => members.dataAddressOf(node),
      withoutUdp: () => members.withoutUdp(),
      remote,
      serverOf: (node) => members.serverOf(node),
      activePeers: () => members.neighbours(),
      known: () => members.known(),
      membershipView: () => membershipViewOf(members),
      lead: (shard, term) => members.lead(shard, term),
      onConnectionFailed: (node) => members.onConnectionFailed(node),
      ping: (node) => members.ping(node),
      onPingAnswer: (handler) => members.onPingAnswer(handler),
      advertiseListeners: (bound) => members.setProfile(clientAddresses(settings, bound)),
      onHint: (handler) => {
        listener = handler
      },
      metadataLoaded: async ({ state }) => {
        await options.unlessEnded(members.listenForOthers())
        await options.unlessEnded(awaitBrokers(clock, state, members.expectedBrokers))
      },
      leave: () => members.leave(),
      stop: () => scope.stop(),
    }
  } catch (error) {
    await scope.stop()
    throw error
  }
}

export function keysOf(
  ports: ServerPorts,
  membership: MembershipSettings,
): ClusterKeys | undefined {
  const [first, ...others] = membership.clusterKeys ?? []
  return first === undefined ? undefined : new ClusterKeys(ports, [first, ...others])
}

function dataAddress({ host, dataPort: port }: ServerSettings): Address {
  return { host, port }
}

function clientAddresses(
  settings: ServerSettings,
  bound?: ListenerAddresses,
): Pick<Profile, 'client' | 'kafka'> {
  const client = advertisedClientAddress(settings, bound?.client)
  const kafka = advertisedKafkaAddress(settings, bound?.kafka)
  return kafka === undefined ? { client } : { client, kafka }
}

function profileOf(settings: ServerSettings): Profile {
  const { displayName: name, hostLabel, membership, server } = settings
  return {
    name,
    cluster: advertisedAddress(settings, 'cluster', membership.port),
    ...clientAddresses(settings),
    data: advertisedAddress(settings, 'data', settings.dataPort),
    hostLabel,
    rackLabel: membership.rackLabel,
    ...(server !== undefined && server.core > 0 && { server: server.id }),
    capacityBytes: 0,
    loadBytes: 0,
  }
}

function membershipViewOf(members: Members): LiveBrokers {
  const { stableSince, members: all } = members.view()
  const present = all.filter(({ held }) => !held)
  return {
    stableSince,
    brokers: present.map(({ member: { node, profile } }) => ({
      node,
      hostLabel: profile.hostLabel,
      rackLabel: profile.rackLabel,
      server: profile.server,
    })),
  }
}
