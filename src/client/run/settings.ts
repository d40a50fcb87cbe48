// The options of `consumer.run` with their defaults filled in and their bounds checked.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { checkTopicName, isSystemTopic } from '../../model/topic/name.ts'
import type { GroupSettings } from '../group/settings.ts'
import { callback, checkOptions, flag, milliseconds, text, whole } from '../validation/options.ts'
import type { FailureOptions, RateLimit, RetryOptions, RunOptions } from './api.ts'

export type RetrySettings = Required<RetryOptions>

export interface FailureSettings {
  readonly deadLetterTopic?: string | undefined
  readonly onFailure: NonNullable<FailureOptions['onFailure']>
}

export interface RunSettings extends FailureSettings {
  readonly eachRecord?: RunOptions<unknown, unknown>['eachRecord']
  readonly eachBatch?: RunOptions<unknown, unknown>['eachBatch']
  readonly concurrency: number
  readonly rateLimit: RateLimit | undefined
  readonly retry: RetrySettings
  readonly nonBlockingRetries: boolean
  readonly handlerGraceMs: number
  readonly handlerTimeoutMs?: number | undefined
}

export const CONCURRENCY_MAX = 10_000

const RETRY = z.object({
  attempts: z
    .preprocess(
      (input) => (input === Infinity ? Number.MAX_SAFE_INTEGER : input),
      whole(1, Number.MAX_SAFE_INTEGER),
    )
    .default(3),
  backoffMs: milliseconds(1).default(100),
  backoffMaxMs: milliseconds(1).default(10_000),
  isRetriable: callback<RetrySettings['isRetriable']>().optional(),
})

const RATE_LIMIT = z.object({
  calls: whole(1, 1_000_000),
  intervalMs: milliseconds(1),
  scope: z.enum(['consumer', 'group'], "'consumer' or 'group' is allowed").optional(),
})

export const FAILURE_OPTIONS: {
  readonly [Name in keyof FailureSettings]-?: z.ZodType<FailureSettings[Name]>
} = {
  deadLetterTopic: text().optional(),
  onFailure: z
    .custom<FailureSettings['onFailure']>(
      (input) => input === 'error' || input === 'skip' || typeof input === 'function',
      "'error', 'skip' or a function is allowed",
    )
    .default('error'),
}

const OPTIONS = z.object({
  eachRecord: callback<RunSettings['eachRecord']>().optional(),
  eachBatch: callback<RunSettings['eachBatch']>().optional(),
  concurrency: whole(1, CONCURRENCY_MAX).default(1),
  rateLimit: z.unknown().optional(),
  retry: z.unknown().optional(),
  nonBlockingRetries: flag().default(false),
  handlerGraceMs: milliseconds(0).default(2000),
  handlerTimeoutMs: milliseconds(1).optional(),
  ...FAILURE_OPTIONS,
})

export function retrySettings(input: unknown): RetrySettings {
  const { isRetriable = () => true, ...retry } = checkOptions(
    'retry',
    RETRY,
    input ?? { attempts: 1 },
  )
  return { ...retry, backoffMaxMs: Math.max(retry.backoffMs, retry.backoffMaxMs), isRetriable }
}

/** Throws INVALID_ARGUMENT, INVALID_TOPIC_NAME or TOPIC_PROTECTED. */
export function runSettings(
  options: unknown,
  { subscription, autoCommit }: GroupSettings,
): RunSettings {
  const settings = checkOptions('run', OPTIONS, options)
  if ((settings.eachRecord === undefined) === (settings.eachBatch === undefined))
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      'run needs exactly one of eachRecord and eachBatch',
    )
  if (settings.nonBlockingRetries && (settings.eachRecord === undefined || !autoCommit))
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      'nonBlockingRetries needs eachRecord and autoCommit',
      { hint: 'a batch or a manual commit cannot leave out a record that waits' },
    )
  checkFailureSettings(settings, subscription)
  const rateLimit =
    settings.rateLimit === undefined
      ? undefined
      : checkOptions('rateLimit', RATE_LIMIT, settings.rateLimit)
  return { ...settings, rateLimit, retry: retrySettings(settings.retry) }
}

export function checkFailureSettings(
  { deadLetterTopic, onFailure }: FailureSettings,
  subscription: readonly string[] | RegExp,
): void {
  if (deadLetterTopic === undefined) return
  if (onFailure !== 'error')
    throw new EastGuardError('INVALID_ARGUMENT', 'give either deadLetterTopic or onFailure')
  checkDestination('deadLetterTopic', deadLetterTopic, subscription)
}

export function checkDestination(
  option: string,
  topic: string,
  subscription: readonly string[] | RegExp,
): void {
  checkTopicName(topic)
  if (isSystemTopic(topic))
    throw new EastGuardError('TOPIC_PROTECTED', `${option} '${topic}' is a system topic`)
  if (
    subscription instanceof RegExp ? topic.search(subscription) >= 0 : subscription.includes(topic)
  )
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      `${option} '${topic}' is also consumed, so its records would loop`,
    )
}
