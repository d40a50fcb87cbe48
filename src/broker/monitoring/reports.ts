// Gathers the alerts and traffic samples of all live brokers.

import { EastGuardError } from '../../base/errors.ts'
import type { Alert, BrokerSample } from '../../model/cluster/monitoring.ts'
import type { BrokerEndpoint, ClusterApi } from '../api/cluster.ts'
import { toEastGuardError } from '../common/errors.ts'
import { jsonMethod, type PeerMethod } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { alertKey, alertOf } from './alert-tracker.ts'
import type { Monitor } from './monitor.ts'

const ALERTS = jsonMethod<null, readonly Alert[]>('monitor.alerts')
const SAMPLE = jsonMethod<null, BrokerSample>('monitor.sample')
const TIMEOUT_MS = 2000

export function clusterReports(
  calls: PeerCalls,
  monitor: () => Monitor,
  brokers: ClusterApi['brokers'],
): Pick<ClusterApi, 'alerts' | 'sample'> {
  calls.register(ALERTS, () => monitor().alerts())
  calls.register(SAMPLE, () => monitor().sample())
  const askPeers = <R>(all: readonly BrokerEndpoint[], method: PeerMethod<null, R>) =>
    Promise.all(
      all
        .filter(({ isAlive, nodeId }) => isAlive && nodeId !== calls.nodeId)
        .map(async ({ nodeId, nodeNumber }) => ({
          subject: String(nodeNumber),
          reply: await calls.call(nodeId, method, null, TIMEOUT_MS).catch(toEastGuardError),
        })),
    )
  return {
    async alerts(context) {
      const remote = (await askPeers(brokers(context), ALERTS)).flatMap(({ subject, reply }) => {
        if (!(reply instanceof EastGuardError)) return reply
        const message = `broker ${subject} did not report its health (${reply.code})`
        return alertOf({ name: 'BrokerDown', subject, message }, 0)
      })
      return mergeAlerts([...monitor().alerts(), ...remote])
    },
    async sample(context) {
      const replies = await askPeers(brokers(context), SAMPLE)
      const remote = replies.flatMap(({ reply }) => (reply instanceof EastGuardError ? [] : reply))
      return [monitor().sample(), ...remote]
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
