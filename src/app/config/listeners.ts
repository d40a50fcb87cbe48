// Gives the named listeners their defaults, and checks them against the rest of the configuration.

import type { TlsFiles } from '../../io/tls/server-certificate.ts'
import type { LoginMethod } from '../../model/access/types.ts'
import { LOOPBACK, socketHost, WILDCARDS } from './hosts.ts'
import type { ListenerEntry, ResolvedConfig } from './key.ts'
import { checkTlsFiles, tlsFilesOf } from './tls.ts'

export interface ListenerConfig {
  readonly name: string
  readonly protocol: ListenerEntry['protocol']
  readonly host: string
  readonly port: number
  readonly advertiseHost: string
  /** 0: the port that the listener is bound to. */
  readonly advertisePort: number
  /** Undefined: plaintext. */
  readonly tls: TlsFiles | undefined
  /** Undefined: as `auth` says. */
  readonly login: readonly LoginMethod[] | undefined
}

const TLS_FIELDS = ['tls_cert_file', 'tls_key_file', 'tls_ca_file', 'tls_client_auth'] as const
const NEED_TLS: readonly LoginMethod[] = ['PLAIN', 'OAUTHBEARER', 'certificate']

export function listenersOf(config: ResolvedConfig): readonly ListenerConfig[] {
  return config.listeners.map((entry) => resolve(config, entry))
}

function resolve(config: ResolvedConfig, entry: ListenerEntry): ListenerConfig {
  const { name, protocol, port, login } = entry
  const host = socketHost(entry.host ?? config.host)
  const brokerHost = (protocol === 'kafka' && config.advertiseKafkaHost) || config.advertiseHost
  const isOwnHost = host !== config.host && !WILDCARDS.has(host)
  const advertiseHost = socketHost(entry.advertise_host ?? (isOwnHost ? host : brokerHost))
  const tls = tlsOf(config, entry)
  return {
    name,
    protocol,
    host,
    port,
    advertiseHost,
    advertisePort: entry.advertise_port ?? 0,
    tls: tls && { ...tls, host: advertiseHost },
    login,
  }
}

/** Each key defaults to the broker's, so that a listener drops no requirement by leaving it out. */
function tlsOf(config: ResolvedConfig, entry: ListenerEntry): TlsFiles | undefined {
  const isImplied =
    tlsFilesOf(config) !== undefined || TLS_FIELDS.some((field) => entry[field] !== undefined)
  if (entry.tls === undefined ? !isImplied : entry.tls === 'off') return undefined
  const hasOwn = entry.tls_cert_file !== undefined || entry.tls_key_file !== undefined
  return {
    cert: hasOwn ? (entry.tls_cert_file ?? '') : config.tlsCertFile,
    key: hasOwn ? (entry.tls_key_file ?? '') : config.tlsKeyFile,
    ca: entry.tls_ca_file ?? (config.tlsCaFile || undefined),
    requireClientCertificate: (entry.tls_client_auth ?? config.tlsClientAuth) === 'required',
  }
}

/** Appends to `faults` and `warnings`. */
export function checkListeners(config: ResolvedConfig, faults: string[], warnings: string[]): void {
  const seen = new Set<string>()
  for (const entry of config.listeners) {
    const listener = resolve(config, entry)
    const { name, protocol, advertiseHost, tls } = listener
    const own = loginFaults(config, listener)
    const ownWarnings = exposureWarnings(config, listener)
    const id = `${protocol} ${name.toLowerCase()}`
    if (seen.has(id)) own.push(`another ${protocol} listener has this name`)
    seen.add(id)
    if (WILDCARDS.has(advertiseHost))
      own.push(`advertise_host is ${advertiseHost}: set it to a host that clients can connect to`)
    if (
      !LOOPBACK.test(listener.host) &&
      entry.advertise_host === undefined &&
      LOOPBACK.test(advertiseHost)
    )
      ownWarnings.push(
        `it advertises ${advertiseHost}: set advertise_host for clients on other machines`,
      )
    const unused = TLS_FIELDS.filter((field) => entry[field] !== undefined)
    if (tls !== undefined) checkTlsFiles(tls, own, ownWarnings)
    else if (unused.length > 0)
      own.push(`tls is off: remove ${unused.join(', ')}, or set tls to on`)
    const label = labelOf(config, listener)
    faults.push(...own.map((fault) => `${label}: ${fault}`))
    warnings.push(...ownWarnings.map((warning) => `${label}: ${warning}`))
  }
  if (config.clientPort < 0 && !config.listeners.some(({ protocol }) => protocol === 'native'))
    faults.push('client_port is off: add a native listener to listeners, because eg-cli needs one')
}

export function labelOf({ listeners }: ResolvedConfig, { name, protocol }: ListenerConfig): string {
  const isShared = listeners.some((other) => other.name === name && other.protocol !== protocol)
  return isShared ? `listener ${name} (${protocol})` : `listener ${name}`
}

function loginFaults(config: ResolvedConfig, { login, tls }: ListenerConfig): string[] {
  if (login === undefined) return []
  const faults: string[] = []
  if (config.auth === 'off')
    faults.push('login is set, but auth is off: set auth to optional or required')
  const unprotected = tls === undefined ? login.filter((method) => NEED_TLS.includes(method)) : []
  for (const method of unprotected)
    faults.push(`login by ${method} needs TLS: give the listener a certificate, or use SCRAM`)
  if (tls !== undefined && tls.ca === undefined && login.includes('certificate'))
    faults.push('login by certificate needs tls_ca_file, to verify client certificates')
  return faults
}

function exposureWarnings(config: ResolvedConfig, { host, login, tls }: ListenerConfig): string[] {
  const isClosed =
    config.auth === 'required' || login !== undefined || tls?.requireClientCertificate === true
  if (isClosed || !config.isAuthChosen || LOOPBACK.test(host)) return []
  return [
    `host is ${host}: other machines can connect, and no authentication is required. Set login, or use a firewall.`,
  ]
}
