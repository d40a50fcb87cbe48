// A producer's options with their defaults filled in and their bounds checked.

import * as z from 'zod'
import { CODECS, type Codec } from '../../base/compression/codecs.ts'
import { EastGuardError } from '../../base/errors.ts'
import { BATCH_HEADER_BYTES } from '../../model/batch/header.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ACKS, type Acks, MIB } from '../../model/topic/policy.ts'
import { checkTransactionalId } from '../../model/transaction/types.ts'
import type { Partitioner, ProducerOptions } from '../api.ts'
import { type AnySerializers, SERIALIZER_OPTIONS } from '../record-conversion.ts'
import {
  callback,
  checkOptions,
  flag,
  milliseconds,
  oneOf,
  text,
  whole,
} from '../validation/options.ts'
import { DEFAULT_TRANSACTION_TIMEOUT_MS } from './timings.ts'

export interface ProducerSettings extends AnySerializers {
  readonly name?: string | undefined
  readonly transactionalId?: string | undefined
  readonly transactionTimeoutMs?: number | undefined
  readonly partitioner?: Partitioner | undefined
  /** Undefined: use each topic's default. */
  readonly acks?: Acks | undefined
  readonly codec: Codec
  readonly maxBatchBytes: number
  readonly maxBatchRecords: number
  /** Undefined: adaptive. */
  readonly lingerMs?: number | undefined
  /** Undefined: enabled when acks is 'all'. */
  readonly idempotent?: boolean | undefined
  readonly bufferBytes: number
  readonly deliveryTimeoutMs: number
  readonly waitsWhileServed?: boolean
}

const WAITS_WHILE_SERVED = Symbol('waits while served')
/**
 * An option for eg-cli, which is not public. With it, no record times out until the brokers have
 * neither stored a batch nor applied a quota for `deliveryTimeoutMs`.
 */
export const WAITING_WHILE_SERVED: object = { [WAITS_WHILE_SERVED]: true }

export interface TransactionalSettings extends ProducerSettings {
  readonly transactionalId: string
  readonly transactionTimeoutMs: number
}

export function isTransactional(settings: ProducerSettings): settings is TransactionalSettings {
  return settings.transactionalId !== undefined
}

export const BATCH_OVERHEAD_BYTES: number = BATCH_HEADER_BYTES

const OPTIONS = z.object({
  acks: z
    .preprocess(
      (input) => (typeof input === 'number' ? String(input) : input),
      z.enum(ACKS, "0, 1 or 'all' is allowed").optional(),
    )
    .optional(),
  codec: oneOf(CODECS).default('none'),
  maxBatchBytes: whole(BATCH_OVERHEAD_BYTES + 1, BATCH_BYTES_MAX).default(MIB),
  maxBatchRecords: whole(1, 1_000_000).default(20_000),
  lingerMs: milliseconds(0).optional(),
  idempotent: flag().optional(),
  bufferBytes: whole(1, Number.MAX_SAFE_INTEGER).default(32 * MIB),
  deliveryTimeoutMs: milliseconds(1).default(120_000),
  name: text()
    .refine(
      (name) => /^[^\p{Cc}\p{Cs}]{1,250}$/u.test(name),
      '1 to 250 printable characters are allowed',
    )
    .optional(),
  transactionalId: text().optional(),
  transactionTimeoutMs: milliseconds(1).optional(),
  partitioner: callback<Partitioner>().optional(),
  ...SERIALIZER_OPTIONS,
})

/** Throws INVALID_ARGUMENT. */
export function producerSettings(options: ProducerOptions): ProducerSettings {
  const settings = checkOptions('a producer', OPTIONS, options)
  if (settings.idempotent === true && settings.acks !== undefined && settings.acks !== 'all') {
    throw invalid(`idempotent needs acks 'all', not '${settings.acks}'`)
  }
  const { name, transactionalId, transactionTimeoutMs } = settings
  if (transactionalId === undefined && transactionTimeoutMs !== undefined)
    throw invalid('transactionTimeoutMs needs a transactionalId')
  if ((name ?? transactionalId) === undefined)
    return { waitsWhileServed: WAITS_WHILE_SERVED in Object(options), ...settings }
  if (settings.idempotent === false || (settings.acks ?? 'all') !== 'all')
    throw invalid(
      `a ${name === undefined ? 'transactional' : 'named'} producer needs idempotence and acks 'all'`,
    )
  if (transactionalId === undefined) return { ...settings, acks: 'all' }
  if (name !== undefined)
    throw invalid('a transactionalId fences earlier producers by itself; omit the name')
  checkTransactionalId(transactionalId)
  return {
    ...settings,
    acks: 'all',
    transactionTimeoutMs: Math.ceil(transactionTimeoutMs ?? DEFAULT_TRANSACTION_TIMEOUT_MS),
  }
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_ARGUMENT', message)
}
