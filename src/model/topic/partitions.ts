// The partitions and offsets that a request may name.

import { EastGuardError } from '../../base/errors.ts'
import type { TopicView } from './metadata.ts'

/** Throws UNKNOWN_PARTITION. */
export function checkPartition({ name, policy }: TopicView, partition: number): number {
  if (partition < policy.partitions) return partition
  const message = `topic '${name}' has partitions 0 to ${policy.partitions - 1}, not ${partition}`
  throw new EastGuardError('UNKNOWN_PARTITION', message)
}

/** The chosen partitions, or all of them. Throws UNKNOWN_PARTITION. */
export function selectPartitions(
  topic: TopicView,
  chosen: readonly number[] | undefined,
): readonly number[] {
  if (chosen === undefined) return Array.from({ length: topic.policy.partitions }, (_, i) => i)
  return chosen.map((partition) => checkPartition(topic, partition))
}

export interface LogRange {
  readonly earliest: number
  readonly latest: number
  /** The offset exists, but an open transaction precedes it. */
  readonly isHeldBack?: boolean
}

/** Builds an OFFSET_OUT_OF_RANGE error that includes the valid range. */
export function outOfRange(
  topic: string,
  partition: number,
  offset: number,
  { earliest, latest, isHeldBack = false }: LogRange,
): EastGuardError {
  const message = `'${topic}', partition ${partition} has no offset ${offset}: earliest is ${earliest}, latest is ${latest}`
  const detail = { topic, partition, offset, earliest, latest }
  if (!isHeldBack) return new EastGuardError('OFFSET_OUT_OF_RANGE', message, { detail })
  return new EastGuardError(
    'OFFSET_OUT_OF_RANGE',
    `${message}, because a transaction is open at offset ${latest}`,
    { detail, hint: 'choose an offset in that span, or wait for the transaction or abort it' },
  )
}
