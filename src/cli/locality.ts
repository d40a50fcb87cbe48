// Reads the client's host and rack labels from the environment variables that brokers use.

import type { ClientOptions } from '../client/api.ts'

/** Unset labels are omitted, so that the client's defaults apply. */
export function localityFromEnv(
  env: Readonly<Record<string, string | undefined>>,
): Pick<ClientOptions, 'hostLabel' | 'rackLabel'> {
  const hostLabel = env['EASTGUARD_HOST_LABEL']
  const rackLabel = env['EASTGUARD_RACK_LABEL']
  return {
    ...(hostLabel !== undefined && { hostLabel }),
    ...(rackLabel !== undefined && { rackLabel }),
  }
}
