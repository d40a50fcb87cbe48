// The queries about scheduled records. Scheduling and cancelling are PRODUCE requests.

import {
  DESCRIBE_SCHEDULES,
  FIND_CANCEL_OUTCOMES,
  LIST_SCHEDULES,
} from '../../model/schedule/messages.ts'
import { OPERATION } from './operations.ts'

export const describeSchedules = { operation: OPERATION.DESCRIBE_SCHEDULES, ...DESCRIBE_SCHEDULES }

export const listSchedules = { operation: OPERATION.LIST_SCHEDULES, ...LIST_SCHEDULES }

export const findCancelOutcomes = {
  operation: OPERATION.FIND_CANCEL_OUTCOMES,
  ...FIND_CANCEL_OUTCOMES,
}
