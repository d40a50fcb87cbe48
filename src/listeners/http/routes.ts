// The route table.

import type { Route } from './route.ts'
import { CLUSTER_ROUTES } from './routes/cluster.ts'
import { GROUP_ROUTES } from './routes/groups.ts'
import { PRODUCE_ROUTE } from './routes/produce.ts'
import { READ_ROUTES } from './routes/read.ts'
import { TOPIC_ROUTES } from './routes/topics.ts'

export const ROUTES: readonly Route[] = [
  ...CLUSTER_ROUTES,
  ...TOPIC_ROUTES,
  PRODUCE_ROUTE,
  ...READ_ROUTES,
  ...GROUP_ROUTES,
]
