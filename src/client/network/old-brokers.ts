// The errors for brokers and clusters that are too old for this client.

import { EastGuardError } from '../../base/errors.ts'
import type { DescribeClusterResponse } from '../../model/cluster/admin.ts'
import { isScheduleLog } from '../../model/topic/name.ts'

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

/** Explains a failed lookup. A broker of 0.5.0 takes a schedule log for an unknown or forbidden topic. */
export function oldSchedulerError(
  topic: string,
  { brokers }: DescribeClusterResponse,
): EastGuardError | undefined {
  const isOld = brokers.some(
    ({ role, version }) => role !== 'removed' && version.startsWith('0.5.'),
  )
  if (!isOld || !isScheduleLog(topic)) return undefined
  const message = 'scheduling needs feature level 6, and a broker still runs release 0.5'
  const hint = 'upgrade every broker, and run eg-cli finalize-upgrade'
  return new EastGuardError('UNSUPPORTED_VERSION', message, { hint })
}
