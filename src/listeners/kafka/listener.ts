// The Kafka protocol listener. As in Kafka, a fixed port is closed until the broker is ready: kafkajs
// retries a refused connection, but a reset by any broker fails its commit.

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { deadlineIn, remainingMs, sleep } from '../../base/timing.ts'
import type { BrokerApi } from '../../broker/api.ts'
import type { Address, Connection } from '../../ports/streams.ts'
import { type ListenerPorts, TcpListener } from '../common/tcp-listener.ts'
import { KafkaConnection } from './connection.ts'
import { newDismissals } from './cut-off.ts'
import type { KafkaPorts, Services } from './handler.ts'
import {
  SHUTDOWN_LOGIN_WAIT_MS,
  SHUTDOWN_POLL_MS,
  SHUTDOWN_REDIRECT_MS,
  SHUTDOWN_REFRESH_WAIT_MS,
} from './timings.ts'

const LOG_EVERY_MS = 10_000
const LOGGED_HOSTS_MAX = 100

type Ports = ListenerPorts & KafkaPorts

export class KafkaListener extends TcpListener<KafkaConnection, Ports, Services['settings']> {
  private readonly logLimiter = new LogRateLimiter(LOG_EVERY_MS, LOGGED_HOSTS_MAX)
  private services: Services | undefined
  private hasHandedOver = false
  /** The address to bind again in `open`. */
  private released: Address | undefined

  constructor(ports: Ports, settings: Services['settings']) {
    super('Kafka', ports, settings)
  }

  /** Only checks that a given port is free. A port that the system has chosen is kept. */
  override async listen(address: Address): Promise<Address> {
    const bound = await super.listen(address)
    if (address.port !== 0) {
      this.released = bound
      await this.releasePort()
    }
    return bound
  }

  async open(broker: BrokerApi): Promise<void> {
    const { ports, settings } = this
    const stopPhase: Services['stopPhase'] = () => {
      if (!this.hasHandedOver) return undefined
      return this.stopped ? 'closing' : 'waiting'
    }
    this.services = { broker, ports, settings, dismissals: newDismissals(), stopPhase }
    this.scheduleTimeoutChecks()
    if (this.released !== undefined) await super.listen(this.released)
  }

  /** Gives the clients that were not told of a hand-over time to find the new leaders and coordinators. */
  override async awaitClients(withinMs: number): Promise<void> {
    this.hasHandedOver = true
    const { clock } = this.ports
    const startMs = clock.monotonic()
    const untilMs = startMs + Math.min(SHUTDOWN_REFRESH_WAIT_MS, withinMs)
    for (const each of this.connections) each.redirectsUntil = untilMs - SHUTDOWN_REDIRECT_MS
    const isUnaware = (each: KafkaConnection): boolean =>
      each.forwardableRequestAt >= startMs - SHUTDOWN_REFRESH_WAIT_MS
    while (clock.monotonic() < untilMs && [...this.connections].some(isUnaware))
      await sleep(clock, SHUTDOWN_POLL_MS)
  }

  override async stop(withinMs: number): Promise<void> {
    const deadline = deadlineIn(this.ports.clock, withinMs)
    if (this.hasLogins()) await this.awaitLogins(Math.min(SHUTDOWN_LOGIN_WAIT_MS, withinMs / 2))
    await super.stop(remainingMs(this.ports.clock, deadline))
  }

  /**
   * kafkajs retries no disconnect in a login, which it takes for a wrong credential, and none in a
   * producer's first requests. So this ends one period after the last login.
   */
  private async awaitLogins(withinMs: number): Promise<void> {
    const { clock } = this.ports
    const untilMs = clock.monotonic() + withinMs
    await this.releasePort()
    while (clock.monotonic() < untilMs) {
      const hadLogins = this.hasLogins()
      await sleep(clock, SHUTDOWN_POLL_MS)
      if (!hadLogins && !this.hasLogins()) return
    }
  }

  private hasLogins(): boolean {
    return [...this.connections].some((each) => each.isLoggingIn)
  }

  protected connect(socket: Connection, onClosed: () => void): KafkaConnection | undefined {
    const onRejected = (reason: string): void => this.logRejection(socket.remote, reason)
    return this.services && new KafkaConnection(this.services, socket, { onRejected, onClosed })
  }

  private logRejection({ host, port }: Address, reason: string): void {
    const { clock, log } = this.ports
    const suppressed = this.logLimiter.next(host, clock.monotonic())
    if (suppressed === undefined) return
    log.info('a Kafka client was disconnected', { client: `${host}:${port}`, reason, suppressed })
  }
}
