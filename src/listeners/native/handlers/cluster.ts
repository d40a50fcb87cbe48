// Handlers for cluster administration requests.

import { describeCluster } from '../../../wire/native/describe-cluster.ts'
import { describeUsage } from '../../../wire/native/describe-usage.ts'
import { forceEnd } from '../../../wire/native/force-end.ts'
import { listAlerts } from '../../../wire/native/list-alerts.ts'
import { resizeRanges } from '../../../wire/native/resize-ranges.ts'
import { scrub } from '../../../wire/native/scrub.ts'
import { setBrokerRole } from '../../../wire/native/set-broker-role.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const CLUSTER_HANDLERS: readonly HandlerEntry[] = [
  handler(describeCluster, (api, context) => api.cluster.describe(context)),
  handler(listAlerts, async (api, context) => ({ alerts: await api.cluster.alerts(context) })),
  handler(describeUsage, async (api, context) => ({ brokers: await api.cluster.usage(context) })),
  handler(setBrokerRole, async (api, context, { nodeId, role }) => ({
    role: await api.cluster.setRole(context, nodeId, role),
  })),
  handler(forceEnd, (api, context, request) => api.cluster.forceEnd(context, request)),
  handler(resizeRanges, async (api, context, { topic, change }) => ({
    ranges: await api.cluster.resizeRanges(context, topic, change),
  })),
  handler(scrub, (api, context, { scrubId, topic }) => api.cluster.scrub(context, scrubId, topic)),
]
