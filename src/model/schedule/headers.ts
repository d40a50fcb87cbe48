// The headers with which a record in a schedule log says what is to be done with it.

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { nearestName } from '../../base/nearest-name.ts'
import type { StoredRecord } from '../batch/decode.ts'
import { SCHEDULE_LOG_PREFIX } from '../topic/name.ts'
import { SCHEDULE_ID_BYTES_MAX } from './limits.ts'

export const SCHEDULE_HEADER = {
  deliverAt: 'eastguard.deliver-at',
  delayMs: 'eastguard.delay-ms',
  cron: 'eastguard.cron',
  cancel: 'eastguard.cancel',
  timeZone: 'eastguard.time-zone',
  scheduleId: 'eastguard.schedule-id',
  partition: 'eastguard.partition',
} as const

/** A delivered record has these instead, so that it can be copied to another topic. */
export const DELIVERED_HEADER = {
  dueMs: 'eastguard.scheduled-for',
  scheduleId: 'eastguard.scheduled-id',
} as const

type Field = keyof typeof SCHEDULE_HEADER

/** A client's record has exactly one of them. */
const ACTIONS = ['deliverAt', 'delayMs', 'cron', 'cancel'] as const
const ACTION_KEYS = ACTIONS.map((field) => utf8(SCHEDULE_HEADER[field]))
const FIELDS = new Map<string, Field>(
  Object.entries(SCHEDULE_HEADER).map(([field, key]) => [key, field as Field]),
)
/** Those that a record brings from a pipeline, deduplication, a dead letter or an earlier delivery. */
const UNRELATED_HEADER = /^eastguard\.(source$|scheduled-for$|deduplication-|dead-letter\.)/
const TEXT_BYTES_MAX = 256
const QUOTED_MAX = 40

export interface Recurrence {
  readonly cron: string
  readonly timeZone: string
}

interface Scheduled {
  readonly id: string | undefined
  readonly partition: number | undefined
}

export type ScheduleRequest =
  | (Scheduled & { readonly kind: 'once'; readonly dueMs: number })
  | (Scheduled & Recurrence & { readonly kind: 'cron'; readonly id: string })
  | { readonly kind: 'cancel'; readonly id: string }

export function invalidSchedule(message: string): EastGuardError {
  return new EastGuardError('INVALID_SCHEDULE', message)
}

export function isScheduleHeader(key: string): boolean {
  return FIELDS.has(key)
}

/** Whether the header key at `bytes[at]` asks to schedule or cancel. It allocates nothing. */
export function isActionKey(bytes: Uint8Array, at: number, length: number): boolean {
  for (const key of ACTION_KEYS) {
    if (key.length !== length) continue
    let same = 0
    while (same < length && bytes[at + same] === key[same]) same++
    if (same === length) return true
  }
  return false
}

/** For such a header on a record that is not sent to a schedule log. */
export function misplacedHeader(key: Uint8Array, topic: string): EastGuardError {
  return invalidSchedule(
    `the header ${fromUtf8(key)} has no effect on the topic itself; send the record to ${SCHEDULE_LOG_PREFIX}${topic}, or use producer.schedule`,
  )
}

/** Throws INVALID_SCHEDULE for a header that was evidently meant to schedule, and would be ignored. */
export function checkSpelling(headers: readonly { readonly key: string }[]): void {
  const isCopy = (): boolean => headers.some(({ key }) => key === DELIVERED_HEADER.dueMs)
  for (const { key } of headers) {
    if (FIELDS.has(key) || !key.startsWith('eastguard.') || UNRELATED_HEADER.test(key)) continue
    if (key === DELIVERED_HEADER.scheduleId && isCopy()) continue
    const meant = nearestName(key.slice(0, QUOTED_MAX), FIELDS.keys())
    const advice =
      meant === undefined ? `use ${[...FIELDS.keys()].join(', ')}` : `did you mean ${meant}?`
    throw invalidSchedule(`the header ${quoted(key)} is unknown; ${advice}`)
  }
}

/** A record without an id can be cancelled by this one. */
export function idOfOffset(offset: number): string {
  return `@${offset}`
}

export function offsetOfId(id: string): number | undefined {
  return /^@(0|[1-9]\d{0,14})$/.test(id) ? Number(id.slice(1)) : undefined
}

/** A delay counts from the record's timestamp. Throws INVALID_SCHEDULE. */
export function requestOf({ headers, timestamp }: StoredRecord): ScheduleRequest {
  const texts: { [Name in Field]?: string } = {}
  for (const { key, value } of headers) {
    const field = FIELDS.get(key)
    if (field === undefined) continue
    if (texts[field] !== undefined) throw invalidSchedule(`a record has two headers ${key}`)
    texts[field] = textOf(field, value)
  }
  const [action, other] = ACTIONS.filter((field) => texts[field] !== undefined)
  if (action === undefined || other !== undefined) {
    const keys = ACTIONS.map((field) => SCHEDULE_HEADER[field]).join(', ')
    throw invalidSchedule(`a record in a schedule log needs exactly one of the headers ${keys}`)
  }
  const { scheduleId: id, timeZone } = texts
  const text = texts[action] as string
  if (timeZone !== undefined && action !== 'cron')
    throw invalidSchedule('only a cron expression takes a time zone')
  if (action === 'cancel') {
    if ((id ?? texts.partition) === undefined) return { kind: 'cancel', id: text }
    throw invalidSchedule(`${SCHEDULE_HEADER.cancel} holds the id, and takes no other such header`)
  }
  if (id !== undefined && offsetOfId(id) !== undefined)
    throw invalidSchedule(`the schedule id ${id} is reserved for a record without an id`)
  const partition =
    texts.partition === undefined ? undefined : wholeOf('partition', texts.partition)
  if (action !== 'cron') {
    const dueMs = wholeOf(action, text) + (action === 'delayMs' ? timestamp : 0)
    return { kind: 'once', id, partition, dueMs }
  }
  if (id === undefined) throw invalidSchedule('a recurring schedule needs a schedule id')
  return { kind: 'cron', id, partition, cron: text, timeZone: timeZone ?? 'UTC' }
}

function textOf(field: Field, value: Uint8Array | null): string {
  const key = SCHEDULE_HEADER[field]
  const max = field === 'scheduleId' || field === 'cancel' ? SCHEDULE_ID_BYTES_MAX : TEXT_BYTES_MAX
  if (value === null || value.length === 0 || value.length > max)
    throw invalidSchedule(
      `the header ${key} needs 1 to ${max} bytes, and has ${value?.length ?? 0}`,
    )
  try {
    return fromUtf8(value)
  } catch {
    throw invalidSchedule(`the header ${key} needs text in UTF-8, also for a number`)
  }
}

function wholeOf(field: Field, text: string): number {
  if (/^\d{1,19}$/.test(text)) return Number(text)
  const unit = field === 'partition' ? '' : ' of milliseconds'
  const since = field === 'deliverAt' ? ' since 1970' : ''
  throw invalidSchedule(
    `the header ${SCHEDULE_HEADER[field]} is ${quoted(text)}; a whole number${unit}${since} is needed, as text`,
  )
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > QUOTED_MAX ? `${text.slice(0, QUOTED_MAX)}…` : text)
}
