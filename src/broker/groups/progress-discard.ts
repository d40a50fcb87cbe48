// Discards the progress of all groups in some partitions. A shard leader of release 0.5.0 asks for
// that before a `force-end`, because it gives the lost offsets to new records.

import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import { OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import { type LeaderCallDeps, leaderCall } from '../system/leader-call.ts'
import type { OffsetCoordinator } from './offset-coordinator.ts'

const DISCARD_PROGRESS = {
  name: 'offsets.discardProgress',
  request: s.struct({ offsetsPartition: s.u32, topicId: TOPIC_ID, from: s.u32, to: s.u32 }),
  response: s.empty,
}

export function serveProgressDiscards(deps: LeaderCallDeps, offsets: OffsetCoordinator): void {
  leaderCall(deps, OFFSETS_TOPIC, DISCARD_PROGRESS, async (request) => {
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
}
