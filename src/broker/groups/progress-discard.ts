// Discards the progress of all groups in partitions whose offsets `force-end` is about to use again.
// Otherwise new records would count as finished, although the committed offset lies before them.

import * as s from '../../base/schema.ts'
import { deadlineIn, within } from '../../base/timing.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import { FEATURE_LEVEL_4 } from '../../model/cluster/versions.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import type { BrokerPorts } from '../common/options.ts'
import { clusterLevel } from '../metadata/feature-level.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { type LeaderCallDeps, leaderCall } from '../system/leader-call.ts'
import type { OffsetCoordinator } from './offset-coordinator.ts'
import { PROGRESS_DISCARD_MS } from './timings.ts'

/** Needs feature level 4. */
const DISCARD_PROGRESS = {
  name: 'offsets.discardProgress',
  request: s.struct({ offsetsPartition: s.u32, topicId: TOPIC_ID, from: s.u32, to: s.u32 }),
  response: s.empty,
}

/** It only warns of a failure, because the offsets topic may be part of the same outage. */
export type DiscardProgress = (topic: Topic, range: Range) => Promise<void>

export function progressDiscarder(
  deps: LeaderCallDeps & { readonly ports: BrokerPorts; readonly metadata: MetadataLog },
  offsets: OffsetCoordinator,
): DiscardProgress {
  const { clock, log } = deps.ports
  const call = leaderCall(deps, OFFSETS_TOPIC, DISCARD_PROGRESS, async (request) => {
    const { offsetsPartition, topicId, from, to } = request
    const appends = (await offsets.progressIn(offsetsPartition)).flatMap(
      ({ group, partitions: all }) => {
        const partitions = all.filter(
          (each) => each.topicId === topicId && each.partition >= from && each.partition < to,
        )
        return partitions.length === 0
          ? []
          : offsets.append({ type: 'discardProgress', group, partitions })
      },
    )
    await Promise.all(appends)
    return {}
  })
  const discard: DiscardProgress = async (
    { topicId },
    { firstPartition: from, endPartition: to },
  ) => {
    if ((await deps.systemTopics.find(OFFSETS_TOPIC)) === undefined) return
    await Promise.all(
      Array.from({ length: SYSTEM_PARTITIONS }, (_, offsetsPartition) =>
        call(offsetsPartition, { offsetsPartition, topicId, from, to }),
      ),
    )
  }
  return async (topic, range) => {
    if (isSystemTopic(topic.name) || clusterLevel(deps.metadata) < FEATURE_LEVEL_4) return
    try {
      await within(
        clock,
        deadlineIn(clock, PROGRESS_DISCARD_MS),
        'discarding progress',
        discard(topic, range),
      )
    } catch (error) {
      log.warn(
        "could not discard the progress of the topic's groups before force-end; reset their offsets, or they may skip new records",
        { topic: topic.name, range: range.range, err: error },
      )
    }
  }
}
