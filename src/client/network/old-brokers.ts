// The errors for brokers and clusters that are too old for this client.

import { EastGuardError } from '../../base/errors.ts'

/** The versions that releases before 0.5.0 report. */
export const OLD_RELEASE: RegExp = /^0\.(0\.1$|[1-4]\.)/

export function oldBrokerError(broker: string, version: string): EastGuardError {
  const message = `${broker} runs release ${version}, and this client needs 0.5.0 or later`
  const hint = 'upgrade the brokers before their clients, or use the client of their release'
  return new EastGuardError('UNSUPPORTED_VERSION', message, { hint })
}

export function oldClusterError(what: string): EastGuardError {
  const message = `${what}: this client needs a cluster at feature level 5 or higher`
  const hint = 'upgrade every broker to 0.5.0 or later, and run eg-cli finalize-upgrade'
  return new EastGuardError('UNSUPPORTED_VERSION', message, { hint })
}
