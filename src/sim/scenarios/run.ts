// Base class of the scenarios: one run of a plan on a cluster.

import { Cluster, type ClusterSetup } from '../cluster.ts'
import type { Context } from '../context.ts'
import { type Loop, Simulation } from '../simulation.ts'
import type { NetworkConditions } from '../world.ts'

/** Plain data, so that it can be saved, and shrunk by leaving out steps. */
export interface Plan {
  readonly seed: number
  readonly steps: readonly unknown[]
}

export interface RunReport {
  readonly violations: readonly string[]
  readonly trace: readonly string[]
  /** How often each event occurred. */
  readonly counts: Readonly<Record<string, number>>
}

export abstract class ScenarioRun<P extends Plan> extends Simulation implements Context {
  readonly plan: P
  readonly cluster: Cluster
  private readonly counts: Record<string, number> = {}

  constructor(plan: P, loop: Loop, setup?: ClusterSetup, network?: NetworkConditions) {
    super(plan.seed, loop, network)
    this.plan = plan
    this.cluster = new Cluster(this.world, this, setup)
  }

  nowMs(): number {
    return this.cluster.now
  }

  sleep(ms: number): Promise<void> {
    return this.cluster.sleep(ms)
  }

  count(event: string, times: number = 1): void {
    this.counts[event] = (this.counts[event] ?? 0) + times
  }

  async run(): Promise<RunReport> {
    await this.execute()
    const counts = {
      ...this.counts,
      ...this.world.network.counts,
      'virtual seconds': this.nowMs() / 1000,
    }
    return { violations: this.violations, trace: this.traceLines, counts }
  }

  protected abstract execute(): Promise<void>

  /** Runs the checkers now, and then at an interval. */
  protected checkEvery(ms: number, ...checkers: readonly { check(): void }[]): void {
    for (const checker of checkers) checker.check()
    this.world.clock.after(ms, () => this.checkEvery(ms, ...checkers))
  }
}
