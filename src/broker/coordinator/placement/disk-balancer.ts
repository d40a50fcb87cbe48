// Moves verified segments from crowded disks to disks with room. It only adds the new replica.
// The gap between the two limits in core/placement/disk-room.ts keeps a segment from moving back.

import { excessBytes, moveRoom } from '../../../core/placement/disk-room.ts'
import { tieBreakHash } from '../../../core/placement/segment-placement.ts'
import { keepsSpread } from '../../../core/placement/zone-spread.ts'
import { isHistory } from '../../../core/segment/history.ts'
import { serverId } from '../../../model/cluster/servers.ts'
import type { NodeId } from '../../../model/ids.ts'
import { keyText, type SegmentKey, storageNumber } from '../../../model/segment/key.ts'
import type { BrokerStatusTracker } from '../broker-status-tracker.ts'
import { DISK_SEARCH_PAUSE_MS } from '../timings.ts'
import type { ControlOptions, SeenBroker } from '../types.ts'
import type { ClusterDisks } from './cluster-disks.ts'
import { eligibleBrokers } from './eligibility.ts'
import { addReplica, findLed, hasSurplus, type LedSegment } from './led-segments.ts'

/** Per coordinator. */
const MOVES_MAX = 4
/** Per tick. */
const EXAMINED_MAX = 200

/** One pass over the segments of the shards that this broker leads. */
interface Search {
  readonly keys: Iterator<SegmentKey, undefined>
  next: SegmentKey | undefined
  /** The servers that were crowded at its start, and for which it has found no move yet. */
  readonly stuck: Set<NodeId>
  hasMoved: boolean
}

interface Sites {
  /** Servers. */
  readonly crowded: readonly NodeId[]
  readonly members: ReadonlyMap<NodeId, SeenBroker>
  readonly targets: readonly SeenBroker[]
}

export class DiskBalancer {
  /** The servers with a crowded disk from which the last search could move nothing. */
  stuck: readonly NodeId[] = []
  private readonly options: ControlOptions
  private readonly brokers: BrokerStatusTracker
  private readonly disks: ClusterDisks
  private readonly moving = new Set<{ readonly key: SegmentKey; isProposing: boolean }>()
  private search: Search | undefined
  private searchAtMs = 0
  /** The crowded servers and the brokers with room at the start of the last search. */
  private searched = ''

  constructor(options: ControlOptions, brokers: BrokerStatusTracker, disks: ClusterDisks) {
    this.options = options
    this.brokers = brokers
    this.disks = disks
  }

  get isRelieving(): boolean {
    return this.moving.size > 0 || this.search?.hasMoved === true
  }

  brokersChanged(): void {
    this.searched = ''
  }

  tick(nowMs: number): void {
    const { options, disks, moving } = this
    for (const move of moving)
      if (!move.isProposing && !hasSurplus(findLed(options, move.key))) moving.delete(move)
    const crowded = [...disks.disks].flatMap(([server, disk]) =>
      excessBytes(disk) > 0 ? server : [],
    )
    const targets = crowded.length > 0 && options.autoBalance() ? this.targets() : []
    if (targets.length === 0) {
      this.stuck = crowded
      this.search = undefined
      return
    }
    if (disks.isLosingBroker) return
    if (this.search === undefined) {
      const situation = `${crowded.toSorted().join()} ${targets.map(({ node }) => node).join()}`
      if (nowMs < this.searchAtMs && situation === this.searched) return
      this.searched = situation
      const keys = this.ledSegments()
      this.search = { keys, next: keys.next().value, stuck: new Set(crowded), hasMoved: false }
    }
    const { search } = this
    const members = this.members()
    for (let left = EXAMINED_MAX; search.next !== undefined; left--) {
      if (left === 0 || moving.size >= MOVES_MAX) return
      const found = findLed(options, search.next)
      if (found && !this.examine(found, search, { crowded, members, targets })) return
      search.next = search.keys.next().value
    }
    this.stuck = [...search.stuck]
    this.search = undefined
    this.searchAtMs = search.hasMoved ? 0 : nowMs + DISK_SEARCH_PAUSE_MS
  }

  /** The brokers with room. */
  private targets(): readonly SeenBroker[] {
    return eligibleBrokers(this.brokers).filter(({ node }) => this.roomOf(node) > 0)
  }

  /** The brokers whose replicas need no repair. */
  private members(): ReadonlyMap<NodeId, SeenBroker> {
    const nodes = this.brokers.nodes()
    return new Map(eligibleBrokers(this.brokers, nodes, 'sealed').map((site) => [site.node, site]))
  }

  private roomOf(node: NodeId): number {
    return this.disks.room(node, moveRoom) ?? 0
  }

  /** Newest first within a topic, because retention will soon delete the oldest. */
  private *ledSegments(): Generator<SegmentKey, undefined> {
    const { shards } = this.options
    for (let shard = 0; shard < shards.count; shard++) {
      if (shards.leads(shard) === undefined) continue
      for (const { topicId, ranges } of shards.stateMachineOf(shard).state.topics.values()) {
        for (const { range, segments } of ranges.toReversed())
          for (const segment of segments.toReversed())
            yield { topicId, range, segment: storageNumber(segment) }
      }
    }
    return undefined
  }

  /** Starts a move of the segment if one helps. Returns false if that move has to wait. */
  private examine(found: LedSegment, search: Search, cluster: Sites): boolean {
    const { disks } = this
    const { bytes = 0 } = found.segment
    const moves = this.movesOf(found, cluster)
    if (moves.length === 0) return true
    for (const { from } of moves) search.stuck.delete(this.brokers.serverOf(from))
    this.stuck = this.stuck.filter((server) => search.stuck.has(server))
    const due = moves.find(
      ({ from, to }) => disks.needsRelief(from) && disks.mayCopyNow(to, bytes, moveRoom),
    )
    if (due === undefined) return false
    const { key } = found
    const move = { key, isProposing: true }
    search.hasMoved = true
    this.moving.add(move)
    disks.onCopying(keyText(key), due.to, bytes)
    disks.onDropPlanned(keyText(key), due.from, bytes)
    this.options.ports.log.info('moving a sealed segment off a disk that is nearly full', {
      ...key,
      ...due,
    })
    void addReplica(this.options, found, due.to).then(() => {
      move.isProposing = false
    })
    return true
  }

  /** One for each crowded replica that can move, the fullest first. */
  private movesOf(
    { key, topic, segment }: LedSegment,
    { crowded, members, targets }: Sites,
  ): readonly { readonly from: NodeId; readonly to: NodeId }[] {
    const { replicas, bytes = Infinity } = segment
    if (!isHistory(segment) || replicas.length !== topic.policy.replicationFactor) return []
    const sources = replicas.filter((node) => crowded.includes(this.brokers.serverOf(node)))
    const sites = replicas.flatMap((node) => members.get(node) ?? [])
    if (sources.length === 0 || sites.length < replicas.length) return []
    const text = keyText(key)
    if ([...this.moving].some((move) => keyText(move.key) === text)) return []
    // The cores of a server have the same room, and the hash spreads the segments over them.
    const fitting = targets
      .filter((to) => this.roomOf(to.node) >= bytes && !sites.map(serverId).includes(serverId(to)))
      .sort(
        (a, b) =>
          this.roomOf(b.node) - this.roomOf(a.node) ||
          tieBreakHash(text, a.node) - tieBreakHash(text, b.node),
      )
    return this.disks.fullest(sources).flatMap((from) => {
      const to = fitting.find((target) => keepsSpread(sites, from, target))
      return to === undefined ? [] : { from, to: to.node }
    })
  }
}
