// The handler table for request/response operations. Produce, fetch and consume keep state per
// connection and are dispatched in connection.ts.

import { ACCESS_HANDLERS } from './handlers/access.ts'
import { BACKUP_HANDLERS } from './handlers/backups.ts'
import { CLUSTER_HANDLERS } from './handlers/cluster.ts'
import { GROUP_HANDLERS } from './handlers/groups.ts'
import type { Handler } from './handlers/handler.ts'
import { RECORD_HANDLERS } from './handlers/records.ts'
import { SCHEDULE_HANDLERS } from './handlers/schedules.ts'
import { TOPIC_HANDLERS } from './handlers/topics.ts'
import { TRANSACTION_HANDLERS } from './handlers/transactions.ts'

const HANDLERS: ReadonlyMap<number, Handler> = new Map([
  ...ACCESS_HANDLERS,
  ...BACKUP_HANDLERS,
  ...CLUSTER_HANDLERS,
  ...GROUP_HANDLERS,
  ...RECORD_HANDLERS,
  ...SCHEDULE_HANDLERS,
  ...TOPIC_HANDLERS,
  ...TRANSACTION_HANDLERS,
])

export function handlerOf(operation: number): Handler | undefined {
  return HANDLERS.get(operation)
}
