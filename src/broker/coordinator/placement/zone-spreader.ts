// Spreads segments over all zones again after one has returned or was added. A sealed segment gets a
// further replica, and its reconciler drops a crowded one once the copy is proven. An open one rolls.

import type { Segment, Topic } from '../../../core/metadata/types.ts'
import { type Site, type ZoneMove, zoneMove } from '../../../core/placement/zone-spread.ts'
import { isHistory } from '../../../core/segment/history.ts'
import type { NodeId } from '../../../model/ids.ts'
import { keyText, type SegmentKey, storageNumber } from '../../../model/segment/key.ts'
import { changedSegments } from '../../metadata/changed-segments.ts'
import type { BrokerStatusTracker } from '../broker-status-tracker.ts'
import { BROKERS_STABLE_MS, DISK_SEARCH_PAUSE_MS, ZONE_MOVE_BEGIN_MS } from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import type { ClusterDisks } from './cluster-disks.ts'
import { eligibleBrokers } from './eligibility.ts'
import { addReplica, findLed, hasSurplus } from './led-segments.ts'
import type { Placer } from './placer.ts'

/** Per coordinator. A copy takes as much disk and network as a repair. */
const MOVES_MAX = 2
const EXAMINED_MAX = 200

export class ZoneSpreader {
  private readonly options: ControlOptions
  private readonly brokers: BrokerStatusTracker
  private readonly placer: Placer
  private readonly disks: ClusterDisks
  private waiting = new Map<string, SegmentKey>()
  private withoutRoom = new Map<string, SegmentKey>()
  private retryAtMs = 0
  private readonly moving = new Map<
    string,
    { readonly key: SegmentKey; readonly sinceMs: number }
  >()
  /** The brokers that can take a replica. Empty unless they are in several zones. */
  private sites: ReadonlyMap<NodeId, Site> = new Map()

  constructor(
    options: ControlOptions,
    brokers: BrokerStatusTracker,
    placer: Placer,
    disks: ClusterDisks,
  ) {
    this.disks = disks
    this.options = options
    this.brokers = brokers
    this.placer = placer
    this.brokersChanged()
  }

  /** The caller then passes all its topics to `observe` again. */
  brokersChanged(): void {
    const eligible = eligibleBrokers(this.brokers)
    const hasZones = new Set(eligible.map(({ rackLabel }) => rackLabel)).size > 1
    this.sites = new Map(hasZones ? eligible.map((site) => [site.node, site]) : [])
    this.waiting.clear()
    this.withoutRoom.clear()
  }

  observe(topic: Topic, before: Topic | undefined): void {
    if (this.sites.size === 0) return
    for (const { range, segment } of changedSegments(topic, before)) {
      if (this.moveOf(topic, segment) === undefined) continue
      const key = { topicId: topic.topicId, range: range.range, segment: storageNumber(segment) }
      this.waiting.set(keyText(key), key)
    }
  }

  tick(nowMs: number): void {
    for (const [text, { key, sinceMs }] of this.moving) {
      const found = findLed(this.options, key)
      if (hasSurplus(found)) continue
      const isDue = found && this.moveOf(found.topic, found.segment)
      // A segment that has changed but needs a further move is already waiting again.
      if (isDue && !this.waiting.has(text) && nowMs - sinceMs < ZONE_MOVE_BEGIN_MS) continue
      this.moving.delete(text)
      if (isDue) this.waiting.set(text, key)
    }
    if (nowMs - this.brokers.stableSinceMs < BROKERS_STABLE_MS) return
    if (this.waiting.size === 0 && nowMs >= this.retryAtMs) {
      this.waiting = this.withoutRoom
      this.withoutRoom = new Map()
      // The random part keeps the retries from always missing this broker's turn.
      const jitter = this.waiting.size === 0 ? 0 : this.options.ports.random.float()
      this.retryAtMs = nowMs + (1 + jitter) * DISK_SEARCH_PAUSE_MS
    }
    let left = EXAMINED_MAX
    for (const [text, key] of this.waiting) {
      if (this.moving.size >= MOVES_MAX || left-- === 0) return
      this.waiting.delete(text)
      if (this.begin(key)) this.moving.set(text, { key, sinceMs: nowMs })
    }
  }

  /** Segments that are unsettled, or have too few or too many replicas, are left to reconcilers. */
  private moveOf({ policy }: Topic, segment: Segment): ZoneMove | undefined {
    const { replicas, state, digest, endEntry } = segment
    if (replicas.length !== policy.replicationFactor) return undefined
    if (state === 'sealed' && (digest === '' || endEntry === 0)) return undefined
    return zoneMove(replicas, this.sites)
  }

  private begin(key: SegmentKey): boolean {
    const { ports } = this.options
    const found = findLed(this.options, key)
    const move = found && this.moveOf(found.topic, found.segment)
    if (found === undefined || move === undefined) return false
    const { replicas: seen, state, bytes = 0 } = found.segment
    const crowded = this.disks.withoutRoom(bytes)
    const to = isHistory(found.segment)
      ? move.to.filter((node) => !crowded.includes(node) && this.disks.mayCopyNow(node, bytes))
      : move.to
    if (to.length === 0) {
      this.withoutRoom.set(keyText(key), key)
      return false
    }
    // The load table counts only open segments, so it would send every sealed one to one broker.
    const replica = to[Math.floor(ports.random.float() * to.length)] as NodeId
    if (state === 'open') {
      this.placer.move({ key, replicas: [...seen.filter((node) => node !== move.from), replica] })
      return true
    }
    ports.log.info('copying a sealed segment to another zone', { ...key, broker: replica })
    this.disks.onCopying(keyText(key), replica, bytes)
    void addReplica(this.options, found, replica)
    return true
  }
}
