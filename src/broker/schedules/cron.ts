// Evaluates cron expressions. The library takes dates, but is never left to read the clock.

import { Cron } from 'croner'
import { LruMap } from '../../base/collections/lru-map.ts'
import { messageOf } from '../../base/errors.ts'
import { invalidSchedule, quoted, type Recurrence } from '../../model/schedule/headers.ts'

const PARSED_MAX = 256
/** Such as IST or CST, each of which stands for several zones. */
const ABBREVIATION = /^(?!UTC$|GMT$)[A-Z]{2,4}$/i

/** Six fields, with a ? where the day or the weekday would be if there were no seconds. */
const ENDS_WITH_YEAR = /^(\S+\s+){2}(\?(\s+\S+){3}|(\S+\s+){2}\?\s+\S+)$/

const parsed = new LruMap<string, Cron>(PARSED_MAX)

/** Throws INVALID_SCHEDULE. */
export function checkRecurrence(recurrence: Recurrence, nowMs: number): void {
  const { cron, timeZone } = recurrence
  const expression = `the cron expression ${quoted(cron)}`
  // The library would take it for a date.
  if (cron.includes(':'))
    throw invalidSchedule(`${expression} is a time; it needs five fields, such as "0 21 * * 1-5"`)
  if (ENDS_WITH_YEAR.test(cron.trim()))
    throw invalidSchedule(
      `${expression} seems to end with a year, as on AWS, but six fields begin with seconds; remove the last`,
    )
  try {
    cronOf({ cron, timeZone: 'UTC' })
  } catch (error) {
    const reason = messageOf(error).replace(/^\w+: /, '')
    throw invalidSchedule(`${expression} is invalid: ${reason}`)
  }
  if (!isKnownZone(timeZone))
    throw invalidSchedule(
      `the time zone ${quoted(timeZone)} is unknown or ambiguous; give a name such as Asia/Kolkata, or UTC`,
    )
  if (tickAfter(recurrence, nowMs) === Infinity)
    throw invalidSchedule(`${expression} matches no future time`)
}

/** Infinite if there is none. Throws for a recurrence that this broker cannot evaluate. */
export function tickAfter(recurrence: Recurrence, timeMs: number): number {
  // oxlint-disable-next-line no-restricted-globals
  return cronOf(recurrence).nextRun(new Date(timeMs))?.getTime() ?? Infinity
}

/** The last tick up to `nowMs`, given one that is due. It bisects, because millions may be missed. */
export function lastTickBy(recurrence: Recurrence, dueMs: number, nowMs: number): number {
  let last = dueMs
  let noneAfterMs = nowMs
  while (tickAfter(recurrence, last) <= nowMs) {
    const middleMs = Math.floor((last + noneAfterMs) / 2)
    const tickMs = tickAfter(recurrence, middleMs)
    if (tickMs <= nowMs) last = tickMs
    else noneAfterMs = middleMs
  }
  return last
}

function cronOf({ cron, timeZone }: Recurrence): Cron {
  const key = `${timeZone} ${cron}`
  // `sloppyRanges` allows steps such as 0/5, which Quartz and Spring use.
  const options = { timezone: timeZone, sloppyRanges: true }
  return parsed.set(key, parsed.get(key) ?? new Cron(cron, options))
}

function isKnownZone(timeZone: string): boolean {
  try {
    return !ABBREVIATION.test(timeZone) && tickAfter({ cron: '@daily', timeZone }, 0) < Infinity
  } catch {
    return false
  }
}
