// Checks the partitions and offsets that an application passes to its group consumer.

import { objectArgument, topicArgument, wholeArgument } from '../validation/arguments.ts'
import type { TopicPartition, TopicPartitionOffset } from './api.ts'

export function partitionArgument(input: unknown): TopicPartition {
  const { topic, partition } = objectArgument('a { topic, partition } argument', input)
  return { topic: topicArgument(topic), partition: wholeArgument('partition', partition) }
}

export function offsetArgument(input: unknown): TopicPartitionOffset {
  const partition = partitionArgument(input)
  const { offset } = objectArgument('an offset', input)
  return { offset: wholeArgument('offset', offset, Number.MAX_SAFE_INTEGER), ...partition }
}
