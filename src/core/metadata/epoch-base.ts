// Keeps the leader epochs of a topic name from falling when the topic is deleted and created again.
// Kafka clients ignore metadata with a lower epoch than they have seen. A name always belongs to the
// same shard, which remembers the highest epoch of its deleted topics and starts new ones above it.

import { leaderEpochOf } from '../../model/topic/metadata.ts'
import { lastSegment } from './topic.ts'
import type { MetadataState, MetadataView, Topic } from './types.ts'

/** Leaves half of Kafka's 31 bits for the topic's own segments. */
export const EPOCH_BASE_MAX: number = 2 ** 30

export function reserveEpochs(state: MetadataState, deleted: Topic): void {
  for (const range of deleted.active) {
    const epoch = Math.min(leaderEpochOf(deleted, lastSegment(range)), EPOCH_BASE_MAX)
    state.deletedEpoch = Math.max(state.deletedEpoch, epoch)
  }
}

/** Gives a new topic its base. A partial view misses most deletions, so its command states it. */
export function withEpochBase(
  state: MetadataView,
  { epochBase: _saved, ...topic }: Topic,
  epochBase: number = state.deletedEpoch,
): Topic {
  return epochBase === 0 ? topic : { epochBase, ...topic }
}
