// Serves `force-end` and its dry run.
//
// The operator's decision is only in the coordinator's memory until its roll is committed, and shard
// leaders often move after the restarts that lead here. So the response waits for the roll.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn, remainingMs, sleep } from '../../base/timing.ts'
import { openOf, rangeByNumber } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../core/segment/types.ts'
import {
  FORCE_END_DRY_RUN,
  type ForceEndRequest,
  type ForceEndResponse,
} from '../../model/cluster/admin.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ClusterApi } from '../api/cluster.ts'
import { requireFeatureLevel } from '../metadata/feature-level.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { byNumber } from '../rpc/broker-name.ts'
import { notCoordinator } from './not-coordinator.ts'
import { FORCE_END_WAIT_MS } from './timings.ts'
import { findFresh, findKnown } from './topic-lookup.ts'

interface ForceEndDeps {
  readonly metadata: MetadataLog
  readonly control: Pick<CoordinatorClient, 'forceEnd' | 'isForcingEnd'>
  readonly clock: Clock
  readonly reach: (node: NodeId) => readonly RedirectBroker[]
}

export function forceEndCall(deps: ForceEndDeps): ClusterApi['forceEnd'] {
  const { metadata, control, clock, reach } = deps
  return async (_context, request) => {
    const deadline = deadlineIn(clock, FORCE_END_WAIT_MS)
    const topic = await findFresh(metadata, { name: request.topic })
    const key = targetOf(topic, request)
    const forceEnd = (end: number | undefined): ForceEndResponse => {
      const known = control.forceEnd(key, end)
      if ('answers' in known) return { segment: key.segment, ...known }
      throw notCoordinator(topic.name, known, reach, byNumber(metadata))
    }
    const report = forceEnd(undefined)
    if (request.end === FORCE_END_DRY_RUN) return report
    // Below this level, brokers could only give the lost offsets to new records.
    requireFeatureLevel(metadata, { feature: 'force-end', level: FEATURE_LEVEL_6 })
    const response = forceEnd(request.end)
    while (control.isForcingEnd(key)) {
      if (remainingMs(clock, deadline) <= 0) return response
      await sleep(clock, SEGMENT_TIMING.retryMs)
    }
    const isSealedIn = (latest: Topic): boolean => {
      const after = rangeByNumber(latest, key.range)
      return after === undefined || openOf(after)?.segment !== key.segment
    }
    // A roll that was proposed just before a change of leader may not be applied here yet.
    const ref = { topicId: key.topicId }
    if (isSealedIn(await findKnown(metadata, ref)) || isSealedIn(await findFresh(metadata, ref)))
      return response
    const message = `the shard leader changed before segment ${key.segment} was sealed`
    throw new EastGuardError('METADATA_UNAVAILABLE', message, { hint: 'repeat the request' })
  }
}

/** The open segment that the request is about. Throws END_NOT_FORCED or INVALID_ARGUMENT. */
function targetOf(topic: Topic, request: ForceEndRequest): SegmentKey {
  const { range: number, end } = request
  if (end < FORCE_END_DRY_RUN)
    throw new EastGuardError('INVALID_ARGUMENT', `the end cannot be negative, but it is ${end}`)
  const range = topic.active.find((other) => other.range === number)
  const segment = range && openOf(range)?.segment
  if (segment === undefined) {
    const message = `topic ${request.topic} has no active range ${number}`
    throw new EastGuardError('END_NOT_FORCED', message, { hint: 'describe-topic shows its ranges' })
  }
  if (end !== FORCE_END_DRY_RUN && request.segment !== segment) {
    const message = `segment ${request.segment} of range ${number} is not the open one: that is ${segment}`
    throw new EastGuardError('END_NOT_FORCED', message)
  }
  return { topicId: topic.topicId, range: number, segment }
}
