// Implements coordinator operations (fence, roll, stage, inspect) on this broker's replicas.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/priority-semaphore.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { EndReason, FenceAnswer, InspectAnswer } from '../../model/segment/ends.ts'
import { placeOfKey, type SegmentKey } from '../../model/segment/key.ts'
import { EntryDigest } from '../../storage/segment/digest.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { RangeRate, ShardAt, StageOrder, UnfitSegment } from '../../wire/peer/segments.ts'
import type { RangeContext } from '../range/context.ts'
import { RangeFollower } from '../range/follower.ts'
import { RangeLeader } from '../range/leader.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { Replicas } from '../range/types.ts'
import type { SegmentRepairer } from '../repair/segment-repairer.ts'
import type { Stager } from '../staging/stager.ts'

/** Limit on concurrent digests. Each reads a whole segment and competes with log writes. */
const DIGESTS_MAX = 2

export interface LocalReplicasOptions {
  readonly context: Pick<RangeContext, 'blockedLeaders' | 'replicaIndex' | 'nodeId' | 'store'>
  readonly runtimes: TopicRuntimes
  readonly stager: Stager
  readonly repairs: SegmentRepairer
  /** This broker's boot count. */
  readonly boot: number
  /** Returns the shard with its locally applied index. */
  shardAt(shard: number): ShardAt
  stopped(): boolean
}

export class LocalReplicas implements Replicas {
  private readonly options: LocalReplicasOptions
  private readonly digesting = new PrioritySemaphore(DIGESTS_MAX)
  private blocksDigested = 0

  constructor(options: LocalReplicasOptions) {
    this.options = options
  }

  /** The local replica whose open segment is `key`, if any. */
  private copyOf({ topicId, range, segment }: SegmentKey): RangeReplica | undefined {
    const copy = this.options.runtimes.get(topicId)?.copyOfRange(range)
    return copy?.key.segment === segment ? copy : undefined
  }

  async fence(key: SegmentKey): Promise<FenceAnswer> {
    const copy = this.copyOf(key)
    if (copy === undefined || copy.status === 'gone') throw notHeld(key)
    // Staging needs the range state. A replica that fails to rebuild it responds as unsure.
    await copy.ensureLoaded()?.catch(() => {})
    if (this.copyOf(key) !== copy) throw notHeld(key)
    if (copy.status === 'live' && copy.state === undefined) {
      throw new EastGuardError('NOT_READY', `${copy.name} cannot be read at the moment`)
    }
    if (!copy.fenced && copy.status === 'live') {
      this.noteFenced(copy)
      await fenceLive(copy)
    }
    if (this.copyOf(key) !== copy) throw notHeld(key)
    const log = copy.log ?? this.options.context.store.find(key)
    const { boot } = this.options
    const heard = copy.role instanceof RangeFollower ? copy.role.segment.answer?.highWatermark : 0
    return {
      boot,
      end: log?.durableEnd ?? 0,
      highWatermark: Math.max(log?.knownHighWatermark ?? 0, heard ?? 0),
      unsure: log?.damage ?? copy.fault?.message,
    }
  }

  /** Reports the fence in lease requests, so that a new coordinator also learns of it. */
  private noteFenced(copy: RangeReplica): void {
    if (copy.fencedHere) return
    copy.fencedHere = true
    this.options.context.replicaIndex.update(copy, copy.role instanceof RangeLeader)
  }

  giveEndAsked(key: SegmentKey, attempt: number, why: EndReason): void {
    const copy = this.copyOf(key)
    if (copy === undefined || copy.open.attempt !== attempt) return
    if (copy.role instanceof RangeLeader) copy.role.roll(why)
  }

  endRefused(key: SegmentKey, code: ErrorCode, text: string): void {
    const role = this.copyOf(key)?.role
    if (role instanceof RangeLeader) role.onRollRejected({ code, message: text })
  }

  resumeQueued(): void {
    for (const leader of this.options.context.blockedLeaders.all()) leader.resumeQueued()
  }

