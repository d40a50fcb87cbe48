// Push-pull state sync over TCP, used for joining and as anti-entropy for gossip.
//
// While joining, a member retries its seeds and remembered peers, several at a time, until one
// responds. Afterwards it syncs with a random member every syncEveryMs, and soon after contact with
// a revived or unknown member. It also retries addresses that have no live member, to find the rest
// of the cluster or a broker that lost its disk and founded another.
//
// Seeds that turn out to be this broker itself are dropped.

import { type Address, sameAddress } from '../../base/address.ts'
import type {
  NamedCluster,
  ShardHint,
  SyncAnswer,
  SyncRequest,
  SyncState,
  Update,
} from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import { type SwimHost, shuffled } from './host.ts'
import { isLive } from './order.ts'
import {
  BOOTSTRAP_RETRY_MS,
  JOIN_RETRY_MS_MAX,
  JOIN_RETRY_MS_MIN,
  RETURN_SYNC_INTERVAL_MS,
  UNKNOWN_SENDER_DELAY_MS,
} from './timings.ts'

const AT_ONCE_MAX = 3
/** Limit on queued syncs. */
const PENDING_MAX = 16
/** A sync names every member. Above this many, the interval grows so that the traffic does not. */
const FULL_RATE_MEMBERS_MAX = 50

interface PendingSync {
  readonly to: Address
  readonly at: number
  /** Skip the sync if this boot of the node, or a later one, is known by then. */
  readonly unlessKnown: { readonly node: NodeId; readonly boot: number } | undefined
}

interface InFlightSync {
  readonly to: Address
  ends: number
}

export class StateSync {
  private readonly host: SwimHost
  private seeds: Address[] = []
  private peers: readonly Address[] = []
  private inFlight: InFlightSync[] = []
  private pending: PendingSync[] = []
  /** Seeds that have not been tried in this round of joining. */
  private round: Address[] = []
  private nextRound = Number.POSITIVE_INFINITY
  private roundWaitMs = JOIN_RETRY_MS_MIN
  private lastReturn = Number.NEGATIVE_INFINITY
  private nextSync: number
  private nextSeed: number

  constructor(host: SwimHost) {
    const { syncEveryMs, seedRetryMs } = host.options.settings
    this.host = host
    this.nextSync = host.now + host.below(syncEveryMs)
    this.nextSeed = host.now + seedRetryMs
  }

  join(seeds: readonly Address[], peers: readonly Address[]): void {
    this.seeds = shuffled(this.host, seeds)
    this.peers = peers
    this.nextRound = this.host.now
    this.tick()
  }

  // Time.

  tick(): void {
    const { host } = this
    const { now } = host
    for (const { to, ends } of this.inFlight) if (now >= ends) this.failed(to)
    if (!host.joined) this.tickJoin()
    else {
      this.tickPeriodic()
      this.pending = this.pending.filter(({ to, at, unlessKnown }) => {
        if (now < at) return true
        if (this.isKnown(unlessKnown)) return false
        if (this.inFlight.length >= AT_ONCE_MAX) return true
        this.begin(to)
        return false
      })
    }
  }

  get nextTick(): number {
    let next = Number.POSITIVE_INFINITY
    for (const { ends } of this.inFlight) next = Math.min(next, ends)
    if (!this.host.joined) return this.inFlight.length > 0 ? next : this.nextRound
    if (this.inFlight.length < AT_ONCE_MAX) {
      for (const { at } of this.pending) next = Math.min(next, at)
    }
    return Math.min(next, this.nextSync, this.nextSeed)
  }

  shift(ms: number): void {
    for (const sync of this.inFlight) sync.ends += ms
  }

  private tickJoin(): void {
    const { now } = this.host
    if (this.round.length === 0 && this.inFlight.length === 0 && now >= this.nextRound) {
      this.round = shuffled(this.host, this.candidates())
      this.nextRound = now + this.roundWaitMs
      this.roundWaitMs = Math.min(JOIN_RETRY_MS_MAX, 2 * this.roundWaitMs)
    }
    while (this.round.length > 0 && this.inFlight.length < AT_ONCE_MAX) {
      this.begin(this.round.pop() as Address)
    }
  }

