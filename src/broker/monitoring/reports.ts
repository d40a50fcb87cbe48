// Gathers the alerts, traffic samples, event loop times and resources of all live brokers.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { otherEnds } from '../../model/cluster/faults.ts'
import {
  ALERT_SCOPES,
  ALERT_SEVERITIES,
  ALERT_STATES,
  type Alert,
} from '../../model/cluster/monitoring.ts'
import type { BrokerEndpoint, ClusterApi } from '../api/cluster.ts'
import { toEastGuardError } from '../common/errors.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { JSON_NODE_ID, json } from '../rpc/json.ts'
import type { PeerMethod } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { alertKey, alertOf } from './alert-tracker.ts'
import type { Monitor } from './monitor.ts'

/** In the order of `alertOf`, so that local and remote alerts look alike as JSON. */
const ALERT = z.object({
  name: z.string(),
  subject: z.string(),
  message: z.string(),
  severity: z.enum(ALERT_SEVERITIES),
  scope: z.enum(ALERT_SCOPES),
  hint: z.string(),
  state: z.enum(ALERT_STATES),
  activeMs: z.number(),
})
const BROKER_SAMPLE = z.object({
  nodeId: JSON_NODE_ID,
  boot: z.number(),
  timeMs: z.number(),
  producedRecords: z.number(),
  producedBytes: z.number(),
  consumedRecords: z.number(),
  consumedBytes: z.number(),
  produceLatency: z.array(z.number()).readonly(),
})
const NO_REQUEST = json(z.null())
const ALERTS = {
  name: 'monitor.alerts',
  request: NO_REQUEST,
  response: json<readonly Alert[]>(z.array(ALERT)),
}
export const SAMPLE = { name: 'monitor.sample', request: NO_REQUEST, response: json(BROKER_SAMPLE) }
const RESOURCES = {
  name: 'monitor.resources',
  request: NO_REQUEST,
  response: json(
    z.object({
      nodeId: JSON_NODE_ID,
      version: z.string(),
      uptimeMs: z.number(),
      diskTotalBytes: z.number(),
      diskFreeBytes: z.number(),
      memoryBytes: z.number().nullable(),
      memoryBudgetBytes: z.number(),
    }),
  ),
}
const EVENT_LOOP = {
  name: 'monitor.event-loop',
  request: NO_REQUEST,
  response: json(
    z.object({ boot: z.number(), uptimeMs: z.number(), busyMs: z.number().optional() }),
  ),
}
const UNREPORTED = { boot: 0, uptimeMs: 0, busyMs: undefined }

export function clusterReports(
  calls: PeerCalls,
  monitor: Monitor,
  brokers: ClusterApi['brokers'],
): Pick<ClusterApi, 'alerts' | 'sample' | 'eventLoops' | 'resources'> {
  calls.register(RESOURCES, () => monitor.resources())
  calls.register(ALERTS, () => monitor.alerts())
  calls.register(SAMPLE, () => monitor.sample())
  calls.register(EVENT_LOOP, () => monitor.eventLoopTime())
  const askPeers = <R>(all: readonly BrokerEndpoint[], method: PeerMethod<null, R>) =>
    Promise.all(
      all
        .filter(({ isAlive, nodeId }) => isAlive && nodeId !== calls.nodeId)
        .map(async ({ nodeId, nodeNumber }) => ({
          nodeId,
          subject: String(nodeNumber),
          reply: await calls
            .call(nodeId, method, null, PEER_REPORT_TIMEOUT_MS)
            .catch(toEastGuardError),
        })),
    )
  return {
    async alerts(context) {
      const replies = await askPeers(brokers(context), ALERTS)
      const unreachable = otherEnds(monitor.cluster().faults.brokenLinks).get(calls.nodeId)
      const remote = replies.flatMap(({ nodeId, subject, reply }) => {
        if (!(reply instanceof EastGuardError)) return reply
        // The broker is alive, and LinkBroken says why it does not report.
        if (unreachable?.has(nodeId) === true) return []
        const message = `broker ${subject} did not report its health (${reply.code})`
        return alertOf({ name: 'BrokerDown', subject, message }, 0)
      })
      return mergeAlerts([...monitor.alerts(), ...remote])
    },
    async sample(context) {
      const replies = await askPeers(brokers(context), SAMPLE)
      const remote = replies.flatMap(({ reply }) => (reply instanceof EastGuardError ? [] : reply))
      return [monitor.sample(), ...remote]
    },
    async eventLoops(context) {
      const own = monitor.eventLoopTime()
      const remote = (await askPeers(brokers(context), EVENT_LOOP)).map(({ nodeId, reply }) => {
        const { boot, uptimeMs, busyMs } = reply instanceof EastGuardError ? UNREPORTED : reply
        return { nodeId, boot, uptimeMs, busyMs }
      })
      return [own, ...remote]
    },
    async resources(context) {
      const replies = await askPeers(brokers(context), RESOURCES)
      const remote = replies.flatMap(({ reply }) => (reply instanceof EastGuardError ? [] : reply))
      return [monitor.resources(), ...remote]
    },
  }
}

/** Keeps the oldest report of each alert, so that a restarted broker does not reset its age. */
function mergeAlerts(alerts: readonly Alert[]): readonly Alert[] {
  const oldestLast = alerts.toSorted((a, b) => a.activeMs - b.activeMs)
  const unique = new Map(oldestLast.map((alert) => [alertKey(alert), alert]))
  // Alphabetical order puts firing before pending, and critical before warning.
  const order = (alert: Alert): string => `${alert.state} ${alert.severity} ${alertKey(alert)}`
  return [...unique.values()].sort((a, b) => (order(a) < order(b) ? -1 : 1))
}
