// Handlers for cluster administration requests.

import { hasCode } from '../../../base/has-code.ts'
import { coreOf } from '../../../model/cluster/servers.ts'
import {
  describeCluster,
  describeCores,
  describeEventLoops,
  describeMargin,
  describeMoves,
  describeProcesses,
  describeUsage,
  drainBroker,
  forceEnd,
  listAlerts,
  lockRestarts,
  scrub,
  setBrokerRole,
  unlockRestarts,
} from '../../../wire/native/cluster.ts'
import { alterConfig, describeConfig, finalizeUpgrade } from '../../../wire/native/config.ts'
import { awaitBrokerDown, FAILOVER_POLL_MS } from '../../../wire/native/failover.ts'
import { readOrphans, recoverAndReport, resumeCollection } from '../../../wire/native/recovery.ts'
import { resizeRanges } from '../../../wire/native/topics.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const CLUSTER_HANDLERS: readonly HandlerEntry[] = [
  handler(describeCluster, (api, context) => api.cluster.describe(context)),
  handler(listAlerts, async (api, context) => ({ alerts: await api.cluster.alerts(context) })),
  handler(describeUsage, async (api, context) => ({ brokers: await api.cluster.usage(context) })),
  handler(describeCores, async (api, context) => ({
    brokers: api.cluster.brokers(context).map(({ nodeId, server }) => coreOf(nodeId, server)),
  })),
  handler(describeEventLoops, async (api, context) => ({
    brokers: await api.cluster.eventLoops(context),
  })),
  handler(describeProcesses, async (api, context) => ({
    brokers: await api.cluster.processes(context),
  })),
  handler(describeMoves, (api, context) => api.cluster.moves(context)),
  handler(describeMargin, (api, context, { stopping }) => api.cluster.margin(context, stopping)),
  handler(setBrokerRole, async (api, context, { nodeId, role }) => ({
    role: await api.cluster.setRole(context, nodeId, role),
  })),
  handler(awaitBrokerDown, async (api, context, { nodeId }) => ({
    isDown: await api.cluster.awaitDown(context, nodeId, FAILOVER_POLL_MS),
  })),
  handler(drainBroker, async (api, context, { nodeId, staying }) => ({
    isDraining: await api.cluster.drain(context, nodeId, staying),
  })),
  handler(lockRestarts, async (api, context, claim) => {
    try {
      return { holder: await api.cluster.lockRestarts(context, claim) }
    } catch (error) {
      if (!hasCode(error, 'NOT_AUTHORIZED')) throw error
      // A rolling restart needs no grant, so one that cannot take the lock must still learn of it.
      const holder = await api.cluster.restartLockHolder(context, claim.token)
      if (holder === undefined) throw error
      return { holder }
    }
  }),
  handler(unlockRestarts, async (api, context, { token }) => {
    await api.cluster.unlockRestarts(context, token)
    return {}
  }),
  handler(forceEnd, (api, context, request) => api.cluster.forceEnd(context, request)),
  handler(resizeRanges, async (api, context, { topic, change }) => ({
    ranges: await api.cluster.resizeRanges(context, topic, change),
  })),
  handler(recoverAndReport, (api, context, { brokers, dryRun }) =>
    api.cluster.recoverMetadata(context, brokers, dryRun),
  ),
  handler(readOrphans, async (api, context, from) => ({
    page: await api.cluster.readOrphans(context, from),
  })),
  handler(resumeCollection, async (api, context) => {
    await api.cluster.resumeCollection(context)
    return {}
  }),
  handler(describeConfig, (api, context) => api.cluster.describeConfig(context)),
  handler(alterConfig, async (api, context, { changes }) => {
    await api.cluster.alterConfig(context, changes)
    return {}
  }),
  handler(finalizeUpgrade, ({ cluster }, context, { dryRun }) =>
    dryRun ? cluster.describeUpgrade(context) : cluster.finalizeUpgrade(context),
  ),
  handler(scrub, (api, context, { scrubId, topic }) => api.cluster.scrub(context, scrubId, topic)),
]
