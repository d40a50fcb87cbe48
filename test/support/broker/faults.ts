// Faults that hold a simulated broker at one step. Each returns the function that ends it.

import assert from 'node:assert/strict'
import { ControlPlane } from '../../../src/broker/control/control-plane.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import { deferred } from '../time.ts'

export function controlOf({ internals }: Machine): ControlPlane {
  const control = internals['control']
  assert.ok(control instanceof ControlPlane)
  return control
}

export function replaceMethod<T, K extends keyof T>(target: T, name: K, method: T[K]): () => void {
  const original = target[name]
  target[name] = method
  return () => {
    target[name] = original
  }
}

/** Writes to the WAL do not complete, so appended entries do not become durable. */
export function holdWal({ disk }: Machine): () => void {
  const [released, release] = deferred()
  disk.before = ({ kind, path }) =>
    kind === 'write' && path.startsWith('wal/') ? released : undefined
  return release
}

/** The log store asks appends to wait, as it does when too many bytes are unflushed. */
export function holdAppends({ internals }: Machine): () => void {
  const restore = replaceMethod(internals.parts.store, 'capacity', () => 'wait')
  return () => {
    restore()
    internals.onCapacityAvailable()
  }
}

/**
 * Loses the responses to a broker's lease requests, and resolves once its leases have expired. Its
 * coordinators still receive the requests, so they start no fail-over.
 */
export async function expireLeases(cluster: Cluster, broker: number): Promise<() => void> {
  const machine = cluster.machine(broker)
  const restore = replaceMethod(controlOf(machine)['leases'], 'onResponse', () => {})
  await cluster.sleep(machine.internals.options.segmentTiming.leaseTtlMs)
  return restore
}