  private tickPeriodic(): void {
    const { host } = this
    const { syncEveryMs, seedRetryMs } = host.options.settings
    if (host.now >= this.nextSync) {
      const live = host.table.live()
      const intervalMs = syncEveryMs * Math.max(1, live.length / FULL_RATE_MEMBERS_MAX)
      this.nextSync = host.now + intervalMs * (0.75 + host.options.rng() / 2)
      const picked = live[host.below(live.length)]
      if (picked !== undefined) this.begin(picked.member.profile.cluster)
    }
    if (host.now >= this.nextSeed) {
      this.nextSeed = host.now + seedRetryMs * (0.75 + host.options.rng() / 2)
      const live = host.table.live()
      const empty = this.candidates().filter(
        (seed) => !live.some(({ member }) => sameAddress(member.profile.cluster, seed)),
      )
      const picked = empty[host.below(empty.length)]
      if (picked !== undefined) this.begin(picked)
    }
  }

  // Sync triggers.

  /** Schedules a sync with a member that had been declared dead. */
  onMemberReturned(to: Address): void {
    const { now } = this.host
    // Members often return together, and one sync covers them all.
    if (now - this.lastReturn < RETURN_SYNC_INTERVAL_MS) return
    this.lastReturn = now
    this.schedule({ to, at: now, unlessKnown: undefined })
  }

  /** Resets the join back-off: another broker is up, so a cluster may be about to form. */
  resetBackoff(): void {
    this.roundWaitMs = JOIN_RETRY_MS_MIN
    this.nextRound = Math.min(this.nextRound, this.host.now + BOOTSTRAP_RETRY_MS)
  }

  onUnknownSender(to: Address, node: NodeId, boot: number): void {
    const at = this.host.now + UNKNOWN_SENDER_DELAY_MS
    this.schedule({ to, at, unlessKnown: { node, boot } })
  }

  private schedule(sync: PendingSync): void {
    if (this.pending.some(({ to }) => sameAddress(to, sync.to))) return
    if (this.pending.length >= PENDING_MAX) this.host.counters.dropped++
    else this.pending.push(sync)
  }

  private isKnown(unless: PendingSync['unlessKnown']): boolean {
    if (unless === undefined) return false
    const member = this.host.table.get(unless.node)?.member
    return member !== undefined && isLive(member.state) && member.boot >= unless.boot
  }

  /** Starts a sync now, unless too many are running. */
  begin(to: Address): void {
    const { host } = this
    if (this.inFlight.some((sync) => sameAddress(sync.to, to))) return
    if (this.inFlight.length >= AT_ONCE_MAX) return
    host.counters.syncs++
    this.inFlight.push({ to, ends: host.now + host.options.settings.syncTimeoutMs })
    const request: SyncRequest = { kind: 'sync', cluster: host.namedCluster, ...this.state() }
    host.sync(to, request)
  }

  // Outcomes.

  /** Marks a sync as finished. Returns false if it was no longer in flight. */
  ended(to: Address): boolean {
    const before = this.inFlight.length
    this.inFlight = this.inFlight.filter((sync) => !sameAddress(sync.to, to))
    return this.inFlight.length < before
  }

  failed(to: Address): void {
    if (this.ended(to)) this.host.counters.syncsFailed++
  }

  dropOwnAddress(to: Address): void {
    this.seeds = this.seeds.filter((seed) => !sameAddress(seed, to))
    this.peers = this.peers.filter((peer) => !sameAddress(peer, to))
  }

  get hasCandidates(): boolean {
    return this.candidates().length > 0
  }

  private candidates(): Address[] {
    const others = this.peers.filter((peer) => !this.seeds.some((seed) => sameAddress(seed, peer)))
    return [...this.seeds, ...others]
  }

  answer(cluster: NamedCluster): SyncAnswer {
    return { kind: 'sync-answer', cluster, ...this.state() }
  }

  private state(): SyncState {
    const { table, hints } = this.host
    const { self } = table
    const updates: Update[] = [{ member: self, suspectedBy: [] }]
    for (const { member, suspectedBy } of table.all()) updates.push({ member, suspectedBy })
    const known: ShardHint[] = [...hints.values()]
    return { from: self.node, boot: self.boot, nonce: self.nonce, updates, hints: known }
  }
}
