// Redirects a request that only a topic's coordinator can serve.

import { EastGuardError } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { type RedirectBroker, redirectError, SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { CoordinatorRedirect } from '../range/types.ts'
import type { BrokerNamer } from '../rpc/broker-name.ts'

export function notCoordinator(
  topic: string,
  { coordinator }: CoordinatorRedirect,
  reach: (node: NodeId) => readonly RedirectBroker[],
  nameOf: BrokerNamer,
): EastGuardError {
  if (coordinator === undefined) {
    return new EastGuardError(
      'METADATA_UNAVAILABLE',
      `topic ${topic} currently has no shard leader`,
    )
  }
  const message = `topic ${topic} is coordinated by ${nameOf(coordinator)}`
  return redirectError('NOT_LEADER', message, {
    segment: SEGMENT_UNKNOWN,
    brokers: reach(coordinator),
  })
}
