// Implements coordinator operations (fence, roll, stage, inspect) on this broker's replicas.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import type { Scope } from '../../base/scope.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../model/limits.ts'
import type { EndReason, FenceAnswer, InspectAnswer } from '../../model/segment/ends.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { DiskError } from '../../ports/disk.ts'
import { contentsOf } from '../../storage/segment/digest.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { RangeRate, ShardAt, StageOrder, UnfitSegment } from '../../wire/peer/segments.ts'
import { clusterLevel } from '../metadata/feature-level.ts'
import type { RangeContext } from '../range/context.ts'
import { RangeFollower } from '../range/follower.ts'
import { RangeLeader } from '../range/leader.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { Replicas, WorkSample } from '../range/types.ts'
import type { SegmentRepairer } from '../repair/segment-repairer.ts'
import type { Stager } from '../staging/stager.ts'

/** Limit on concurrent digests. Each reads a whole segment and competes with log writes. */
const DIGESTS_MAX = 2

export interface LocalReplicasOptions {
  readonly context: Pick<
    RangeContext,
    | 'blockedLeaders'
    | 'budget'
    | 'clock'
    | 'log'
    | 'metadata'
    | 'replicaIndex'
    | 'nodeId'
    | 'store'
    | 'ticker'
    | 'work'
  >
  readonly runtimes: TopicRuntimes
  readonly stager: Stager
  readonly repairs: SegmentRepairer
  /** This broker's boot count. */
  readonly boot: number
  /** Returns the shard with its locally applied index. */
  shardAt(shard: number): ShardAt
  readonly scope: Scope
}

export class LocalReplicas implements Replicas {
  private readonly options: LocalReplicasOptions
  private readonly digesting = new PrioritySemaphore(DIGESTS_MAX)
  /**
   * Hashes the entries that no flush has hashed yet, one segment at a time, because a restart seals
   * many such segments at once.
   */
  private readonly hashing = new PrioritySemaphore(1)
  private blocksDigested = 0
  private readonly answered = new WeakSet<SegmentLog>()

  constructor(options: LocalReplicasOptions) {
    this.options = options
  }

  /** The local replica whose open segment is `key`, if any. */
  private replicaOf({ topicId, range, segment }: SegmentKey): RangeReplica | undefined {
    const replica = this.options.runtimes.get(topicId)?.replicaOfRange(range)
    return replica?.key.segment === segment ? replica : undefined
  }

  async fence(key: SegmentKey): Promise<FenceAnswer> {
    const replica = this.replicaOf(key)
    if (replica === undefined || replica.status === 'gone') throw notReplicaError(key)
    // Staging needs the range state. A replica that fails to rebuild it responds as unsure.
    await replica.ensureLoaded()?.catch(() => {})
    if (this.replicaOf(key) !== replica) throw notReplicaError(key)
    if (replica.status === 'live' && replica.state === undefined) {
      throw new EastGuardError('NOT_READY', `${replica.name} cannot be read at the moment`)
    }
    if (!replica.fenced && replica.status === 'live') {
      this.reportFenced(replica)
      await fenceLive(replica)
    }
    if (this.replicaOf(key) !== replica) throw notReplicaError(key)
    const { boot, context } = this.options
    const log = replica.log ?? context.store.find(key)
    const leaderHighWatermark =
      replica.role instanceof RangeFollower ? replica.role.segment.answer?.highWatermark : 0
    const unsure = log?.damage ?? replica.fault?.message
    const answer = {
      boot,
      end: log?.durableEnd ?? 0,
      highWatermark: Math.max(log?.knownHighWatermark ?? 0, leaderHighWatermark ?? 0),
      unsure,
    }
    const reportsRestart =
      replica.fenced && unsure === undefined && clusterLevel(context.metadata) >= FEATURE_LEVEL_6
    return reportsRestart ? { hasRestarted: true, ...answer } : answer
  }

