import { Scope } from '../../../src/base/scope.ts'
import { MemoryBudget } from '../../../src/broker/memory/budget.ts'
import type { ClientMemory, MemoryClient } from '../../../src/broker/memory/client-memory.ts'
import {
  DEFAULT_MEMORY_BYTES,
  type MemoryLimits,
  memoryLimits,
} from '../../../src/model/memory-limits.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'

export function defaultBudget(clock: Clock = new SimClock()): MemoryBudget {
  return new MemoryBudget(new Scope(clock), memoryLimits(DEFAULT_MEMORY_BYTES))
}

/** A client that has nothing to send or read. */
export const IDLE_CLIENT: MemoryClient = {
  transfers: () => [],
  finishPolls: () => {},
  evict: () => {},
}

export function clientMemory(): ClientMemory {
  return defaultBudget().open(IDLE_CLIENT)
}

/** The default limits, with some pools resized. */
export function limitsWith(pools: Partial<MemoryLimits['pools']>): MemoryLimits {
  const limits = memoryLimits(DEFAULT_MEMORY_BYTES)
  return { ...limits, pools: { ...limits.pools, ...pools } }
}

/** The pools that hold bytes or have waiters. */
export function poolsInUse({ pools }: MemoryBudget): string[] {
  return Object.entries(pools).flatMap(([name, pool]) =>
    pool.bytes > 0 || pool.waiting > 0 ? [name] : [],
  )
}
