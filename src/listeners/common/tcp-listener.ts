// The base of every TCP protocol's listener: the port, the connection limit, periodic timeout
// checks and draining.
//
//   listen ──> port bound ── open ──> clients served ── stop ──> closed

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { repeat } from '../../base/periodic-task.ts'
import { Scope } from '../../base/scope.ts'
import { type BrokerApi, type NamedListener } from '../../broker/api.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Address, Connection, Listener, Streams } from '../../ports/streams.ts'
import type { ClientConnection } from './client-connection.ts'

const LOG_EVERY_MS = 60_000

export interface ListenerPorts {
  readonly streams: Streams
  readonly clock: Clock
  readonly log: Log
}

/** Named after the keys in docs/reference/config.md. */
export interface ConnectionLimits {
  /** Absent for a default listener. */
  readonly named?: NamedListener | undefined
  readonly connectionsMax: number
  readonly helloTimeoutMs: number
  readonly frameTimeoutMs: number
  readonly answerTimeoutMs: number
}

export abstract class TcpListener<
  Client extends ClientConnection = ClientConnection,
  Ports extends ListenerPorts = ListenerPorts,
  Settings extends ConnectionLimits = ConnectionLimits,
> {
  readonly protocol: string
  /** The clients that count towards `connectionsMax`. A ListenerSet adds those of other listeners. */
  sharedClients: () => number = () => this.clients
  protected readonly ports: Ports
  protected readonly settings: Settings
  protected readonly connections = new Set<Client>()
  protected stopped = false
  /** Whether timeouts still disconnect clients while `stop` waits for them. */
  protected readonly timesOutWhileDraining: boolean = false
  private readonly refusals = new LogRateLimiter(LOG_EVERY_MS, 1)
  private listener: Listener | undefined
  private readonly timeoutChecks: Scope
  private onEmpty: (() => void) | undefined

  constructor(protocol: string, ports: Ports, settings: Settings) {
    this.protocol = protocol
    this.ports = ports
    this.settings = settings
    this.timeoutChecks = new Scope(ports.clock)
  }

  /** Undefined for a default listener. */
  get name(): string | undefined {
    return this.settings.named?.name
  }

  get clients(): number {
    return this.connections.size
  }

  /** Starts serving clients. */
  abstract open(broker: BrokerApi): void | Promise<void>

  /** Returns undefined to reject the client. */
  protected abstract connect(socket: Connection, onClosed: () => void): Client | undefined

  /** Returns the bound address; port 0 picks a free port. Errors name the address. */
  async listen(address: Address): Promise<Address> {
    this.listener = await this.ports.streams.listen(address, (socket) => this.accept(socket))
    return this.listener.address
  }

  protected async releasePort(): Promise<void> {
    const { listener } = this
    this.listener = undefined
    await listener?.close()
  }

  private accept(socket: Connection): void {
    const onClosed = (): void => {
      if (client !== undefined) this.connections.delete(client)
      if (this.connections.size === 0) this.onEmpty?.()
    }
    const isFull = this.sharedClients() >= this.settings.connectionsMax
    if (isFull) this.logRefusal(socket.remote)
    const client = isFull || this.stopped ? undefined : this.connect(socket, onClosed)
    if (client === undefined) {
      socket.handle({ onData: () => {}, onClose: () => {} })
      socket.destroy()
    } else this.connections.add(client)
  }

  private logRefusal({ host, port }: Address): void {
    const suppressed = this.refusals.next('', this.ports.clock.monotonic())
    if (suppressed === undefined) return
    this.ports.log.warn('a client was refused, because its listener has too many connections', {
      listener: this.protocol,
      ...(this.name !== undefined && { listenerName: this.name }),
      client: `${host}:${port}`,
      limit: this.settings.connectionsMax,
      suppressed,
      hint: 'look for a client that does not close its connections, or raise connections_max',
    })
  }

  protected scheduleTimeoutChecks(periodMs: number = 1000): void {
    const { clock } = this.ports
    repeat(this.timeoutChecks, { intervalMs: periodMs, aligned: true }, () => {
      const now = clock.monotonic()
      for (const connection of this.connections) connection.checkTimeouts(now)
    })
  }

  /** Runs between the hand-over of this broker's ranges and `stop`. */
  async awaitClients(_withinMs: number): Promise<void> {}

  /**
   * Answers the requests in flight, and destroys the connections that remain after `withinMs`.
   * Safe to call twice or before `listen`.
   */
  async stop(withinMs: number): Promise<void> {
    const { connections } = this
    this.stopped = true
    if (!this.timesOutWhileDraining) void this.timeoutChecks.stop()
    await this.releasePort()
    for (const connection of connections) connection.drain()
    if (connections.size > 0) {
      const deadline = this.ports.clock.after(withinMs, () => {
        for (const connection of connections) connection.destroy()
      })
      await new Promise<void>((resolve) => {
        this.onEmpty = resolve
      })
      deadline.cancel()
    }
    void this.timeoutChecks.stop()
  }
}
