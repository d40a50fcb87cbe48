import { MemoryBudget } from '../../../src/broker/memory/budget.ts'
import type { ClientMemory, MemoryClient } from '../../../src/broker/memory/client-memory.ts'
import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../../../src/model/memory-limits.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'

export function defaultBudget(clock: Clock = new SimClock()): MemoryBudget {
  return new MemoryBudget(clock, memoryLimits(DEFAULT_MEMORY_BYTES))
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
