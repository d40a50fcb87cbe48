// Polls the members and leader of every shard, and reports:
//
// - a membership change to voters that lack a live majority
// - promotion of a learner that lacks long-committed entries
// - a shard without a leader for LEADERLESS_MS despite a healthy, connected majority

import type { ShardView } from '../../broker/metadata/shards/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Machine, Watcher } from '../machine.ts'
import type { World } from '../world.ts'
import { exempt } from './exemptions.ts'

const TICK_MS = 250
/** How long peers may still consider a stopped broker alive. */
const GONE_MS = exempt('recently-dead-voter', 25_000)
const LEADERLESS_MS = exempt('leaderless-shard', 20_000)
/** A new voter must have all entries committed at least this long ago. */
const SETTLED_MS = 8000
/** Maximum latency of a healthy disk. */
const CALM_LATENCY_MS = 1

export interface LeaderView {
  /** Includes the effective membership, which may be uncommitted. */
  readonly view: ShardView
  readonly leader: NodeId
  readonly atMs: number
}

interface Shard {
  latest: LeaderView | undefined
  led: boolean
  /** When the shard became leaderless despite a healthy quorum. */
  missingSince: number | undefined
  /** Samples of the leader's commit index over the last SETTLED_MS. */
  commits: { readonly atMs: number; readonly commit: number }[]
  /** How often its voters have changed. */
  moves: number
}

interface Promotion {
  readonly number: number
  readonly node: NodeId
  /** The commit index that the new voter must have reached. */
  readonly settled: number
  /** Time of the last poll before the promotion. */
  readonly beforeMs: number
}

export interface ShardMonitorOptions {
  readonly world: World
  /** Machines of the current cluster members. */
  readonly machines: () => readonly Machine[]
  readonly shards: number
  readonly watcher: Watcher
  readonly linksAreBad: () => boolean
}

export class ShardMonitor {
  private readonly options: ShardMonitorOptions
  private readonly shards: readonly Shard[]
  /** Promotions seen in the last poll. */
  private promoted: Promotion[] = []
  private readonly lastSeen = new Map<NodeId, number>()
  /** Each node's latest boot and when it was first seen. */
  private readonly boots = new Map<NodeId, { readonly shards: unknown; readonly sinceMs: number }>()

  constructor(options: ShardMonitorOptions) {
    this.options = options
    this.shards = Array.from({ length: options.shards }, () => ({
      latest: undefined,
      led: false,
      missingSince: undefined,
      commits: [],
      moves: 0,
    }))
  }

  start(): void {
    this.options.world.clock.after(TICK_MS, () => {
      this.poll()
      this.start()
    })
  }

  /** Each shard's leader view. Undefined while any shard is leaderless or changing members. */
  get settled(): readonly LeaderView[] | undefined {
    const all: LeaderView[] = []
    for (const { latest, led } of this.shards) {
      if (latest?.view.settled !== true || !led) return undefined
      all.push(latest)
    }
    return all
  }

  get moves(): number {
    return this.shards.reduce((sum, { moves }) => sum + moves, 0)
  }

  /** Whether the node is a voter or learner of any shard. */
  holds(node: NodeId): boolean {
    return this.shards.some(({ latest }) => {
      const members = latest?.view.members
      return members !== undefined && [...members.voters, ...members.learners].includes(node)
    })
  }

  /** Whether the node is the sole voter of any shard. */
  leadsAlone(node: NodeId): boolean {
    return this.shards.some(({ latest }) => latest?.view.members.voters.join() === node)
  }

  /** Whether every shard keeps a quorum if this node is lost. */
  canLose(node: NodeId, lost: (other: NodeId) => boolean): boolean {
    return (
      this.settled?.every(({ view: { members } }) => {
        const { voters, learners } = members
        const left = voters.filter((other) => other !== node && !lost(other))
        return learners.length === 0 && left.length >= Math.floor(voters.length / 2) + 1
      }) === true
    )
  }

