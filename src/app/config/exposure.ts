// Decides whether other machines are served. Until `auth` is set, they are not.

import { parseAddress } from '../../base/address.ts'
import { EastGuardError } from '../../base/errors.ts'
import { LOOPBACK } from './hosts.ts'
import type { ResolvedConfig } from './key.ts'
import { labelOf, listenersOf } from './listeners.ts'

const REMEDY = 'set auth to required, or to off to let everyone who reaches the broker do anything'

/** Whether a port is bound beyond loopback, and must turn other machines away. */
export function isLocalOnly(config: ResolvedConfig): boolean {
  if (config.isAuthChosen) return false
  const hosts = [config.host, ...listenersOf(config).map(({ host }) => host)]
  if (config.walrusPort >= 0) hosts.push(config.walrusHost)
  return hosts.some((host) => !LOOPBACK.test(host))
}

/**
 * Throws INVALID_CONFIG if the broker would give out addresses at which it serves no one. It is no
 * fault of the configuration as such, because offline commands open no port.
 */
export function checkExposure(config: ResolvedConfig): void {
  if (config.isAuthChosen) return
  const advertised = listenersOf(config)
    .filter(({ host }) => !LOOPBACK.test(host))
    .map((each): [string, string] => [`${labelOf(config, each)} advertises`, each.advertiseHost])
  if (!LOOPBACK.test(config.host)) {
    advertised.unshift(['it advertises', config.advertiseHost])
    if (config.kafkaPort >= 0 && config.advertiseKafkaHost !== '')
      advertised.push(['advertise_kafka_host is', config.advertiseKafkaHost])
    for (const seed of config.joinSeedNodes)
      advertised.push(['join_seed_nodes has', parseAddress(seed, 1)?.host ?? seed])
  }
  const outside = advertised.find(([, host]) => !LOOPBACK.test(host))
  if (outside === undefined) return
  throw new EastGuardError(
    'INVALID_CONFIG',
    `auth is not set, so the broker may serve only this machine, but ${outside.join(' ')}: ${REMEDY}`,
    {
      hint: 'see docs/operate/security.md; a cluster that runs without logins needs auth set to off',
    },
  )
}

export function exposureWarnings(config: ResolvedConfig, hasClusterKey: boolean): string[] {
  if (isLocalOnly(config))
    return [
      `auth is not set, so every port serves only this machine. For other machines, ${REMEDY}`,
    ]
  const warnings: string[] = []
  const needsNoLogin = config.auth !== 'required' || config.walrusUser !== ''
  if (config.walrusPort >= 0 && !LOOPBACK.test(config.walrusHost) && needsNoLogin) {
    warnings.push(
      `walrus_host is ${config.walrusHost}: other machines can use the Walrus protocol without a login. Use a firewall or client certificates.`,
    )
  }
  if (LOOPBACK.test(config.host)) return warnings
  if (config.auth !== 'required') {
    warnings.push(
      `host is ${config.host}: other machines can connect, and no authentication is required. Set auth to required, or use a firewall or host 127.0.0.1.`,
    )
  }
  if (!hasClusterKey) {
    warnings.push(
      `host is ${config.host}, and there is no cluster key: anyone who can reach cluster_port or data_port can pose as a broker, and traffic between brokers is unencrypted. Set cluster_key_file on all brokers.`,
    )
  }
  return warnings
}
