// Turns the options of the SDK and of the HTTP API into scheduling headers.

import { utf8 } from '../../base/bytes.ts'
import { durationAmbiguity, parseDuration } from '../../base/units.ts'
import { invalidSchedule, offsetOfId, quoted, SCHEDULE_HEADER } from './headers.ts'
import { SCHEDULE_ID_BYTES_MAX } from './limits.ts'
import { checkDueTime } from './times.ts'

/** Null counts as absent. */
export interface ScheduleOptions {
  /** Milliseconds, or text with a unit. */
  readonly delayMs?: unknown
  /** Milliseconds since 1970. */
  readonly deliverAt?: unknown
  readonly cron?: unknown
  readonly timeZone?: unknown
  readonly scheduleId?: unknown
  readonly partition?: number | undefined
}

interface Header {
  readonly key: string
  readonly value: Uint8Array
}

const KEYS_OF_TIME = ['delayMs', 'deliverAt', 'cron'] as const

/** Throws INVALID_SCHEDULE. Only a broker can check a cron expression and its time zone. */
export function scheduleHeaders(options: ScheduleOptions, nowMs: number): Header[] {
  const isGiven = (key: keyof ScheduleOptions): boolean => (options[key] ?? null) !== null
  const [time, other] = KEYS_OF_TIME.filter(isGiven)
  if (time === undefined || other !== undefined)
    throw invalidSchedule('a scheduled record needs exactly one of delayMs, deliverAt and cron')
  const headers: Header[] = []
  const add = (key: keyof ScheduleOptions, text: string): void =>
    void headers.push({ key: SCHEDULE_HEADER[key], value: utf8(text) })
  if (time === 'cron') add(time, textOf(time, options.cron))
  else add(time, String((time === 'delayMs' ? delayOf : dueTimeOf)(options[time], nowMs)))
  if (isGiven('timeZone')) {
    if (time !== 'cron') throw invalidSchedule('only a cron expression takes a timeZone')
    add('timeZone', textOf('timeZone', options.timeZone))
  }
  if (isGiven('scheduleId')) {
    const id = idOf(options.scheduleId)
    if (offsetOfId(id) !== undefined)
      throw invalidSchedule(`the scheduleId ${id} is reserved for a record without an id`)
    add('scheduleId', id)
  } else if (time === 'cron') throw invalidSchedule('a recurring schedule needs a scheduleId')
  if (isGiven('partition')) add('partition', String(options.partition))
  return headers
}

/** Throws INVALID_SCHEDULE. */
export function cancelHeaders(scheduleId: unknown): Header[] {
  return [{ key: SCHEDULE_HEADER.cancel, value: utf8(idOf(scheduleId)) }]
}

/** A negative delay is the result of a deadline that has just passed. */
function delayOf(given: unknown, nowMs: number): number {
  const delayMs = typeof given === 'string' ? parseDuration(given) : given
  if (typeof delayMs !== 'number' || Number.isNaN(delayMs)) {
    const ambiguity = typeof given === 'string' ? durationAmbiguity(given) : undefined
    const rule = ambiguity ?? "milliseconds or a duration such as '30m' are needed"
    throw invalidSchedule(`delayMs is ${shown(given)}; ${rule}`)
  }
  const wholeMs = Math.max(0, Math.ceil(delayMs))
  checkDueTime(nowMs + wholeMs, nowMs)
  return wholeMs
}

function dueTimeOf(given: unknown, nowMs: number): number {
  if (typeof given !== 'number' || Number.isNaN(given))
    throw invalidSchedule(
      `deliverAt is ${shown(given)}; a valid Date, or milliseconds since 1970, are needed`,
    )
  checkDueTime(given, nowMs)
  return Math.ceil(given)
}

function idOf(given: unknown): string {
  const id = textOf('scheduleId', given)
  // UTF-8 has one replacement for all unpaired surrogates, so different ids would become equal.
  if (!id.isWellFormed()) throw invalidSchedule('the scheduleId has an unpaired surrogate')
  // No character takes more than three bytes for each of its code units.
  if (3 * id.length <= SCHEDULE_ID_BYTES_MAX || utf8(id).length <= SCHEDULE_ID_BYTES_MAX) return id
  throw invalidSchedule(`the scheduleId has more than ${SCHEDULE_ID_BYTES_MAX} bytes`)
}

function textOf(name: string, given: unknown): string {
  if (typeof given === 'string' && given !== '') return given
  throw invalidSchedule(`${name} is ${shown(given)}; a string that is not empty is needed`)
}

function shown(given: unknown): string {
  if (typeof given === 'string') return quoted(given)
  return typeof given === 'number' ? String(given) : `of type ${typeof given}`
}
