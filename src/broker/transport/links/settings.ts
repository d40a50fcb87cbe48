// Link timeouts and limits. They are not exposed as configuration.

export interface LinkSettings {
  /** Timeout for connecting plus the handshake. */
  readonly dialTimeoutMs: number
  /** Initial reconnect back-off. */
  readonly backoffMs: number
  readonly backoffMaxMs: number
  readonly pingMs: number
  /** The link is closed after this long without a response. */
  readonly pongTimeoutMs: number
  /**
   * An outbound connection is closed after this long without messages or flows. It must exceed the
   * time for which a request without a flow waits for its response.
   */
  readonly idleMs: number
  /**
   * Inbound connection limit. At the limit the oldest connection without a hello is evicted; if
   * there is none, the new one is closed.
   */
  readonly connectionsMax: number
}

export const LINK_SETTINGS: LinkSettings = {
  dialTimeoutMs: 1000,
  backoffMs: 50,
  backoffMaxMs: 2000,
  pingMs: 1000,
  pongTimeoutMs: 3000,
  idleMs: 30_000,
  connectionsMax: 1024,
}
