// Generators for the queries about scheduled records.

import * as wire from '../../../../src/wire/native/schedules.ts'
import { fc } from '../../fast-check.ts'

const text = fc.string({ unit: 'binary', maxLength: 20 })
const u32 = fc.nat(0xffff_ffff)
const u53 = fc.maxSafeNat()
const limit = fc.nat(1000)
const blob = fc.uint8Array({ maxLength: 8 })
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined })
const few = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 3 })

const listed = fc.record({
  scheduleId: text,
  dueMs: optional(u53),
  recurrence: optional(fc.record({ cron: text, timeZone: text })),
  scheduledAtMs: u53,
  partition: optional(u32),
  key: optional(blob),
  value: optional(blob),
  headers: few(fc.record({ key: blob, value: optional(blob) })),
})

export const SCHEDULE_MESSAGES = [
  {
    name: 'DESCRIBE_SCHEDULES',
    message: wire.describeSchedules,
    request: fc.record({ topic: text, upcoming: limit }),
    response: fc.record({
      waiting: u53,
      recurring: u32,
      nextDueMs: optional(u53),
      lateMs: u53,
      upcoming: few(listed),
    }),
  },
  {
    name: 'LIST_SCHEDULES',
    message: wire.listSchedules,
    request: fc.record({ topic: text, idPrefix: text, from: u53, limit }),
    response: fc.record({ records: few(listed), next: optional(u53) }),
  },
  {
    name: 'FIND_CANCEL_OUTCOMES',
    message: wire.findCancelOutcomes,
    request: fc.record({ topic: text, offsets: few(u53) }),
    response: fc.record({
      outcomes: few(optional(fc.constantFrom('unknown', 'cancelled', 'too-late'))),
    }),
  },
] as const
