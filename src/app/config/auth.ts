// Validates the authentication keys and reads the first password. Messages never contain it.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { nodeHashes } from '../../io/secrets/node-hashes.ts'
import { passwordFault } from '../../model/access/validate.ts'
import type { ServerOptions } from '../../server/types.ts'
import type { ResolvedConfig } from './key.ts'
import { oidcFaults, oidcOptions } from './oidc.ts'
import { secretFileName } from './paths.ts'
import { readSecretFile } from './text-file.ts'

/** `peersExposed`: the ports between brokers are unauthenticated and not on loopback. */
export function authFaults(config: ResolvedConfig, peersExposed: boolean): string[] {
  const faults: string[] = []
  if (config.auth === 'required' && peersExposed) {
    faults.push(
      `auth is required, but anyone who can reach ${config.host} could bypass it by posing as a broker: set cluster_key_file`,
    )
  }
  const hasDefaultQuota =
    config.defaultQuotaProduceBytesPerSecond > 0 ||
    config.defaultQuotaConsumeBytesPerSecond > 0 ||
    config.defaultQuotaConnections > 0
  if (config.auth === 'off' && hasDefaultQuota)
    faults.push('the default_quota keys apply to users, and auth is off')
  if (config.adminPasswordUse === 'reset' && config.adminPasswordFile === '') {
    faults.push('admin_password_use is reset, but admin_password_file is not set')
  }
  return [...faults, ...oidcFaults(config)]
}

/** Throws INVALID_CONFIG. */
export function authOptions(config: ResolvedConfig): ServerOptions['auth'] {
  if (config.auth === 'off') return undefined
  const path = config.adminPasswordFile
  return {
    mode: config.auth,
    hashes: nodeHashes,
    adminPassword: path === '' ? undefined : readAdminPassword(path),
    resetAdmin: config.adminPasswordUse === 'reset',
    oidc: oidcOptions(config),
  }
}

function readAdminPassword(path: string): string {
  let fault: string | undefined
  try {
    const password = readSecretFile(path)
    fault = passwordFault(password)
    if (fault === undefined) return password
  } catch (error) {
    fault = messageOf(error).replaceAll(`'${path}'`, '...')
  }
  throw new EastGuardError(
    'INVALID_CONFIG',
    `${secretFileName('admin_password_file', path)} cannot be used: ${fault}`,
  )
}
