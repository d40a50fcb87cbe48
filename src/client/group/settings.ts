// A group consumer's options with their defaults filled in and their bounds checked.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { MEMBER_NAME_MAX, MEMBER_TOPICS_MAX } from '../../model/group/membership.ts'
import { checkGroupName } from '../../model/group/name.ts'
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../../model/group/timings.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import type { OffsetAt } from '../api.ts'
import {
  type ConsumerSettings,
  consumerSettings,
  TRANSACTION_READ_OPTIONS,
} from '../consumer/settings.ts'
import type { AnyDeserializers } from '../record-conversion.ts'
import { callback, checkOptions, flag, milliseconds, text, whole } from '../validation/options.ts'
import type { GroupConsumerOptions } from './api.ts'
import type { OwnedPartition } from './owned-partition.ts'

export interface GroupSettings {
  readonly group: string
  readonly subscription: readonly string[] | RegExp
  readonly from: OffsetAt
  readonly autoCommit: boolean
  readonly autoCommitIntervalMs: number
  readonly sessionTimeoutMs: number
  readonly releaseTimeoutMs: number
  readonly metadataRefreshMs: number
  readonly instanceId: string
  readonly maxBatchRecords?: number | undefined
  readonly onAssigned?: GroupConsumerOptions['onAssigned']
  readonly onRevoked?: GroupConsumerOptions['onRevoked']
  /** Set by a pipeline. The result is committed before the first delivery, and kept from then on. */
  readonly commitMetadata?: (owned: OwnedPartition, stored: string) => string
  /** Set by a pipeline. Awaited between finding the start positions and that commit. */
  readonly checkStart?: (partitions: readonly OwnedPartition[], deadline: Deadline) => Promise<void>
  /** The options that stand-alone consumers have too. */
  readonly reading: Omit<ConsumerSettings, 'topic' | 'from'>
}

const READING = [
  'prefetchBytes',
  'onOffsetOutOfRange',
  'onUnreadable',
  'signal',
  'keyDeserializer',
  'valueDeserializer',
  'stopAtEnd',
  ...TRANSACTION_READ_OPTIONS,
  'idleTimeoutMs',
  'unavailableTimeoutMs',
] as const
const TOPICS = `a list of 1 to ${MEMBER_TOPICS_MAX} topic names is needed`

const OPTIONS = z.object({
  ...Object.fromEntries(READING.map((name) => [name, z.unknown().optional()])),
  group: text(),
  topic: text().optional(),
  topics: z.array(text(), TOPICS).min(1, TOPICS).max(MEMBER_TOPICS_MAX, TOPICS).optional(),
  pattern: z
    .instanceof(RegExp, { error: 'a regular expression such as /^orders-/ is needed' })
    .optional(),
  from: z
    .union(
      [
        z.enum(['earliest', 'latest']),
        z.strictObject({ timestampMs: whole(0, Number.MAX_SAFE_INTEGER) }),
      ],
      "'earliest', 'latest' or { timestampMs } is allowed",
    )
    .default('earliest'),
  autoCommit: flag().default(true),
  autoCommitIntervalMs: milliseconds(1).default(1000),
  sessionTimeoutMs: whole(SESSION_TIMEOUT_MS_MIN, SESSION_TIMEOUT_MS_MAX).default(3000),
  releaseTimeoutMs: milliseconds(1).default(60_000),
  metadataRefreshMs: milliseconds(100).default(5000),
  instanceId: text()
    .refine(
      (id) => id !== '' && id.length <= MEMBER_NAME_MAX,
      `1 to ${MEMBER_NAME_MAX} characters are allowed`,
    )
    .default(''),
  maxBatchRecords: whole(1, 1_000_000).optional(),
  onAssigned: callback<GroupSettings['onAssigned']>().optional(),
  onRevoked: callback<GroupSettings['onRevoked']>().optional(),
})

/** Throws INVALID_ARGUMENT, INVALID_GROUP_NAME or INVALID_TOPIC_NAME. */
export function groupSettings(options: GroupConsumerOptions & AnyDeserializers): GroupSettings {
  const { topic, topics, pattern, ...settings } = checkOptions('a group consumer', OPTIONS, options)
  checkGroupName(settings.group)
  if ([topic, topics, pattern].filter((given) => given !== undefined).length !== 1)
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      'a group consumer needs exactly one of topic, topics and pattern',
    )
  const names = topic === undefined ? [...new Set(topics)] : [topic]
  for (const name of names) checkTopicName(name)
  const reading = consumerSettings({
    ...Object.fromEntries(READING.map((name) => [name, options[name]])),
    unavailableTimeoutMs: options.unavailableTimeoutMs ?? Infinity,
    // Each reader supplies its own topic.
    topic: '*',
  })
  return { ...settings, subscription: pattern ?? names, reading }
}
