// A consumer's options with their defaults filled in and their bounds checked.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { ConsumeFrom, ConsumerOptions, IsolationLevel, KeySpan } from '../api.ts'
import { ISOLATION_LEVELS } from '../offsets/isolation.ts'
import { type AnyDeserializers, DESERIALIZER_OPTIONS } from '../record-conversion.ts'
import { checkOptions, flag, milliseconds, oneOf, whole } from '../validation/options.ts'

export interface ConsumerSettings extends AnyDeserializers {
  readonly topic: string
  /** Set by a group consumer, whose offsets must not be applied to a recreated topic. */
  readonly topicId?: TopicId
  /**
   * The position has moved without a delivery. The offsets from `hiddenFrom` up to it are known to
   * be transaction markers or aborted records; those before may have been removed by compaction.
   */
  readonly onMoved?: (
    partition: number,
    position: number,
    isReset: boolean,
    hiddenFrom: number,
  ) => void
  /** Set by a table. A batch of a transaction has arrived. */
  readonly onTransactional?: (partition: number, batch: Uint8Array) => void
  /** The partition's start offset has been resolved. */
  readonly onStarted?: (partition: number, position: number) => void
  readonly endOffsets?: Readonly<Record<number, number>> | undefined
  /** When the read began of which this consumer is a part; by default when it starts itself. */
  readonly startedMs?: number | undefined
  /** Set by a group consumer. Prefetched batches are merged up to this many records. */
  readonly mergedRecordsMax?: number
  readonly partitions?: readonly number[] | undefined
  readonly from: ConsumeFrom
  readonly stopAtEnd: boolean
  readonly isolation: IsolationLevel
  readonly onOpenTransaction: 'wait' | 'stop'
  readonly openTransactionTimeoutMs: number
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

const timeout = z.custom<number>((ms) => typeof ms === 'number' && ms >= 0, '0 or more is allowed')

/** The names in TransactionReadOptions. */
export const TRANSACTION_READ_OPTIONS = [
  'isolation',
  'onOpenTransaction',
  'openTransactionTimeoutMs',
] as const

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
  endOffsets: z
    .record(z.string().regex(/^\d+$/), offset, 'offsets by partition are needed')
    .optional(),
  isolation: oneOf(ISOLATION_LEVELS).default('read-committed'),
  onOpenTransaction: oneOf(['wait', 'stop']).default('wait'),
  openTransactionTimeoutMs: timeout.default(120_000),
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
  unavailableTimeoutMs: timeout.default(120_000),
  idleTimeoutMs: milliseconds(1).default(Infinity),
  signal: z
    .custom<AbortSignal>((input) => input instanceof AbortSignal, 'an AbortSignal is needed')
    .optional(),
})

/** Throws INVALID_ARGUMENT. */
export function consumerSettings(options: ConsumerOptions): ConsumerSettings {
  const settings = checkOptions('a consumer', OPTIONS, options)
  if (settings.endOffsets === undefined || settings.stopAtEnd) return settings
  throw new EastGuardError('INVALID_ARGUMENT', 'a consumer: endOffsets needs stopAtEnd: true')
}
