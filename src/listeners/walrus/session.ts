// The listener's settings, and the state that the requests of one connection share.

import { EastGuardError } from '../../base/errors.ts'
import {
  type BrokerApi,
  type BrokerPorts,
  type RequestContext,
  requestContext,
} from '../../broker/api.ts'
import type { Connection } from '../../ports/streams.ts'
import type { ConnectionLimits } from '../common/tcp-listener.ts'

/** Named after the walrus_ keys in docs/reference/config.md. Empty text means not set. */
export interface WalrusSettings {
  readonly host: string
  readonly port: number
  readonly user: string
  readonly initialTopic: string
  readonly maxSegmentEntries: number
}

export type ListenerSettings = WalrusSettings & ConnectionLimits

export type WalrusPorts = Pick<BrokerPorts, 'clock' | 'compute' | 'log' | 'random'>

export interface Services {
  readonly broker: BrokerApi
  readonly ports: WalrusPorts
  readonly settings: ListenerSettings
}

/** One logged-in connection, as the commands see it. */
export interface WalrusClientSession extends Services {
  readonly context: RequestContext
  /** Set when responses can no longer be delivered. */
  disconnected: boolean
  logOut(): void
}

/**
 * Logs in as the user named by the client certificate or, without one, as walrus_user. A rejected
 * certificate never falls back to walrus_user. Throws if the login fails.
 */
export function openSession(services: Services, socket?: Connection): WalrusClientSession {
  const { broker, settings } = services
  const context: RequestContext = { ...requestContext(socket?.remote), routing: 'forward' }
  const certificate = socket?.tls?.clientCertificate
  const login = broker.login.open(context, {
    listener: 'walrus',
    encrypted: socket?.tls !== undefined,
    certificateName: certificate && (certificate.commonName ?? ''),
    disconnect: () => socket?.destroy(),
  })
  if (broker.login.mode !== 'off' && certificate === undefined && settings.user !== '') {
    login.assume(settings.user)
  }
  if (login.isRequired) {
    const { code, message } = login.reject()
    const hint = certificate === undefined ? ': use a client certificate, or set walrus_user' : ''
    throw new EastGuardError(code, message + hint)
  }
  return { ...services, context, disconnected: false, logOut: () => login.close() }
}
