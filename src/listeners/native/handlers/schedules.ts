// Handlers for the queries about scheduled records.

import {
  describeSchedules,
  findCancelOutcomes,
  listSchedules,
} from '../../../wire/native/schedules.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const SCHEDULE_HANDLERS: readonly HandlerEntry[] = [
  handler(describeSchedules, (api, context, request) => api.schedules.describe(context, request)),
  handler(listSchedules, (api, context, request) => api.schedules.list(context, request)),
  handler(findCancelOutcomes, (api, context, request) =>
    api.schedules.findCancelOutcomes(context, request),
  ),
]
