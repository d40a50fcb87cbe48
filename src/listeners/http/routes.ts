// The route table.

import type { Route } from './route.ts'
import { BROKER_ROUTES } from './routes/brokers.ts'
import { CLUSTER_ROUTES } from './routes/cluster.ts'
import { GROUP_ROUTES } from './routes/groups.ts'
import { PRODUCE_ROUTE } from './routes/produce.ts'
import { READ_ROUTES } from './routes/read.ts'
import { REMOVAL_ROUTES } from './routes/removals.ts'
import { SCHEDULE_ROUTES } from './routes/schedules.ts'
import { TOPIC_CHANGE_ROUTES } from './routes/topic-changes.ts'
import { TOPIC_ROUTES } from './routes/topics.ts'
import { TRANSACTION_ROUTES } from './routes/transactions.ts'
import { USER_ROUTES } from './routes/users.ts'
import { WAITING_RECORD_ROUTES } from './routes/waiting-records.ts'

export const ROUTES: readonly Route[] = [
  ...CLUSTER_ROUTES,
  ...BROKER_ROUTES,
  ...TOPIC_ROUTES,
  ...TOPIC_CHANGE_ROUTES,
  ...REMOVAL_ROUTES,
  PRODUCE_ROUTE,
  ...READ_ROUTES,
  ...SCHEDULE_ROUTES,
  ...GROUP_ROUTES,
  ...WAITING_RECORD_ROUTES,
  ...TRANSACTION_ROUTES,
  ...USER_ROUTES,
]
