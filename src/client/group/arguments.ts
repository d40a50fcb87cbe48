// Checks the arguments that an application passes to its group consumer.

import { EastGuardError } from '../../base/errors.ts'
import type { CloseOptions } from '../api.ts'
import { objectArgument, topicArgument, wholeArgument } from '../validation/arguments.ts'
import type { GroupCloseOptions, TopicPartition, TopicPartitionOffset } from './api.ts'

export function partitionArgument(input: unknown): TopicPartition {
  const { topic, partition } = objectArgument('a { topic, partition } argument', input)
  return { topic: topicArgument(topic), partition: wholeArgument('partition', partition) }
}

export function offsetArgument(input: unknown): TopicPartitionOffset {
  const partition = partitionArgument(input)
  const { offset } = objectArgument('an offset', input)
  return { offset: wholeArgument('offset', offset, Number.MAX_SAFE_INTEGER), ...partition }
}

/** Undefined if there are none. */
export function limitsOf(options: GroupCloseOptions | undefined): CloseOptions | undefined {
  const { timeoutMs, signal } = options ?? {}
  if (timeoutMs === undefined && signal === undefined) return undefined
  return { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) }
}

export function notOwned(group: string, { topic, partition }: TopicPartition): EastGuardError {
  const message = `partition ${partition} of '${topic}' is not assigned to this member of group '${group}'`
  return new EastGuardError('PARTITION_NOT_OWNED', message, { detail: { group, topic, partition } })
}

export function commitsByItself(group: string): EastGuardError {
  const message = `the consumer of group '${group}' commits by itself`
  const hint = 'create it with autoCommit: false to commit its offsets in transactions'
  return new EastGuardError('INVALID_ARGUMENT', message, { hint })
}
