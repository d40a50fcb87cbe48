// Kafka returns a committed offset as it was sent, and clients give the negative ones meanings:
// kafkajs commits -2 for the log start and -1 for its end. Such a commit is stored one lower, so
// that it differs from NO_OFFSET. Only Kafka clients get it back.

import type { Topic } from '../../core/metadata/types.ts'
import {
  KAFKA_EARLIEST,
  NO_OFFSET,
  NOT_STARTED,
  type OffsetCommit,
} from '../../model/group/offsets.ts'
import { type TopicId } from '../../model/ids.ts'

export function fromKafka<T extends OffsetCommit>(commit: T): T {
  if (commit.offset >= 0) return commit
  return { ...commit, offset: Math.max(commit.offset - 1, Number.MIN_SAFE_INTEGER) }
}

export function forKafka<T extends OffsetCommit>(stored: T): T {
  return stored.offset < NO_OFFSET ? { ...stored, offset: stored.offset + 1 } : stored
}

/** -2 becomes the log start. Any other negative offset leaves the start to the consumer's `from`. */
export function forNative<T extends OffsetCommit>(
  stored: T,
  topics: ReadonlyMap<TopicId, Topic>,
): T {
  if (stored.offset >= NO_OFFSET) return stored
  if (forKafka(stored).offset !== KAFKA_EARLIEST)
    return { ...stored, offset: NO_OFFSET, metadata: NOT_STARTED }
  return { ...stored, offset: topics.get(stored.topicId)?.logStartOffsets[stored.partition] ?? 0 }
}
