// Measures how busy the brokers' event loops are during a perf command.

import type { EventLoopTime } from '../../model/cluster/monitoring.ts'
import type { CommandContext } from '../context.ts'
import { ifAvailable } from './broker-survey.ts'

export interface LoopUse {
  /** The highest utilization of any broker, from 0 to 1. */
  readonly busiest: number
  /** Of all brokers together. */
  readonly busyMs: number
}

/** Takes a first reading. The returned function takes the second. */
export async function measureLoops({
  client,
  call,
}: CommandContext): Promise<() => Promise<LoopUse | undefined>> {
  const read = async (): Promise<readonly EventLoopTime[]> =>
    (await ifAvailable(client.admin().describeEventLoops(call))) ?? []
  const before = await read()
  return async () => useBetween(before, await read())
}

/** Undefined unless every broker is in both readings, because a missing one may be the busiest. */
function useBetween(
  before: readonly EventLoopTime[],
  after: readonly EventLoopTime[],
): LoopUse | undefined {
  if (after.length === 0 || after.length !== before.length) return undefined
  let busiest = 0
  let busyMs = 0
  for (const end of after) {
    const start = before.find(({ nodeId, boot }) => nodeId === end.nodeId && boot === end.boot)
    if (start?.busyMs === undefined || end.busyMs === undefined) return undefined
    const busy = end.busyMs - start.busyMs
    busiest = Math.max(busiest, busy / Math.max(1, busy, end.uptimeMs - start.uptimeMs))
    busyMs += busy
  }
  return { busiest, busyMs }
}
