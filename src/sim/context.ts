// The state shared by the faults, workloads and checkers of a run.

import { EastGuardError, messageOf } from '../base/errors.ts'
import { exempt } from './checkers/exemptions.ts'
import type { BrokerSetup, Cluster } from './cluster.ts'
import type { Machine, Watcher } from './machine.ts'
import type { World } from './world.ts'

export interface Context extends Watcher {
  readonly world: World
  readonly cluster: Cluster
  nowMs(): number
  sleep(ms: number): Promise<void>
  /** Adds to a total that shows what the runs have covered. */
  count(event: string, times?: number): void
}

/** Heartbeats dominate a simulation's cost, so they are less frequent than by default. */
export const METADATA_TIMING = { electionTimeoutMs: 1000, heartbeatMs: 300, timeoutMs: 8000 }

/**
 * Adds a machine whose broker may end with a fatal error after a fault that explains it. Any other
 * fatal error goes to `onFatal`, and is a violation without that.
 */
export function addBroker(context: Context, setup: BrokerSetup): Machine {
  let failuresAtStart = 0
  const machine: Machine = context.cluster.add({
    ...setup,
    expectsFatal: true,
    onStart: () => {
      failuresAtStart = machine.disk.failures
      setup.onStart?.()
    },
    onFatal: (error) => {
      const code = error instanceof EastGuardError ? error.code : undefined
      const isExplained =
        (machine.disk.failures > failuresAtStart && exempt('broker-exits-after-disk-error')) ||
        (code === 'DATA_DIR_MISMATCH' && exempt('stale-disk-is-refused'))
      if (isExplained) return
      if (setup.onFatal === undefined) context.violation(`${machine.host} failed: ${error.message}`)
      else setup.onFatal(error)
    },
  })
  return machine
}

/** `cluster.until` for a condition that names its obstacle. A time-out quotes the last one. */
export async function untilNone(
  context: Context,
  what: string,
  obstacle: () => Promise<string | undefined> | string | undefined,
  withinMs: number,
): Promise<void> {
  let last: string | undefined
  const isClear = async (): Promise<boolean> => {
    const found = await obstacle()
    if (found !== undefined && found !== last) context.trace(`waiting until ${what}: ${found}`)
    last = found
    return found === undefined
  }
  await context.cluster.until(what, isClear, withinMs).catch((error: unknown) => {
    throw new Error(`${messageOf(error)} (${last})`, { cause: error })
  })
}