  stage(order: Omit<StageOrder, 'kind'>): void {
    const copy = this.copyOf(order.key)
    if (copy !== undefined) this.options.stager.stage(copy, order)
  }

  async inspect(key: SegmentKey): Promise<InspectAnswer> {
    const found = this.inspectWithoutReading(key)
    return 'kind' in found ? found : await this.digesting.run(() => this.computeDigest(key))
  }

  private async computeDigest(key: SegmentKey): Promise<InspectAnswer> {
    // Check again: the wait for the semaphore may have been long.
    if (this.options.stopped()) throw new EastGuardError('NOT_READY', 'the broker is shutting down')
    const found = this.inspectWithoutReading(key)
    if ('kind' in found) return found
    try {
      const digest = await found.digest(() => this.blocksDigested++)
      return { kind: 'whole', digest, bytes: found.bytes }
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
      this.options.repairs.check(key)
      return { kind: 'damaged', why: error.message }
    }
  }

  /** Returns the response if it needs no disk read; otherwise the log to digest. */
  private inspectWithoutReading(key: SegmentKey): InspectAnswer | SegmentLog {
    const { context, runtimes, repairs } = this.options
    const topic = runtimes.get(key.topicId)?.topic
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    const end = segment?.endEntry
    // Never vouch for a copy that local metadata does not assign here: it may be deleted soon.
    const holds = segment?.replicas.includes(context.nodeId) === true
    if (end === undefined || !holds) throw notHeld(key)
    const log = context.store.find(key)
    repairs.check(key)
    if (log === undefined) {
      return end === 0
        ? { kind: 'whole', digest: new EntryDigest(placeOfKey(key)).hex(), bytes: 0 }
        : repairs.part(key, 0)
    }
    if (log.damage !== undefined) return { kind: 'damaged', why: log.damage }
    // Report only durable entries, since the coordinator may drop another replica as a result.
    if (log.durableEnd < end || !log.sealed) return repairs.part(key, Math.min(log.durableEnd, end))
    return log
  }

  digested(): number {
    return this.blocksDigested
  }

  /** Yields failed replicas, starting with those that block producers. */
  *unfit(): Generator<UnfitSegment> {
    const { blockedLeaders, replicaIndex } = this.options.context
    const waited = new Set<RangeReplica>()
    for (const { copy } of blockedLeaders.all()) {
      if (!replicaIndex.unfit.has(copy)) continue
      waited.add(copy)
      yield unfitSegment(copy, true)
    }
    for (const copy of replicaIndex.unfit) if (!waited.has(copy)) yield unfitSegment(copy, false)
  }

  sampleRates(elapsedMs: number): readonly RangeRate[] {
    return this.options.context.replicaIndex.writes.sample(elapsedMs)
  }

  isActive(shard: number): boolean {
    return this.options.context.replicaIndex.isActive(shard)
  }

  ledShards(): readonly ShardAt[] {
    const { replicaIndex } = this.options.context
    return [...replicaIndex.shards].map((shard) => this.options.shardAt(shard))
  }
}

function unfitSegment(copy: RangeReplica, waited: boolean): UnfitSegment {
  const { key, status, fenced } = copy
  const why = status === 'broken' ? 'damaged' : fenced ? 'restarted' : 'fenced'
  return { key, why, waited }
}

async function fenceLive(copy: RangeReplica): Promise<void> {
  const { role } = copy
  // Capture the segment now: the role may move to the next one during the await.
  const follower = role instanceof RangeFollower ? role.segment : undefined
  if (role instanceof RangeLeader) role.fence()
  follower?.fence()
  await copy.openLog().fence()
  follower?.onFenceDurable()
}

function notHeld({ topicId, range, segment }: SegmentKey): EastGuardError {
  const what = `segment ${segment} of range ${range} of the topic with the id ${topicId}`
  return new EastGuardError('METADATA_CONFLICT', `this broker has no replica of ${what}`)
}
