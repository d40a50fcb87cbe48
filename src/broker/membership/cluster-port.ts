// Cluster port listener: UDP and TCP on one port number, bound before the broker joins a cluster.
//
//   UDP  packet ─────────────────────────────> onPacket
//   TCP  connection ── starts with a sync ───> onSync, respond, close
//                   └─ otherwise ────────────> the listener on `streams`; closed if there is none
//
// With a cluster key, routing happens after decryption. Without one, encrypted connections are
// refused.
//
// For port 0, TCP picks the number. If that UDP port is taken, binding starts over.

import type { Clock } from '../../ports/clock.ts'
import type { DatagramSocket, Datagrams } from '../../ports/datagrams.ts'
import type { Address, Connection, Listener, Streams } from '../../ports/streams.ts'
import { FRAME } from '../../wire/peer/frame.ts'
import { refusalFrame } from '../../wire/peer/hello.ts'
import type { ClusterKeys } from '../transport/encryption/cluster-keys.ts'
import { encryptedStreams } from '../transport/encryption/encrypted-streams.ts'
import { type KeyRefusals, NO_KEY } from '../transport/encryption/refusals.ts'
import { ProtocolDetector } from './protocol-detector.ts'
import { SyncReader, syncFrame } from './sync-frames.ts'

const BIND_ATTEMPTS_MAX = 10
/** Limit on connections awaiting protocol detection. The oldest is evicted. */
const DETECTING_MAX = 256
/** Timeout for a new connection's first frame header. */
const DETECT_TIMEOUT_MS = 2000
/** Limit on concurrent inbound syncs. Further ones are closed and the peer retries. */
const SYNCS_MAX = 32

export interface ClusterPortOptions {
  readonly ports: {
    readonly streams: Streams
    readonly datagrams: Datagrams
    readonly clock: Clock
  }
  /** Undefined disables encryption. */
  readonly clusterKeys: ClusterKeys | undefined
  readonly keyRefusals: KeyRefusals
  /** Timeout for a whole inbound sync. */
  readonly syncTimeoutMs: number
  onPacket(packet: Uint8Array, from: Address): void
  /** The answer; undefined when the request is malformed or cannot be answered now. */
  onSync(request: Uint8Array): Uint8Array | undefined
}

/** Rejects with an Error that names the address. */
export async function openClusterPort(
  options: ClusterPortOptions,
  address: Address,
): Promise<ClusterPort> {
  for (let choice = 1; ; choice++) {
    const port = new ClusterPort(options)
    try {
      await port.bind(address)
      return port
    } catch (error) {
      await port.close()
      if (address.port !== 0 || choice === BIND_ATTEMPTS_MAX) throw error
    }
  }
}

export class ClusterPort {
  /** Hands connections to the control transport. Allows one listener at a time. */
  readonly streams: Streams
  private readonly options: ClusterPortOptions
  /** The underlying streams, encrypted if a cluster key is set. */
  private readonly connections: Streams
  private listener: Listener | undefined
  private socket: DatagramSocket | undefined
  private readonly detecting = new Set<ProtocolDetector>()
  /** Connections being served a sync or a `no-key` refusal. */
  private readonly syncs = new Set<Connection>()
  private onLink: ((connection: Connection) => void) | undefined
  private closed = false

  constructor(options: ClusterPortOptions) {
    const { ports, clusterKeys, keyRefusals } = options
    this.options = options
    this.connections =
      clusterKeys === undefined
        ? ports.streams
        : encryptedStreams(ports.streams, clusterKeys, keyRefusals)
    this.streams = {
      listen: async (_, onConnection) => this.link(onConnection),
      connect: (to, connectOptions) => this.connections.connect(to, connectOptions),
    }
  }

  async bind(address: Address): Promise<void> {
    const { datagrams } = this.options.ports
    this.listener = await this.connections.listen(
      address,
      (connection) => this.accept(connection),
      { isForPeers: true },
    )
    this.socket = await datagrams.bind(this.listener.address, (packet, from) => {
      if (!this.closed) this.options.onPacket(packet, from)
    })
  }

  get address(): Address | undefined {
    return this.socket?.address
  }

  send(packet: Uint8Array, to: Address): void {
    this.socket?.send(packet, to)
  }

  private link(onConnection: (connection: Connection) => void): Listener {
    const { address } = this
    if (address === undefined || this.onLink !== undefined) {
      throw new Error('cannot listen: the cluster port is closed or already has a listener')
    }
    this.onLink = onConnection
    return {
      address,
      close: async () => {
        if (this.onLink === onConnection) this.onLink = undefined
      },
    }
  }

  private accept(connection: Connection): void {
    const timer = this.options.ports.clock.after(DETECT_TIMEOUT_MS, () => pending.destroy())
    const pending = new ProtocolDetector(connection, {
      onDetected: (detector, kind) => this.route(detector, kind),
      onFinished: (detector) => {
        timer.cancel()
        this.detecting.delete(detector)
      },
    })
    this.detecting.add(pending)
    if (this.closed) pending.destroy()
    if (this.detecting.size <= DETECTING_MAX) return
    // Brokers send immediately, so evicting the oldest stops idle sockets from blocking them.
    const [oldest] = this.detecting
    oldest?.destroy()
    if (oldest !== undefined) this.detecting.delete(oldest)
  }

  private route(connection: Connection, kind: number | 'tls'): void {
    const isSync = kind === FRAME.SYNC || kind === 'tls'
    if (isSync && this.syncs.size < SYNCS_MAX) this.serve(connection, kind === 'tls')
    else if (isSync || this.onLink === undefined) connection.destroy()
    else this.onLink(connection)
  }

  /** Answers one sync request, or refuses a TLS handshake. */
  private serve(connection: Connection, isTls: boolean): void {
    const { ports, syncTimeoutMs } = this.options
    const reader = new SyncReader(FRAME.SYNC)
    const timer = ports.clock.after(syncTimeoutMs, () => connection.destroy())
    let answered = isTls
    this.syncs.add(connection)
    connection.handle({
      onData: (chunk) => {
        const found = answered ? undefined : reader.read(chunk)
        if (found === undefined) return
        answered = true
        const answer = 'fault' in found ? undefined : this.options.onSync(found.bytes)
        if (answer === undefined) return connection.destroy()
        connection.write([syncFrame(FRAME.SYNC_ANSWER, answer)])
        connection.end()
      },
      onClose: () => {
        timer.cancel()
        this.syncs.delete(connection)
      },
    })
    if (!isTls) return
    this.options.keyRefusals.report(connection.remote, NO_KEY)
    connection.write([refusalFrame(NO_KEY)])
    connection.end()
  }

  /** Closes the port. Connections already handed over stay open. */
  async close(): Promise<void> {
    this.closed = true
    this.onLink = undefined
    for (const connection of [...this.detecting, ...this.syncs]) connection.destroy()
    await Promise.all([this.listener?.close(), this.socket?.close()])
    this.socket = undefined
  }
}
