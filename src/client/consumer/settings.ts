// A consumer's options with their defaults filled in and their bounds checked.

import * as z from 'zod'
import type { TopicId } from '../../model/ids.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { ConsumeFrom, ConsumerOptions, KeySpan } from '../api.ts'
import { type AnyDeserializers, DESERIALIZER_OPTIONS } from '../record-conversion.ts'
import { checkOptions, flag, milliseconds, oneOf, whole } from '../validation/options.ts'

export interface ConsumerSettings extends AnyDeserializers {
  readonly topic: string
  /** Set by a group consumer, whose offsets must not be applied to a recreated topic. */
  readonly topicId?: TopicId
  /** Set by a group consumer. The position has moved without a delivery. */
  readonly onMoved?: (partition: number, position: number, isReset: boolean) => void
  /** Set by a group consumer. Prefetched batches are merged up to this many records. */
  readonly mergedRecordsMax?: number
  readonly partitions?: readonly number[] | undefined
  readonly from: ConsumeFrom
  readonly stopAtEnd: boolean
  readonly keySpan?: KeySpan | undefined
  readonly prefetchBytes: number
  readonly onOffsetOutOfRange: 'error' | 'earliest' | 'latest'
  readonly onUnreadable: NonNullable<ConsumerOptions['onUnreadable']>
  readonly unavailableTimeoutMs: number
  /** Infinity disables the timeout. */
  readonly idleTimeoutMs: number
  readonly signal?: AbortSignal | undefined
}

const HASH_MAX = 0xffff_ffff
/** Leaves headroom in the u32 credit counter, to which grants are added. */
const PREFETCH_BYTES_MAX: number = 1024 * MIB

const hash = whole(0, HASH_MAX)
const offset = whole(0, Number.MAX_SAFE_INTEGER)
const end = z.enum(['earliest', 'latest'])

const OPTIONS = z.object({
  ...DESERIALIZER_OPTIONS,
  topic: z.string('a topic is needed').min(1, 'a topic is needed'),
  partitions: z
    .array(whole(0, HASH_MAX), 'a list of partitions is needed')
    .min(1, 'leave it out to read all')
    .refine((all) => new Set(all).size === all.length, 'a partition is named twice')
    .optional(),
  from: z
    .union(
      [
        end,
        z.strictObject({ timestampMs: offset }),
        z.strictObject({ offset }),
        z.strictObject({
          offsets: z.record(z.string().regex(/^\d+$/), offset),
          otherwise: end.exactOptional(),
        }),
      ],
      "'earliest', 'latest', { timestampMs }, { offset } or { offsets, otherwise } is allowed, with whole numbers from 0",
    )
    .default('earliest'),
  stopAtEnd: flag().default(false),
  keySpan: z
    .object({ least: hash, greatest: hash }, '{ least, greatest } is needed')
    .refine(({ least, greatest }) => least <= greatest, 'least must not be above greatest')
    .optional(),
  prefetchBytes: whole(1, PREFETCH_BYTES_MAX).default(8 * MIB),
  onOffsetOutOfRange: oneOf(['error', 'earliest', 'latest']).default('error'),
  onUnreadable: z
    .custom<ConsumerSettings['onUnreadable']>(
      (input) => input === 'error' || input === 'skip' || typeof input === 'function',
      "'error', 'skip' or a function is allowed",
    )
    .default('error'),
  unavailableTimeoutMs: z
    .custom<number>((ms) => typeof ms === 'number' && ms >= 0, '0 or more is allowed')
    .default(120_000),
  idleTimeoutMs: milliseconds(1).default(Infinity),
  signal: z
    .custom<AbortSignal>((input) => input instanceof AbortSignal, 'an AbortSignal is needed')
    .optional(),
})

/** Throws INVALID_ARGUMENT. */
export function consumerSettings(options: ConsumerOptions): ConsumerSettings {
  return checkOptions('a consumer', OPTIONS, options)
}
