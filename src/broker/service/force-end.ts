// Handles FORCE_END: finds the range's open segment and passes the request to the coordinator.

import { EastGuardError } from '../../base/errors.ts'
import { openOf } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import {
  FORCE_END_DRY_RUN,
  type ForceEndRequest,
  type ForceEndResponse,
} from '../../model/cluster/admin.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { notCoordinator } from './not-coordinator.ts'

/** Throws END_NOT_FORCED, METADATA_UNAVAILABLE, or NOT_LEADER with the broker that coordinates the topic. */
export function forceEnd(
  topic: Topic,
  asked: ForceEndRequest,
  control: Pick<CoordinatorClient, 'forceEnd'>,
  reach: (node: NodeId) => readonly RedirectBroker[],
): ForceEndResponse {
  const { range: number, end } = asked
  const range = topic.active.find((one) => one.range === number)
  const segment = range === undefined ? undefined : openOf(range)?.segment
  if (segment === undefined) {
    const message = `topic ${asked.topic} has no active range ${number}`
    throw new EastGuardError('END_NOT_FORCED', message, { hint: 'describe-topic shows its ranges' })
  }
  if (end !== FORCE_END_DRY_RUN && asked.segment !== segment) {
    const message = `segment ${asked.segment} of range ${number} is not the open one: that is ${segment}`
    throw new EastGuardError('END_NOT_FORCED', message)
  }
  const key = { topicId: topic.topicId, range: number, segment }
  const known = control.forceEnd(key, end === FORCE_END_DRY_RUN ? undefined : end)
  if ('answers' in known) return { segment, ...known }
  throw notCoordinator(topic.name, known, reach)
}
