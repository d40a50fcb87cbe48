// Scripted shard placement, which moves shards at moments when the rebalancer would wait. Each shard's
// leader is given one Raft membership change at a time until the shard has its target members.
//
//   missing ──add-learner──> learner ──promote──> voter      surplus ──remove──> gone
//
// A broker that loses its disk returns as a new node. The old node is removed first: with both as
// members, one more failure would lose the quorum.

import type { ShardView } from '../../broker/metadata/shards/types.ts'
import type { MembersChange } from '../../core/raft/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Cluster, Settings } from '../cluster.ts'
import { METADATA_TIMING } from '../context.ts'
import type { Machine, Watcher } from '../machine.ts'
import { membershipOf } from '../settings.ts'
import type { World } from '../world.ts'
import { SHARDS } from './steps.ts'

const TICK_MS = 150
const REPLICAS = 3

type Control = NonNullable<Machine['shards']>

export class ScriptedPlacement {
  private readonly world: World
  private readonly machines: readonly Machine[]
  private readonly watcher: Watcher
  /** Target broker indexes for each shard. */
  private readonly wanted: (readonly number[])[]

  constructor({ world, machines }: Cluster, watcher: Watcher) {
    this.world = world
    this.machines = machines
    this.watcher = watcher
    // Two voters tolerate no failure, so use one unless there are three brokers.
    const few = machines.length < REPLICAS
    this.wanted = Array.from({ length: SHARDS }, (_, shard) =>
      few ? [0] : Array.from({ length: REPLICAS }, (__, i) => (shard + i) % machines.length),
    )
  }

  start(): void {
    this.world.clock.after(TICK_MS, () => {
      for (let shard = 0; shard < this.wanted.length; shard++) this.step(shard)
      this.start()
    })
  }

  /** Reassigns a shard to consecutive brokers starting at `first`. */
  move(shard: number, first: number): void {
    const wanted = this.wanted[shard]
    if (wanted === undefined || wanted.length < REPLICAS) return
    this.wanted[shard] = wanted.map((_, i) => (first + i) % this.machines.length)
    this.watcher.trace(`membership: shard ${shard} is reassigned to ${this.wantedHosts(shard)}`)
  }

  transferLeadership(shard: number, broker: number): boolean {
    const leader = this.leaderOf(shard)
    const to = this.machines[broker]?.nodeId
    if (leader === undefined || to === undefined) return false
    const refusal = leader.shards.transferLeadership(shard, to)
    const how =
      refusal === undefined ? 'transfers leadership' : `cannot transfer leadership (${refusal})`
    this.watcher.trace(`membership: shard ${shard} ${how} from ${leader.host} to b${broker + 1}`)
    return refusal === undefined
  }

  /** Whether every shard has its target members. */
  get settled(): boolean {
    return this.wanted.every((_, shard) => {
      const leader = this.leaderOf(shard)
      return leader?.view.settled === true && this.next(shard, leader.view) === undefined
    })
  }

  private step(shard: number): void {
    const leader = this.leaderOf(shard)
    if (leader === undefined || !leader.view.settled) return
    const change = this.next(shard, leader.view)
    if (change === undefined) return
    const { shards, host } = leader
    const leaves = change.kind === 'remove' && change.node === leader.nodeId
    // Transfer leadership before removing the leader.
    const successor = leaves
      ? leader.view.members.voters.find((node) => node !== change.node)
      : undefined
    if (successor !== undefined) {
      shards.transferLeadership(shard, successor)
      return
    }
    const refusal = shards.change(shard, change)
    if (refusal !== undefined) return
    this.watcher.trace(
      `membership: shard ${shard}, proposed on ${host}: ${change.kind} ${this.nameOf(change.node)}`,
    )
  }

  private next(shard: number, { members }: ShardView): MembersChange | undefined {
    const { voters, learners } = members
    const nodes = this.machines.map(({ nodeId }) => nodeId)
    const gone = [...learners, ...voters].find((node) => !nodes.includes(node))
    if (gone !== undefined) return { kind: 'remove', node: gone }
    const wanted: NodeId[] = []
    for (const broker of this.wanted[shard] ?? []) {
      const node = nodes[broker]
      // Wait until the wiped broker has a new node id.
      if (node === undefined) return undefined
      wanted.push(node)
    }
    const missing = wanted.find((node) => !voters.includes(node) && !learners.includes(node))
    if (missing !== undefined) return { kind: 'add-learner', node: missing }
    const learner = learners.find((node) => wanted.includes(node))
    if (learner !== undefined) return { kind: 'promote', node: learner }
    const surplus = [...learners, ...voters].find((node) => !wanted.includes(node))
    return surplus === undefined ? undefined : { kind: 'remove', node: surplus }
  }

  /** The running, unpaused leader with the highest term. */
  private leaderOf(shard: number):
    | {
        readonly shards: Control
        readonly view: ShardView
        readonly host: string
        readonly nodeId: NodeId | undefined
      }
    | undefined {
    let found: ReturnType<ScriptedPlacement['leaderOf']>
    for (const { shards, host, nodeId } of this.machines) {
      const view = shards?.view(shard)
      if (shards === undefined || view?.role !== 'leader') continue
      if (found === undefined || view.term > found.view.term) found = { shards, view, host, nodeId }
    }
    return found
  }

  private nameOf(node: NodeId): string {
    return this.machines.find(({ nodeId }) => nodeId === node)?.host ?? 'a former node'
  }

  private wantedHosts(shard: number): string {
    return (this.wanted[shard] ?? []).map((broker) => this.machines[broker]?.host).join(' ')
  }
}

/** Settings under which the rebalancer leaves the members of shards to the script. */
export function scriptedSettings(seeds: readonly number[]): Settings {
  return {
    metadataTiming: METADATA_TIMING,
    membership: { ...membershipOf(seeds, 60_000), stableMs: Number.POSITIVE_INFINITY },
  }
}