  private poll(): void {
    const { world, machines } = this.options
    const now = world.clock.monotonic()
    for (const { shards, nodeId } of machines()) {
      if (nodeId === undefined || shards === undefined) continue
      this.lastSeen.set(nodeId, now)
      if (this.boots.get(nodeId)?.shards !== shards)
        this.boots.set(nodeId, { shards, sinceMs: now })
    }
    const { promoted } = this
    this.promoted = []
    for (const promotion of promoted) this.checkPromotion(promotion)
    for (const [number, shard] of this.shards.entries()) {
      const latest = this.leaderOf(number, now)
      shard.led = latest !== undefined
      if (latest !== undefined) this.changed(number, shard, latest)
      this.checkLeader(number, shard, now)
    }
  }

  /** The leader with the highest term. */
  private leaderOf(number: number, atMs: number): LeaderView | undefined {
    let found: LeaderView | undefined
    for (const { shards, nodeId } of this.options.machines()) {
      const view = shards?.view(number)
      if (view?.role !== 'leader' || nodeId === undefined) continue
      if (found === undefined || view.term > found.view.term) found = { view, leader: nodeId, atMs }
    }
    return found
  }

  private changed(number: number, shard: Shard, latest: LeaderView): void {
    const before = shard.latest
    if (before !== undefined && latest.view.term < before.view.term) return
    shard.latest = latest
    const { commits } = shard
    commits.push({ atMs: latest.atMs, commit: latest.view.commit })
    while ((commits[0]?.atMs ?? latest.atMs) < latest.atMs - SETTLED_MS) commits.shift()
    if (before === undefined) return
    const { members } = latest.view
    const old = before.view.members
    if ([...members.voters].sort().join() === [...old.voters].sort().join()) return
    shard.moves++
    const { watcher } = this.options
    watcher.trace(`shard ${number}: its voters are now ${this.names(members.voters)}`)
    this.checkQuorum(number, latest)
    const settled = commits[0]?.commit ?? 0
    for (const node of members.voters) {
      if (old.learners.includes(node)) {
        this.promoted.push({ number, node, settled, beforeMs: before.atMs })
      }
    }
  }

  private checkQuorum(number: number, { view: { members }, atMs }: LeaderView): void {
    const { voters } = members
    const present = voters.filter((node) => atMs - (this.lastSeen.get(node) ?? -GONE_MS) < GONE_MS)
    if (present.length >= Math.floor(voters.length / 2) + 1) return
    const who = `${this.names(voters)}, of which only ${this.names(present)} were recently alive`
    this.options.watcher.violation(`shard ${number} changed its voters to ${who}`)
  }

  /** Runs one poll after the promotion, so that the voter has time to learn the commit index. */
  private checkPromotion({ number, node, settled, beforeMs }: Promotion): void {
    const machine = this.options.machines().find(({ nodeId }) => nodeId === node)
    if (machine?.shards === undefined || this.sinceMs(node) >= beforeMs)
      return exempt('restarted-voter', undefined)
    const commit = machine.shards.view(number)?.commit ?? 0
    if (commit >= settled) return
    const has = `it has ${commit} entries of ${settled} that were committed long before`
    this.options.watcher.violation(`shard ${number} makes ${machine.host} a voter: ${has}`)
  }

  private sinceMs(node: NodeId): number {
    return this.boots.get(node)?.sinceMs ?? Number.POSITIVE_INFINITY
  }

  private checkLeader(number: number, shard: Shard, now: number): void {
    const { latest, led } = shard
    const voters = latest?.view.members.voters ?? []
    const { machines, linksAreBad, watcher } = this.options
    const healthy = machines().filter(
      ({ shards, nodeId, latencyMs }) =>
        shards !== undefined &&
        latencyMs <= CALM_LATENCY_MS &&
        nodeId !== undefined &&
        voters.includes(nodeId),
    )
    const should = !linksAreBad() && healthy.length >= Math.floor(voters.length / 2) + 1
    if (led || latest === undefined || !should) {
      shard.missingSince = undefined
      return
    }
    shard.missingSince ??= now
    if (now - shard.missingSince <= LEADERLESS_MS) return
    shard.missingSince = undefined
    const who = `${healthy.map(({ host }) => host).join(' ')} of ${this.names(voters)}`
    watcher.violation(`shard ${number} had no leader for ${LEADERLESS_MS} ms with ${who} healthy`)
  }

  private names(nodes: readonly NodeId[]): string {
    const name = (node: NodeId): string =>
      this.options.machines().find(({ nodeId }) => nodeId === node)?.host ?? 'a former node'
    return nodes.map(name).join(' ')
  }
}