  async countIntact(key: SegmentKey): Promise<number> {
    const { context } = this.options
    const log = context.store.find(key)
    if (log === undefined) return 0
    try {
      return await log.verifier.countValid()
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      // Too high a count cannot be staged, whereas too low a count would discard entries.
      const text = 'could not count the intact entries of a copy, so force-end shows all of them'
      context.log.warn(text, { ...key, why: error.message })
      return log.durableEnd
    }
  }

  /** Reports the fence in lease requests, so that a new coordinator also learns of it. */
  private reportFenced(replica: RangeReplica): void {
    if (replica.fencedHere) return
    replica.fencedHere = true
    this.options.context.replicaIndex.update(replica, replica.role instanceof RangeLeader)
  }

  requestRoll(key: SegmentKey, attempt: number, why: EndReason): void {
    const replica = this.replicaOf(key)
    if (replica === undefined || replica.open.attempt !== attempt) return
    if (replica.role instanceof RangeLeader) replica.role.roll(why)
  }

  onRollRefused(key: SegmentKey, code: ErrorCode, text: string): void {
    const role = this.replicaOf(key)?.role
    if (role instanceof RangeLeader) role.onRollRejected({ code, message: text })
  }

  resumeQueued(): void {
    this.options.context.blockedLeaders.resume()
  }

  onNewCoordinator(isAffected: (key: SegmentKey) => boolean): void {
    this.options.context.ticker.onNewCoordinator(isAffected)
  }

  stage(order: Omit<StageOrder, 'kind'>): void {
    const replica = this.replicaOf(order.key)
    if (replica !== undefined) this.options.stager.stage(replica, order)
  }

  async inspect(key: SegmentKey): Promise<InspectAnswer> {
    const found = this.inspectWithoutReading(key)
    if ('kind' in found) return found
    const digest = this.mayAnswerFromMemory(found)
      ? await this.knownDigest(found)
      : this.options.repairs.proofOfCopy(found)
    if (digest !== undefined) return { kind: 'whole', digest, bytes: found.bytes }
    // A tiny segment skips the semaphore, because it takes at most one read and coordinators
    // already limit their inspections.
    if (found.bytes <= TINY_SEGMENT_BYTES_MAX) return await this.computeDigest(key)
    return await this.digesting.run(() => this.computeDigest(key))
  }

  /**
   * Whether an inspection may be answered without reading the file. That is safe only if the
   * coordinator merely records the digest: an answer that may let it drop another copy must come
   * from the disk. A coordinator inspects again before a drop.
   */
  private mayAnswerFromMemory(log: SegmentLog): boolean {
    const { context } = this.options
    // The local metadata may lag, so a repeated request always reads the file.
    if (this.answered.has(log)) return false
    const { topic, segment } = this.assigned(log.key)
    const { replicas, digest } = segment
    if (digest !== '' || replicas.length > topic.policy.replicationFactor) return false
    return replicas.every((node) => context.metadata.state.nodes.get(node)?.role === 'member')
  }

  /**
   * The digest that the log has computed in memory. Returns undefined if that fails, and the caller
   * then reads the file.
   */
  private async knownDigest(log: SegmentLog): Promise<string | undefined> {
    const paced = (): Promise<string | undefined> =>
      log.knownDigest((bytes) => this.afterStep('flush', bytes))
    const known = log.bytes <= TINY_SEGMENT_BYTES_MAX ? log.knownDigest() : this.hashing.run(paced)
    const digest = await known.catch((error: unknown) => {
      if (!(error instanceof EastGuardError)) throw error
      return undefined
    })
    this.answered.add(log)
    return digest
  }

