import { invalidArgument } from '../validation/arguments.ts'

/** A program can load both the CommonJS and the ES module build, so `instanceof` is not enough. */
const BRAND = Symbol.for('eastguard.RetryAfter')
const DELAY_MS_MAX = 3650 * 86_400_000

export interface RetryAfterOptions {
  /** Whether the call counts towards `retry.attempts`. Default false. */
  readonly usesAttempt?: boolean
  /** Whether the consumer starts no call at all during the delay. Default false. */
  readonly pausesConsumer?: boolean
  readonly cause?: unknown
}

/** A handler throws it to be called again after a delay. `isRetriable` is not asked. */
export class RetryAfter extends Error {
  override readonly name: string = 'RetryAfter'
  readonly delayMs: number
  readonly usesAttempt: boolean
  readonly pausesConsumer: boolean

  /** A negative delay counts as 0. Throws INVALID_ARGUMENT. */
  constructor(
    delayMs: number,
    { usesAttempt = false, pausesConsumer = false, cause }: RetryAfterOptions = {},
  ) {
    if (typeof delayMs !== 'number' || !(delayMs <= DELAY_MS_MAX))
      throw invalidArgument(
        'delayMs',
        delayMs,
        'a number of milliseconds, up to ten years, is needed',
      )
    super('the handler asked for a delay', cause === undefined ? {} : { cause })
    this.delayMs = Math.max(0, delayMs)
    this.usesAttempt = usesAttempt
    this.pausesConsumer = pausesConsumer
    Object.defineProperty(this, BRAND, { value: true })
  }
}

export function isRetryAfter(error: unknown): error is RetryAfter {
  return typeof error === 'object' && error !== null && BRAND in error
}
