// Common half-failures of three brokers.

import { type HalfFailure, injectHalfFailure } from '../../../src/sim/faults/half-failures.ts'
import { CLUSTER_PORT, DATA_PORT } from '../../../src/sim/settings.ts'
import type { Recover, SlowRun } from '../slow-brokers/run.ts'

export const FAULTY = 1
const TO_FAULTY = { from: [0, 2], to: [FAULTY] }

export const HUNG = { kind: 'hung-disk', broker: FAULTY, operations: 'syncs' } as const
export const CLUSTER_PORT_CLOSED = {
  kind: 'closed-port',
  ...TO_FAULTY,
  ports: [CLUSTER_PORT],
  isSilent: false,
} as const
export const DATA_PORT_CLOSED = { ...CLUSTER_PORT_CLOSED, ports: [DATA_PORT] }
export const LARGE_PACKETS = { kind: 'large-packets', ...TO_FAULTY, isOneWay: false } as const
/** Broker 1 reaches both. */
export const PARTIAL_CUT: HalfFailure = { kind: 'partial-cut', from: [0], to: [2], isOneWay: false }

export function inject(run: SlowRun, fault: HalfFailure): Recover {
  return injectHalfFailure(run, fault).end
}

export async function canStop(run: SlowRun, asked: number, ...brokers: number[]): Promise<boolean> {
  const nodes = brokers.map((broker) => run.cluster.broker(broker).nodeId)
  await using client = run.newClient(undefined, [asked])
  return (await client.admin().describeMargin(nodes)).risks.length === 0
}
