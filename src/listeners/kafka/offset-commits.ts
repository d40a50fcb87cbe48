// The part that OffsetCommit and TxnOffsetCommit share. Invalid partitions fail individually. The
// others are committed in one atomic write.

import { utf8 } from '../../base/bytes.ts'
import {
  COMMIT_METADATA_BYTES_MAX,
  type OffsetCommit,
  withLeaderEpoch,
} from '../../model/group/offsets.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import type { TXN_OFFSET_COMMIT } from '../../wire/kafka/messages/txn-offset-commit.ts'
import type { RequestOf, ResponseOf } from '../../wire/kafka/schema.ts'
import { partitionError } from './groups.ts'
import type { KafkaClientSession } from './handler.ts'
import { mapInChunks } from './items.ts'
import { findTopic } from './topics.ts'

/** `commit` resolves with Kafka's error code. */
export async function commitValid(
  session: KafkaClientSession,
  requested: RequestOf<typeof TXN_OFFSET_COMMIT>['topics'],
  commit: (offsets: readonly OffsetCommit[]) => Promise<number>,
): Promise<ResponseOf<typeof TXN_OFFSET_COMMIT>> {
  const topics = await mapInChunks(session, requested, async ({ name, partitions }) => {
    const topic = await findTopic(session, { name })
    const checked = partitions.map((each) => {
      const { partitionIndex: partition, committedOffset: offset } = each
      const metadata = each.committedMetadata ?? ''
      const errorCode = partitionError(topic, partition)
      if (errorCode !== undefined || 'errorCode' in topic) return { partition, errorCode }
      if (metadata !== '' && utf8(metadata).length > COMMIT_METADATA_BYTES_MAX)
        return { partition, isTooLarge: true }
      const valid = { topicId: topic.topicId, partition, offset, metadata }
      return { partition, valid: withLeaderEpoch(valid, each.committedLeaderEpoch) }
    })
    return { name, checked }
  })
  const all = topics.flatMap(({ checked }) => checked)
  const outcome = all.every(({ errorCode }) => errorCode !== undefined)
    ? KAFKA_ERROR.NONE
    : await commit(all.flatMap(({ valid }) => valid ?? []))
  return {
    topics: topics.map(({ name, checked }) => ({
      name,
      partitions: checked.map(({ partition, errorCode, isTooLarge }) => ({
        partitionIndex: partition,
        errorCode:
          errorCode ??
          (isTooLarge && outcome === KAFKA_ERROR.NONE
            ? KAFKA_ERROR.OFFSET_METADATA_TOO_LARGE
            : outcome),
      })),
    })),
  }
}
