// A context for tests of the simulator's own parts.

import { Cluster, type ClusterSetup } from '../../src/sim/cluster.ts'
import type { Context } from '../../src/sim/context.ts'
import type { Watcher } from '../../src/sim/machine.ts'
import { simWorld } from '../../src/sim/world.ts'

export interface TestContext extends Context {
  readonly lines: readonly string[]
  readonly violations: readonly string[]
  readonly counts: ReadonlyMap<string, number>
}

export function testContext(seed: number, setup: ClusterSetup): TestContext {
  const world = simWorld(seed)
  const [lines, violations] = [[] as string[], [] as string[]]
  const counts = new Map<string, number>()
  const watcher: Watcher = {
    trace: (line) => void lines.push(line),
    violation: (what) => void violations.push(what),
  }
  const cluster = new Cluster(world, watcher, setup)
  return {
    ...watcher,
    world,
    cluster,
    lines,
    violations,
    counts,
    nowMs: () => cluster.now,
    sleep: cluster.sleep,
    count: (event) => void counts.set(event, (counts.get(event) ?? 0) + 1),
  }
}
