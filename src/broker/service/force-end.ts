// Serves `force-end` and its dry run.
//
// The replicas' answers and the operator's decision are only in the coordinator's memory, and shard
// leaders often move after the restarts that lead here. So a request waits while a new coordinator
// asks the replicas again, and is answered once its roll is committed.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn, remainingMs, sleep } from '../../base/timing.ts'
import { openOf } from '../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import {
  FORCE_END_DRY_RUN,
  type ForceEndRequest,
  type ForceEndResponse,
} from '../../model/cluster/admin.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ClusterApi } from '../api/cluster.ts'
import { FORCE_END_POLL_MS, FORCE_END_WAIT_MS } from '../coordinator/timings.ts'
import type { DiscardProgress } from '../groups/progress-discard.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { notCoordinator } from './not-coordinator.ts'
import { findFresh } from './topic-lookup.ts'

interface ForceEndDeps {
  readonly metadata: MetadataLog
  readonly control: Pick<CoordinatorClient, 'forceEnd' | 'isReconciling'>
  readonly clock: Clock
  readonly discardProgress: DiscardProgress
  readonly reach: (node: NodeId) => readonly RedirectBroker[]
}

export function forceEndCall(deps: ForceEndDeps): ClusterApi['forceEnd'] {
  const { metadata, control, clock } = deps
  /** Reads the topic once this broker has no work in progress on the segment, or the wait is over. */
  const whenReconciled = async (name: string, key: SegmentKey): Promise<Topic> => {
    const deadline = deadlineIn(clock, FORCE_END_WAIT_MS)
    while (control.isReconciling(key) && remainingMs(clock, deadline) > 0)
      await sleep(clock, FORCE_END_POLL_MS)
    return await findFresh(metadata, { name })
  }
  return async (_context, request) => {
    const { key } = targetOf(await findFresh(metadata, { name: request.topic }), request)
    const topic = await whenReconciled(request.topic, key)
    const report = forceEnd(topic, { ...request, end: FORCE_END_DRY_RUN }, deps)
    if (request.end === FORCE_END_DRY_RUN) return report
    const { range } = targetOf(topic, request)
    // The groups' progress is discarded first, unless the request is going to be refused.
    if (report.answers.some(({ end }) => end >= request.end))
      await deps.discardProgress(topic, range)
    const response = forceEnd(topic, request, deps)
    const after = await whenReconciled(request.topic, key)
    const isOpen = after.active.some(
      (each) => each.range === key.range && openOf(each)?.segment === key.segment,
    )
    // If the coordinator has changed, this redirects the client, which repeats its request there.
    if (isOpen) forceEnd(after, request, deps)
    return response
  }
}

/** The open segment that the request is about. Throws END_NOT_FORCED. */
function targetOf(topic: Topic, request: ForceEndRequest): { range: Range; key: SegmentKey } {
  const { range: number, end } = request
  const range = topic.active.find((other) => other.range === number)
  const segment = range && openOf(range)?.segment
  if (range === undefined || segment === undefined) {
    const message = `topic ${request.topic} has no active range ${number}`
    throw new EastGuardError('END_NOT_FORCED', message, { hint: 'describe-topic shows its ranges' })
  }
  if (end !== FORCE_END_DRY_RUN && request.segment !== segment) {
    const message = `segment ${request.segment} of range ${number} is not the open one: that is ${segment}`
    throw new EastGuardError('END_NOT_FORCED', message)
  }
  return { range, key: { topicId: topic.topicId, range: number, segment } }
}

/** Passes the request to the topic's coordinator. */
function forceEnd(
  topic: Topic,
  request: ForceEndRequest,
  { control, reach }: ForceEndDeps,
): ForceEndResponse {
  const { key } = targetOf(topic, request)
  const known = control.forceEnd(key, request.end === FORCE_END_DRY_RUN ? undefined : request.end)
  if ('answers' in known) return { segment: key.segment, ...known }
  throw notCoordinator(topic.name, known, reach)
}
