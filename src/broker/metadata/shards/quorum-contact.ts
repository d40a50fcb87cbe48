// Decides whether this broker is cut off: for several election time-outs, none of its shards has had
// a leader, and it has not heard from a majority of the voters of any. It cannot know whether the
// others are down, or are serving clients without it.
//
// Only messages on the cluster port's TCP links count, because gossip can fail on its own. A broker
// that is a voter of no shard goes by the leaders of all shards.

import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Log } from '../../../ports/log.ts'
import type { PeerContact } from '../../common/options.ts'

/** In election time-outs. The voters are asked after the first, so each is asked twice. */
const SILENCE_TIMEOUTS = 3

interface ShardVoters {
  readonly shard: number
  readonly voters: readonly NodeId[]
}

export interface QuorumContactHost {
  readonly clock: Clock
  readonly log: Log
  readonly nodeId: NodeId
  readonly electionTimeoutMs: number
  /** The applied membership of every shard. */
  shards(): Iterable<ShardVoters>
  /** Whether the local replica leads, or has heard from a leader within an election time-out. */
  hasRaftLeader(shard: number): boolean
  presumedLeaderOf(shard: number): NodeId | undefined
  /** Sends a message that is always answered. A voter that has a leader ignores requests for votes. */
  ask(node: NodeId, shard: number): void
}

export class QuorumContact implements PeerContact {
  hasLeader = true
  isCutOff = false
  private readonly host: QuorumContactHost
  private readonly silenceMs: number
  private readonly heardAtMs = new Map<NodeId, number>()
  /** When it last had a leader, or had heard from a majority. */
  private contactMs: number
  private askedMs = Number.NEGATIVE_INFINITY

  constructor(host: QuorumContactHost) {
    this.host = host
    this.silenceMs = SILENCE_TIMEOUTS * host.electionTimeoutMs
    this.contactMs = host.clock.monotonic()
  }

  onMessage(from: NodeId): void {
    this.heardAtMs.set(from, this.host.clock.monotonic())
  }

  hasHeardFrom(node: NodeId | undefined): boolean {
    return this.heardSince(node, this.host.clock.monotonic() - this.silenceMs)
  }

  /** A pause of this process, which makes the tick `lateMs` late, does not count as silence. */
  tick(lateMs: number): void {
    const { clock, electionTimeoutMs } = this.host
    const now = clock.monotonic()
    const leaderless = this.shardsIfLeaderless()
    this.hasLeader = leaderless === undefined
    if (leaderless === undefined || leaderless.some(({ voters }) => this.hasMajority(voters))) {
      this.contactMs = now
      return this.setCutOff(false)
    }
    if (lateMs > electionTimeoutMs) this.contactMs = now
    if (now - this.contactMs >= this.silenceMs) this.setCutOff(true)
    if (now - Math.max(this.contactMs, this.askedMs) < electionTimeoutMs) return
    this.askedMs = now
    const shardOf = new Map(
      leaderless.flatMap(({ shard, voters }) => voters.map((v) => [v, shard])),
    )
    for (const [node, shard] of shardOf) if (node !== this.host.nodeId) this.host.ask(node, shard)
  }

  /** The shards by which this broker goes. Undefined if one of them has a leader. */
  private shardsIfLeaderless(): readonly ShardVoters[] | undefined {
    const { host } = this
    const own: ShardVoters[] = []
    const foreign: ShardVoters[] = []
    for (const each of host.shards()) {
      if (host.hasRaftLeader(each.shard)) return undefined
      if (each.voters.includes(host.nodeId)) own.push(each)
      else foreign.push(each)
    }
    if (own.length > 0) return own
    const isLed = foreign.some(({ shard }) => this.hasHeardFrom(host.presumedLeaderOf(shard)))
    return isLed ? undefined : foreign
  }

  private hasMajority(voters: readonly NodeId[]): boolean {
    const heard = voters.filter((v) => v === this.host.nodeId || this.heardSince(v, this.contactMs))
    return 2 * heard.length > voters.length
  }

  private heardSince(node: NodeId | undefined, sinceMs: number): boolean {
    return node !== undefined && (this.heardAtMs.get(node) ?? Number.NEGATIVE_INFINITY) > sinceMs
  }

  private setCutOff(isCutOff: boolean): void {
    if (isCutOff === this.isCutOff) return
    this.isCutOff = isCutOff
    const { log } = this.host
    if (!isCutOff) return log.info('this broker reaches a metadata quorum again')
    log.warn('this broker reaches no metadata quorum, so it only serves stored records', {
      hint: 'start the other brokers, or repair the network between them and this one',
    })
  }
}
