// Options, interfaces and metrics of links between brokers.

import type { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import type { Start, StartMemory, Starts } from '../../../model/cluster/boot-history.ts'
import type { VersionRange } from '../../../model/cluster/versions.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Log } from '../../../ports/log.ts'
import type { Counter, Metrics } from '../../../ports/metrics.ts'
import type { Random } from '../../../ports/random.ts'
import type { Address, Connection, Streams } from '../../../ports/streams.ts'
import type { Identity } from '../../../wire/peer/hello.ts'
import type { LinkSettings } from './settings.ts'

export interface LinkPorts {
  readonly streams: Streams
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly metrics: Metrics
}

/** Resolves node ids to addresses. */
interface Directory {
  addressOf(node: NodeId): Address | undefined
}

/** Connection direction: `out` was dialled by this broker, `in` by the peer. */
export type Direction = 'out' | 'in'

/** The message protocol of one port. */
export interface Protocol<M> {
  /** Handshake magic number; detects connections to the wrong port. */
  readonly magic: number
  readonly frameBytesMax: number
  /** Only the dialer sends messages, so nothing waits on a connection once they have arrived. */
  readonly isOneWay: boolean
  /** Creates one connection's decoder for message frames. The decoder throws Truncated. */
  decoder(): (frame: Uint8Array, from: NodeId, to: NodeId, direction: Direction) => readonly M[]
}

/** Send queue for one peer and direction. It may outlive a connection. */
export interface FrameWriter {
  /** Grows whenever messages are placed ahead of any later ping. */
  readonly writes: number
  /** Attaches a connection, which may be written to until `close`. */
  open(connection: Connection): void
  onDrain(): void
  /** Sends a ping or pong. Returns false if the peer is not reading earlier ones. */
  sendKeepAlive(frame: Uint8Array): boolean
  /** Writes everything queued, ignoring backpressure. */
  flush(): void
  /** Detaches an unused connection. Messages are queued until the next `open` or `close`. */
  suspend(): void
  /** Drops queued data after a disconnect or a failed dial. */
  close(): void
}

/** The options shared by the cluster port and the data port. */
export interface TransportOptions {
  readonly ports: LinkPorts
  readonly identity: Identity
  readonly directory: Directory
  readonly memory: StartMemory
  /**
   * Peer `by` has seen a boot missing from this node's history, so the data directory is stale.
   * Called at most once; all traffic then stops.
   */
  onRefusedAsOld(by: NodeId): void
  /** An outbound connection was lost or could not be made, after `silentMs` without an answer. */
  onConnectionFailed?(node: NodeId, silentMs: number): void
}

export interface LinksOptions<M> extends TransportOptions {
  /** Port name for log lines. */
  readonly port: 'cluster' | 'data'
  readonly settings: LinkSettings
  readonly counters: LinkCounters
  readonly protocol: Protocol<M>
  /** The protocol versions to offer and accept. */
  readonly versions: VersionRange
  /** Handles the bulk lane, a second set of connections on the same port. */
  readonly bulk?: LaneHandlers<M>
  /** Supplies a writer: once per outbound link and once per inbound connection. */
  writerFor(node: NodeId, direction: Direction): FrameWriter
  /** `boot` is the peer's boot count. Exceptions are not caught. */
  receive(from: NodeId, boot: number, messages: readonly M[]): void
  /** Reports a peer's wall clock before its first message, after a step and every minute. */
  onWallClock?(node: NodeId, wallMs: number): void
  /**
   * Reports a link going up or down, except on `stop`. Messages arrive only while it is up. An
   * outbound link that is closed as unused stays up, even across a restart of the peer.
   */
  onLinkChanged(node: NodeId, direction: Direction, up: boolean, boot: number): void
  /** Nothing listens at the peer's address, or it has closed the connection during the handshake. */
  onDialRefused?(node: NodeId): void
}

export type LaneHandlers<M> = Pick<LinksOptions<M>, 'writerFor' | 'receive' | 'onLinkChanged'>

/** Services that `Links` provides to inbound and outbound connections. */
export interface LinkContext<M> {
  readonly options: LinksOptions<M>
  /** Whether `options` has the handlers of the bulk lane. */
  readonly bulk: boolean
  /** Rate-limits log lines about rejected connections, which any remote host can trigger. */
  readonly rejectionLog: LogRateLimiter
  /** Registers a connection. The keep-alive timer runs while any is registered. */
  opened(connection: Connection): void
  closed(connection: Connection): void
  /** Whether this broker has seen a boot of the node that is missing from its history. */
  isOld(node: NodeId, starts: Starts): boolean
  /** Persists a peer's boot. Resolves when it is durable. */
  remember(node: NodeId, start: Start): Promise<void>
  refusedAsOld(by: NodeId): void
}

export interface LinkCounters {
  readonly sentBytes: Counter
  readonly receivedBytes: Counter
  readonly dropped: Counter
  readonly failedDials: Counter
  readonly lostLinks: Counter
  readonly badFrames: Counter
  readonly refusals: Counter
}

/** `name` is the metric name prefix; `what` is appended to each help text. */
export function makeLinkCounters(metrics: Metrics, name: string, what: string): LinkCounters {
  const counter = (last: string, help: string): Counter =>
    metrics.counter(`eastguard_${name}_${last}_total`, `${help}${what}`)
  return {
    sentBytes: counter('sent_bytes', 'Bytes sent to other brokers'),
    receivedBytes: counter('received_bytes', 'Bytes received from other brokers'),
    dropped: counter('dropped_messages', 'Messages dropped because a link was down or full'),
    failedDials: counter('failed_dials', 'Failed attempts to connect to other brokers'),
    lostLinks: counter('lost_links', 'Lost connections to other brokers'),
    badFrames: counter('bad_frames', 'Broker connections closed after a protocol error'),
    refusals: counter('refusals', 'Handshakes refused by this broker'),
  }
}
