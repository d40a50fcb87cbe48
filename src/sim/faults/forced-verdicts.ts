// Makes brokers hold a working peer to be down. No evidence that a network can give does that while
// they are in touch with it, so the verdict is added to what their own detectors record.

import type { DegradedBrokers } from '../../broker/common/degraded-brokers.ts'
import { featureLevel } from '../../core/metadata/features.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Context } from '../context.ts'
import type { Machine } from '../machine.ts'
import type { Fault } from './steps.ts'

type Step = Extract<Fault, { kind: 'declare-down' }>

export class ForcedVerdicts {
  private readonly context: Pick<Context, 'cluster' | 'trace'>
  private readonly active = new Map<Step, NodeId>()
  /** For each broker process, the function that records its verdicts again. */
  private readonly refreshers = new WeakMap<DegradedBrokers, () => void>()

  constructor(context: Pick<Context, 'cluster' | 'trace'>) {
    this.context = context
  }

  /** Returns false if no broker can have a verdict now. */
  force(step: Step): boolean {
    const { cluster } = this.context
    const { nodeId, host } = cluster.machine(step.broker)
    const judges = step.by.map((broker) => cluster.machine(broker)).filter(givesVerdicts)
    if (nodeId === undefined || judges.length === 0) return false
    const names = judges.map((judge) => judge.host).join(' ')
    this.context.trace(`{${names}} hold ${host} to be down for ${step.forMs} ms`)
    this.active.set(step, nodeId)
    for (const judge of judges) this.refresh(judge)
    cluster.world.clock.after(step.forMs, () => {
      this.active.delete(step)
      for (const judge of judges) this.refresh(judge)
    })
    return true
  }

  clear(): void {
    this.active.clear()
    for (const machine of this.context.cluster.machines) this.refresh(machine)
  }

  private refresh(judge: Machine): void {
    const degraded = judge.metadata?.degraded
    if (degraded === undefined || !givesVerdicts(judge)) return
    const refresh = this.refreshers.get(degraded) ?? this.intercept(judge, degraded)
    this.refreshers.set(degraded, refresh)
    refresh()
  }

  private intercept(judge: Machine, degraded: DegradedBrokers): () => void {
    const { machines } = this.context.cluster
    const record = degraded.setDown.bind(degraded)
    let found: Iterable<NodeId> = machines.flatMap(({ nodeId }) =>
      nodeId !== undefined && degraded.isDown(nodeId) ? [nodeId] : [],
    )
    const refresh = (): void => {
      const down = new Set(found)
      for (const [{ by }, node] of this.active)
        if (by.includes(machines.indexOf(judge))) down.add(node)
      record(down)
    }
    degraded.setDown = (down) => {
      found = down
      refresh()
    }
    return refresh
  }
}

function givesVerdicts({ shards }: Machine): boolean {
  const state = shards?.stateMachineOf(CLUSTER_SHARD).state
  return state !== undefined && featureLevel(state) >= FEATURE_LEVEL_6
}
