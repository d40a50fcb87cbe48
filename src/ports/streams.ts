// Ordered byte streams between processes (TCP). Callbacks, not promises, because this is the hot
// path.

import type { Address } from '../base/address.ts'

export type { Address }

/** A client certificate that was verified against the configured certificate authorities. */
interface ClientCertificate {
  /** The subject's CN. Undefined unless the subject has exactly one. */
  readonly commonName: string | undefined
  /** The whole subject, such as "O=Example, CN=billing". */
  readonly subject: string
}

export interface TlsSession {
  /** Set on the server side only, if the client presented a certificate. */
  readonly clientCertificate?: ClientCertificate | undefined
  /** Set on the client side only: whether the client has a certificate to present. */
  readonly hasOwnCertificate?: boolean
  /** Set on the server side only: names the pre-shared key that the client proved. */
  readonly pskIdentity?: string | undefined
}

export interface Connection {
  readonly remote: Address
  /** Undefined for plaintext. The TLS handshake completes before a connection is handed out. */
  readonly tls?: TlsSession | undefined
  /**
   * Call once, immediately on receiving the connection. Chunks are borrowed: `onData` may modify
   * them but must copy what it keeps. `onClose` is called exactly once, last, and without an error
   * after a clean close. No method of the connection calls a handler before it returns.
   */
  handle(handlers: ConnectionHandlers): void
  /**
   * Queues buffers, which must not change afterwards. Writes in one event loop turn share a system
   * call. Returns false above `highWaterBytes`; then wait for `onDrain`, which fires at half that.
   */
  write(buffers: readonly Uint8Array[]): boolean
  /** Backpressure threshold, 1 MiB by default. Lower values trade throughput for latency. */
  highWaterBytes: number
  /** Default true. Writes in progress keep the process alive regardless. */
  keepProcessAlive?(keeps: boolean): void
  /** Under overload, this connection is read in every event loop turn while others wait. */
  hasReadPriority?: boolean
  /** Bytes of the writes that the operating system has not taken completely. */
  readonly queuedBytes: number
  /** Total bytes taken by the operating system. It also advances in the middle of a long write. */
  readonly sentBytes: number
  pause(): void
  resume(): void
  /** Sends what is queued, then closes. */
  end(): void
  /** Closes now; queued bytes are dropped. Only `onClose` follows, in a later turn. */
  destroy(): void
  /** As `destroy`, and the operating system stops retransmitting what it has taken. */
  reset?(): void
}

export interface ConnectionHandlers {
  onData(chunk: Uint8Array): void
  onDrain?(): void
  /** `queuedBytes` has fallen. */
  onSent?(): void
  /**
   * The peer has half-closed the connection before this side called `end`. It follows all data, and
   * may come while paused. The handler must call `end`; the default does.
   */
  onEnd?(): void
  onClose(error?: Error): void
}

export interface Listener {
  /** The bound address, with the assigned port if port 0 was requested. */
  readonly address: Address
  /** Stops accepting connections. Open ones are unaffected. */
  close(): Promise<void>
}

export interface PreSharedKey {
  /** Names the key. Sent unencrypted. */
  readonly identity: string
  readonly key: Uint8Array
}

/** `plaintext`: the peer does not use TLS. `rejected`: the two sides share no key or cipher. */
export type TlsFault = 'plaintext' | 'rejected' | 'other'

export class TlsHandshakeError extends Error {
  readonly fault: TlsFault

  constructor(fault: TlsFault, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.fault = fault
  }
}

/** The host answered, and no process listens on the port. */
export class ConnectionRefusedError extends Error {}

/** Makes a listener accept only TLS 1.3 connections that prove one of `keys`. */
export interface PskListenOptions {
  /** Read for each connection. */
  readonly keys: readonly PreSharedKey[]
  /** Sent to a peer that does not use TLS, before closing. */
  readonly plaintextReply: Uint8Array
  onRefused(from: Address, fault: TlsFault, reason: string): void
}

export interface ListenOptions {
  /** Only brokers connect, so the port spends no descriptors on accepting many connections at once. */
  readonly isForPeers?: true
  readonly psk?: PskListenOptions
}

export interface ConnectOptions {
  /** Connects with TLS 1.3. A failed handshake rejects with TlsHandshakeError. */
  readonly psk?: PreSharedKey
  /** Includes the TLS handshake. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
}

export interface Streams {
  listen(
    address: Address,
    onConnection: (connection: Connection) => void,
    options?: ListenOptions,
  ): Promise<Listener>
  /** Rejects with an Error whose message names the address and the cause. */
  connect(address: Address, options: ConnectOptions): Promise<Connection>
}
