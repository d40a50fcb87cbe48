// Handles split and merge requests: validates them and passes them to the topic's coordinator.

import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { ResizeRequest } from '../../model/topic/resize.ts'
import { resultOf, validateResize } from '../coordinator/resize/resize-request.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { notCoordinator } from './not-coordinator.ts'

/** Resolves with the new ranges. Rejects with NOT_LEADER if another broker is the coordinator. */
export async function resizeRanges(
  topic: Topic,
  request: ResizeRequest,
  control: Pick<CoordinatorClient, 'resize'>,
  reach: (node: NodeId) => readonly RedirectBroker[],
): Promise<readonly number[]> {
  const earlier = resultOf(topic, request)
  if (earlier !== undefined) return earlier
  validateResize(topic, request)
  const started = control.resize(topic, request)
  if ('coordinator' in started) throw notCoordinator(topic.name, started, reach)
  return await started
}