  private async computeDigest(key: SegmentKey): Promise<InspectAnswer> {
    // Check again: the wait for the semaphore may have been long.
    if (this.options.scope.stopped)
      throw new EastGuardError('NOT_READY', 'the broker is shutting down')
    const found = this.inspectWithoutReading(key)
    if ('kind' in found) return found
    try {
      const digest = await found.digest(
        () => this.blocksDigested++,
        (bytes) =>
          found.bytes <= TINY_SEGMENT_BYTES_MAX
            ? Promise.resolve()
            : this.afterStep('digest', bytes),
      )
      return { kind: 'whole', digest, bytes: found.bytes }
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
      this.options.repairs.check(key)
      return { kind: 'damaged', why: error.message }
    }
  }

  /** Throws unless the segment is sealed and has a replica here. */
  private assigned(key: SegmentKey): { topic: Topic; segment: Segment; end: number } {
    const { context, runtimes } = this.options
    const topic = runtimes.get(key.topicId)?.topic
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    // Never vouch for a copy that local metadata does not assign here: it may be deleted soon.
    if (
      topic === undefined ||
      segment?.endEntry === undefined ||
      !segment.replicas.includes(context.nodeId)
    )
      throw notReplicaError(key)
    return { topic, segment, end: segment.endEntry }
  }

  /** Returns the response if it needs no disk read; otherwise the log to digest. */
  private inspectWithoutReading(key: SegmentKey): InspectAnswer | SegmentLog {
    const { context, repairs } = this.options
    const { end } = this.assigned(key)
    const log = context.store.find(key)
    repairs.check(key)
    if (log === undefined) {
      return end === 0
        ? { kind: 'whole', ...contentsOf(segmentRefOf(key), []) }
        : repairs.partialAnswer(key, 0)
    }
    if (log.damage !== undefined) return { kind: 'damaged', why: log.damage }
    // Report only durable entries, since the coordinator may drop another replica as a result.
    if (log.durableEnd < end || !log.sealed)
      return repairs.partialAnswer(key, Math.min(log.durableEnd, end))
    return log
  }

  digestedBlocks(): number {
    return this.blocksDigested
  }

  unfitSegments(limit: number): readonly UnfitSegment[] {
    const { unfit, awaited } = this.options.context.replicaIndex
    const urgent = awaited.next(limit)
    const others = unfit.next(limit).filter((replica) => !awaited.has(replica))
    return [...urgent, ...others].map((replica) => unfitSegment(replica, awaited.has(replica)))
  }

  sampleRates(elapsedMs: number): readonly RangeRate[] {
    return this.options.context.replicaIndex.writes.sample(elapsedMs)
  }

  sampleWork(elapsedMs: number): WorkSample | undefined {
    return this.options.context.work.sample(elapsedMs)
  }

  isActive(shard: number): boolean {
    return this.options.context.replicaIndex.isActive(shard)
  }

  ledShards(among?: Iterable<number>): readonly ShardAt[] {
    const { replicaIndex } = this.options.context
    const shards = among
      ? [...among].filter((shard) => replicaIndex.leadsIn(shard))
      : [...replicaIndex.shards]
    return shards.map((shard) => this.options.shardAt(shard))
  }

  private afterStep(kind: 'digest' | 'flush', bytes: number): Promise<void> {
    const { scope, context } = this.options
    return scope.wait(context.budget.afterStep(kind, bytes))
  }
}

function unfitSegment(replica: RangeReplica, waited: boolean): UnfitSegment {
  const { key, status, fenced } = replica
  const why = status === 'broken' ? 'damaged' : fenced ? 'restarted' : 'fenced'
  return { key, why, waited }
}

async function fenceLive(replica: RangeReplica): Promise<void> {
  const { role } = replica
  // Capture the segment now: the role may move to the next one during the await.
  const follower = role instanceof RangeFollower ? role.segment : undefined
  if (role instanceof RangeLeader) role.fence()
  follower?.fence()
  await replica.openLog().fence()
  follower?.onFenceDurable()
}

function notReplicaError({ topicId, range, segment }: SegmentKey): EastGuardError {
  const what = `segment ${segment} of range ${range} of the topic with the id ${topicId}`
  return new EastGuardError('METADATA_CONFLICT', `this broker has no replica of ${what}`)
}
