// Parses the @TIMESTAMP argument of `consume`: epoch milliseconds, a date, or a time before now.

import { durationAmbiguity, parseDuration } from '../../base/units.ts'
import { UsageError } from '../failure.ts'
import type { Output } from '../output.ts'

interface Timestamp {
  readonly timestampMs: number
  /** Says how a form other than the exact ones was read. */
  readonly warning?: string
  /** The user may well have meant another time. */
  readonly isAmbiguous?: boolean
}

const FORMS = 'write @2026-01-31, @2026-01-31T12:00:00Z, @-1h or milliseconds since 1970'
const ISO_DATE = /^\d{4}-\d\d(-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:?\d\d)?)?)?$/i
const TIME_OF_DAY = /\d+:\d\d(:\d\d(\.\d+)?)?(\s*(UTC|GMT)?[+-]\d\d:?\d\d)?/i
const MONTH_NAME = /(?<![a-z])(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)/i
/** 29, 30 or 31 outside a time of day. */
const LATE_DAY = /(?<![\d:]|:\d\d\.)(29|30|31)(?![\d:])/
/** `date` prints it in China and in America, and `Date.parse` assumes America. */
const SHARED_ZONE = /(?<!\()\bCST\b/i
/** Epoch milliseconds outside this span, 1973 to 5138, are probably in another unit. */
const PLAUSIBLE_MS_MIN = 1e11
const PLAUSIBLE_MS_MAX = 1e14

/** `text` is what follows the @. Throws a UsageError. */
export function parseTimestamp(text: string, nowMs: number): Timestamp {
  if (/^\d+$/.test(text)) return fromEpoch(text)
  if (text === 'now') return { timestampMs: nowMs }
  if (/^(now)?-/.test(text)) {
    const ago = text.slice(text.indexOf('-') + 1)
    const ms = /^\d.*[a-z]$/i.test(ago) ? parseDuration(ago) : undefined
    if (ms === undefined) throw invalid(text, durationAmbiguity(ago) ?? FORMS)
    return { timestampMs: Math.max(0, nowMs - ms) }
  }
  return fromDate(text)
}

/** For a command that skips or deletes records: with --yes, a misread time would go unnoticed. */
export function parseUnambiguousTime(text: string, nowMs: number, out: Output): number {
  const { timestampMs, warning, isAmbiguous } = parseTimestamp(text, nowMs)
  if (warning === undefined) return timestampMs
  if (isAmbiguous) throw new UsageError(warning)
  out.warn(warning)
  return timestampMs
}

function invalid(text: string, reason: string): UsageError {
  return new UsageError(`'@${text}' is not a valid time: ${reason}`)
}

function showTime(ms: number): string {
  const date = new Date(ms)
  return Number.isNaN(date.getTime()) ? 'beyond the calendar' : date.toISOString()
}

function fromEpoch(digits: string): Timestamp {
  const timestampMs = Number(digits)
  if (!Number.isSafeInteger(timestampMs)) throw invalid(digits, likelySpelling(digits))
  const plausible = timestampMs >= PLAUSIBLE_MS_MIN && timestampMs < PLAUSIBLE_MS_MAX
  if (timestampMs === 0 || (plausible && !/^20\d{10}(\d\d)?$/.test(digits))) return { timestampMs }
  const read = `@${digits} is read as milliseconds since 1970, which is ${showTime(timestampMs)}`
  return { timestampMs, warning: `${read}; ${likelySpelling(digits)}`, isAmbiguous: true }
}

function likelySpelling(digits: string): string {
  if (/^(19|2\d)\d\d$/.test(digits)) return `for the year write @${digits}-01-01`
  const date = /^(20\d\d)(0[1-9]|1[0-2])([0-3]\d)$/.exec(digits)
  if (date !== null) return `for the date write @${date.slice(1).join('-')}`
  const unit = { 10: 'seconds', 16: 'microseconds', 19: 'nanoseconds' }[digits.length]
  if (unit === undefined) return FORMS
  const ms = Number(`${digits}000`.slice(0, 13))
  return `if it is in ${unit} write @${ms} (${showTime(ms)})`
}

/** Refuses a date in numbers, with the year last, that countries read in different ways. */
function checkOrder(text: string): void {
  const date = text.replace(TIME_OF_DAY, ' ')
  if (MONTH_NAME.test(date)) return
  const [first = '', second, year] = date.match(/\d+/g) ?? []
  if (first.length === 4 && /^\s*\d/.test(date)) return
  if (second === undefined || year === undefined) throw invalid(text, FORMS)
  if (first.length === 4) return
  const iso = (month: string, day: string): string =>
    `@${year.padStart(4, '20')}-${month.padStart(2, '0')}-${day.padStart(2, '0')}`
  const [a, b] = [Number(first), Number(second)]
  if (b > 12 || a > 31 || (a === b && year.length === 4)) return
  if (a > 12) throw invalid(text, year.length === 4 ? `write ${iso(second, first)}` : FORMS)
  const choices = a === b ? FORMS : `write ${iso(second, first)} or ${iso(first, second)}`
  throw new UsageError(
    `'@${text}' is ambiguous, as the day or the month may come first: ${choices}`,
  )
}

function fromDate(text: string): Timestamp {
  checkOrder(text)
  // Date.parse assumes the year 2001 when there is none.
  const hasYear = /\d{4}|^\d+\/\d+\/\d\d/.test(text.replace(TIME_OF_DAY, ' '))
  const parsed = hasYear ? Date.parse(text) : Number.NaN
  if (Number.isNaN(parsed)) throw invalid(text, FORMS)
  // Date.parse turns February 30 into March 2. The 15th is in the same month in every time zone.
  const day = LATE_DAY.exec(text)?.[0]
  if (day !== undefined) {
    const month = new Date(text.replace(LATE_DAY, '15'))
    const days = new Date(Date.UTC(month.getUTCFullYear(), month.getUTCMonth() + 1, 0)).getUTCDate()
    if (Number(day) > days) throw invalid(text, `that month has ${days} days`)
  }
  const timestampMs = Math.max(0, parsed)
  if (ISO_DATE.test(text)) return { timestampMs }
  const warning = `@${text} is read as ${showTime(parsed)}; to be exact, ${FORMS}`
  return { timestampMs, warning, isAmbiguous: SHARED_ZONE.test(text) }
}
