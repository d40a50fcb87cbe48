// Repairs local copies of sealed segments that are missing, incomplete or damaged. A verified
// segment is copied as a file where possible. Otherwise, entries are copied from other replicas or
// from the holders of the tail (docs/internals/replication.md).
//
//   topic change, seal or inspection ──> check ──> copy, a few segments at a time ──> complete
//                                                    ^               │
//                                                    └── back-off ───┘ no source available
//
// A request to a broker whose link is down fails at once, and only starts to reconnect. A new
// connection to a source therefore ends the back-off.

import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { Scope } from '../../base/scope.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../model/limits.ts'
import type { InspectAnswer } from '../../model/segment/ends.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { keyText, type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import type { Timer } from '../../ports/clock.ts'
import type { LogFields } from '../../ports/log.ts'
import type { SegmentLog, Throttle } from '../../storage/types.ts'
import { entriesBytes } from '../../wire/data/entries.ts'
import { changedSegments } from '../metadata/changed-segments.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'
import { isPastForcedEnd } from '../range/segment-sealer.ts'
import type { FileCopier, FileCopy } from './file-copier.ts'
import type { RepairClient } from './repair-transfer.ts'
import type { Replacements } from './replacements.ts'
import { REPAIR_RETRY_MS_MAX, REPAIR_RETRY_MS_MIN } from './timings.ts'

type RepairerDeps = Pick<
  RangeContext,
  'budget' | 'clock' | 'log' | 'metadata' | 'nodeId' | 'rangeLog' | 'seals' | 'store'
>

const COPIES_MAX = 2
/**
 * Many tiny segments are copied at once, so that they share frames and WAL syncs. The number stays
 * below the 16 requests that a source serves per peer.
 */
const TINY_COPIES_MAX = 12
const CHUNK_BYTES = 4 * 1024 * 1024
/**
 * The fetch size for a tiny copy. It bounds the memory if the segment turns out to have large
 * entries.
 */
const TINY_CHUNK_BYTES = 4 * TINY_SEGMENT_BYTES_MAX
/**
 * While clients are being delayed, a repair writes at most this much per WAL sync, because the
 * clients' entries wait for the same sync.
 */
const YIELDING_INSTALL_BYTES = 512 * 1024

/** Jobs that wait for one of a limited number of slots. */
interface CopyQueue {
  readonly ready: Set<RepairJob>
  freeSlots: number
}

interface RepairJob extends FileCopy {
  readonly queue: CopyQueue
  /** The cause. Logged on completion with `copied` and `sources`, which span all attempts. */
  readonly reason: string
  copied: number
  readonly sources: Set<NodeId>
  retryMs: number
  /** Set during the back-off. */
  retry?: Timer | undefined
}

interface Fetched {
  readonly source: NodeId
  readonly entries: readonly Entry[]
}

export class SegmentRepairer {
  private readonly context: RepairerDeps
  private readonly repairClient: RepairClient
  private readonly files: FileCopier
  private readonly jobs = new Map<string, RepairJob>()
  /** Copies that lack entries, but have no job until their seal is written. */
  private readonly sealing = new Map<string, SegmentKey>()
  private readonly large: CopyQueue = { ready: new Set(), freeSlots: COPIES_MAX }
  private readonly tiny: CopyQueue = { ready: new Set(), freeSlots: TINY_COPIES_MAX }
  /** Total number of entries copied in this boot. */
  private copied = 0
  /** Entries received from other replicas, whether to verify or to copy them. */
  fetched = 0
  private progressMs = 0
  private readonly replacements: Replacements
  private readonly scope: Scope

  constructor(
    scope: Scope,
    context: RepairerDeps,
    repairClient: RepairClient,
    replacements: Replacements,
    files: FileCopier,
  ) {
    this.files = files
    this.replacements = replacements
    this.context = context
    this.repairClient = repairClient
    this.scope = scope
    repairClient.onConnected = (node) => this.retryFrom(node)
  }

  get pendingCount(): number {
    return this.jobs.size
  }

  /** How long copies have been pending without any of them advancing. */
  get stalledMs(): number {
    return this.jobs.size === 0 ? 0 : this.context.clock.monotonic() - this.progressMs
  }

  /** The sealed segments of which this broker should have a complete copy, but does not. */
  incomplete(): readonly Segment[] {
    const keys = [...this.sealing.values(), ...Array.from(this.jobs.values(), ({ key }) => key)]
    return keys
      .flatMap((key) => this.segmentOf(key) ?? [])
      .filter(({ replicas }) => replicas.includes(this.context.nodeId))
  }

  onTopicChanged(topic: Topic, before: Topic | undefined): void {
    const { topicId } = topic
    for (const { range, segment } of changedSegments(topic, before)) {
      if (segment.endEntry === undefined) continue
      this.checkSegment({ topicId, range: range.range, segment: storageNumber(segment) }, segment)
    }
  }

  /** Checks the local copy and queues a repair if it needs one. */
  check(key: SegmentKey): void {
    this.sealing.delete(keyText(key))
    const segment = this.segmentOf(key)
    if (segment !== undefined) this.checkSegment(key, segment)
  }

  /** The inspection result for a copy that has only the entries below `end`. */
  partialAnswer(key: SegmentKey, end: number): InspectAnswer {
    const job = this.jobs.get(keyText(key))
    // A file's entries count only once all have arrived, so `ahead` shows its progress too.
    const waits = job !== undefined && (job.queue.ready.has(job) || this.files.isRunning(job))
    return waits ? { kind: 'part', end, ahead: this.copied } : { kind: 'part', end }
  }

  /**
   * The digest of a copy that was verified as it arrived, a moment ago. One that may become the only
   * copy has to be read back instead, because no other could repair a faulty write.
   */
  proofOfCopy(log: SegmentLog): string | undefined {
    const { digest, replicas = [] } = this.segmentOf(log.key) ?? {}
    const isProven = this.files.isJustCopied(log) && log.verifier.fault === undefined
    const topic = ifPresent(this.context.metadata.topic(log.key.topicId))
    const keepsOther =
      (topic?.policy.replicationFactor ?? 1) > 1 &&
      replicas.length > 2 &&
      this.files.hasLastingSource(replicas)
    return isProven && keepsOther ? digest : undefined
  }

  private segmentOf({ topicId, range, segment }: SegmentKey): Segment | undefined {
    const topic = ifPresent(this.context.metadata.topic(topicId))
    const found = topic === undefined ? undefined : rangeByNumber(topic, range)
    return found === undefined ? undefined : segmentByNumber(found, segment)
  }

  private checkSegment(key: SegmentKey, segment: Segment): void {
    const { nodeId, store, seals } = this.context
    const { endEntry, replicas } = segment
    if (endEntry === undefined || !replicas.includes(nodeId)) return
    const log = store.find(key)
    if (log !== undefined && !log.sealed && !isLost(log, endEntry)) {
      if (log.durableEnd < endEntry) this.sealing.set(keyText(key), key)
      // The sealer triggers another check when it finishes.
      if (!seals.has(key)) seals.seal(key, log, endEntry)
      return
    }
    // A compacted segment that was recovered before its job committed has no high watermark yet.
    if (segment.generation !== undefined && isComplete(log, endEntry)) log?.advance(endEntry)
    if (isComplete(log, endEntry) || this.sources(segment).length === 0) return
    const text = keyText(key)
    if (this.jobs.has(text)) return
    const topic = ifPresent(this.context.metadata.topic(key.topicId))
    const job: RepairJob = {
      key,
      queue: isTinyCopy(segment, log, topic && batchBytesMax(topic.policy))
        ? this.tiny
        : this.large,
      reason: repairReason(log, endEntry),
      copied: 0,
      sources: new Set(),
      retryMs: REPAIR_RETRY_MS_MIN,
      transfers: 0,
      verified: 0,
      invalid: new Map(),
      isNeeded: () =>
        !this.scope.stopped && this.segmentOf(key)?.replicas.includes(nodeId) === true,
      onVerified: (entries) => {
        this.progressMs = this.context.clock.monotonic()
        this.copied += entries
        this.fetched += entries
      },
    }
    if (this.jobs.size === 0) this.progressMs = this.context.clock.monotonic()
    this.jobs.set(text, job)
    this.enqueue(job)
  }

  /** The other replicas and the tail holders, which may include this broker. */
  private sources({ replicas, tail }: Segment): readonly NodeId[] {
    const { nodeId } = this.context
    const others = replicas.filter((node) => node !== nodeId)
    return [...others, ...(tail?.holders ?? [])]
  }

  private retryFrom(source: NodeId): void {
    for (const job of Array.from(this.jobs.values())) {
      const segment = this.segmentOf(job.key)
      if (segment === undefined || !this.sources(segment).includes(source)) continue
      job.retryMs = REPAIR_RETRY_MS_MIN
      if (job.retry !== undefined) this.enqueue(job)
    }
  }

  private enqueue(job: RepairJob): void {
    job.retry?.cancel()
    job.retry = undefined
    assert(!job.queue.ready.has(job), 'a repair is queued once')
    job.queue.ready.add(job)
    this.pump(job.queue)
  }

  private pump(queue: CopyQueue): void {
    for (const job of queue.ready) {
      if (queue.freeSlots === 0 || this.scope.stopped) return
      queue.ready.delete(job)
      queue.freeSlots--
      assert(queue.freeSlots >= 0, 'no more repairs run than their queue has slots')
      void this.run(job)
    }
  }

  private async run(job: RepairJob): Promise<void> {
    const { key } = job
    const { log } = this.context
    let done = false
    try {
      done = (await this.copyFile(job)) ?? (await this.copyEntries(job))
    } catch (error) {
      log.warn('a segment could not be repaired and will be tried again', {
        ...this.logFields(key),
        err: error,
      })
    }
    assert(this.jobs.get(keyText(key)) === job, 'a segment has one repair at a time')
    job.queue.freeSlots++
    if (done || this.scope.stopped) this.jobs.delete(keyText(key))
    else {
      job.retry = this.scope.after(job.retryMs, () => this.enqueue(job))
      job.retryMs = Math.min(REPAIR_RETRY_MS_MAX, 2 * job.retryMs)
    }
    this.pump(job.queue)
  }

  /** Like `copyEntries`. Undefined if that has to do the work. */
  private async copyFile(job: RepairJob): Promise<boolean | undefined> {
    const segment = this.segmentOf(job.key)
    if (segment === undefined || job.queue === this.tiny || !this.files.suits(job, segment))
      return undefined
    // A damaged copy may turn out to be intact, or may have to make room for its replacement.
    const isDamaged = this.context.store.find(job.key)?.damage !== undefined
    const outcome = await this.scope
      .track(this.files.copy(job, segment))
      .catch((error: unknown) => {
        if (!hasCode(error, 'STORAGE_FULL')) throw error
        if (!isDamaged && !this.hasRoomToComplete(job.key, segment)) throw error
        return 'unsuitable' as const
      })
    if (outcome === 'unsuitable') return undefined
    if (outcome === 'unavailable') return isDamaged ? undefined : !job.isNeeded()
    job.copied = segment.endEntry ?? 0
    job.sources.add(outcome.source)
    this.onRepaired(job)
    return true
  }

  /** Whether there is a partial copy whose missing entries fit on the disk. */
  private hasRoomToComplete(key: SegmentKey, { bytes = 0 }: Segment): boolean {
    const { store } = this.context
    const log = store.find(key)
    return log !== undefined && log.end > 0 && bytes - log.bytes <= store.roomBytes
  }

  /** Returns true if the copy is complete or no longer needed, and false to retry later. */
  private async copyEntries(job: RepairJob): Promise<boolean> {
    const { store } = this.context
    const { key } = job
    for (;;) {
      const segment = this.segmentOf(key)
      if (this.scope.stopped || segment?.endEntry === undefined) return true
      if (!segment.replicas.includes(this.context.nodeId)) return true
      const { endEntry } = segment
      const found = store.find(key)
      if (found !== undefined && found.damage === undefined && isPastForcedEnd(found, endEntry)) {
        const hasSource = (): Promise<boolean> => this.hasCompleteSource(key, segment)
        if (await this.replacements.discardIf(key, hasSource, () => this.openCopy(key, endEntry)))
          continue
        return false
      }
      if (
        found !== undefined &&
        isLost(found, endEntry) &&
        !(await this.hasCompleteSource(key, segment))
      ) {
        // An operator may have forced the end to a point before the damage.
        if (
          !(await mayBeWhole(found, endEntry, (bytes) => this.afterStep(bytes))) ||
          !(await store.clearDamageIfIntact(key, endEntry))
        )
          return false
        this.context.log.info('a damaged segment is intact up to its end, and is served again', {
          ...this.logFields(key),
        })
      }
      const log = await this.openCopy(key, segment.endEntry)
      if (log === undefined) continue
      if (isComplete(log, segment.endEntry)) {
        this.onRepaired(job)
        return true
      }
      const fetched = await this.fetch(job, segment, log.end)
      if (fetched === undefined) return false
      await this.install(job, log, fetched)
    }
  }

  private async install(
    job: RepairJob,
    log: SegmentLog,
    { source, entries }: Fetched,
  ): Promise<void> {
    const { store, budget, clock } = this.context
    for (let at = 0; at < entries.length && store.find(job.key) === log && !this.scope.stopped; ) {
      const step = firstEntries(
        entries.slice(at),
        budget.isYielding ? YIELDING_INSTALL_BYTES : Infinity,
      )
      assert(step.length > 0, 'each step of a repair installs at least one entry')
      at += step.length
      await this.waitForCapacity(step)
      await log.install(step)
      this.progressMs = clock.monotonic()
      this.copied += step.length
      job.copied += step.length
      job.sources.add(source)
      // A small repair does not wait for the budget, because consumers may be waiting for the few
      // entries that a replica lacks after a fail-over.
      const bytes = entriesBytes(step)
      const isSmall = job.queue === this.tiny && bytes <= TINY_SEGMENT_BYTES_MAX
      await budget.spend('repair', bytes, isSmall ? 0 : Infinity)
    }
  }

  private logFields(key: SegmentKey): LogFields {
    return { topic: ifPresent(this.context.metadata.topic(key.topicId))?.name, ...key }
  }

  private onRepaired(job: RepairJob): void {
    const { key, reason, copied, sources } = job
    this.files.reportInvalidSources(job)
    if (copied === 0) return
    this.context.rangeLog.write('info', `a segment was repaired: ${reason}`, () => {
      return { ...this.logFields(key), entries: copied, sources: [...sources] }
    })
  }

  /**
   * True when another replica can serve every entry. Until then a damaged copy is kept: the others
   * may be incomplete, or damaged in places where this copy is intact.
   */
  private async hasCompleteSource(
    key: SegmentKey,
    { endEntry = 0, replicas }: Segment,
  ): Promise<boolean> {
    if (endEntry === 0) return true
    for (const node of replicas) {
      const last = await this.ask(node, key, undefined, endEntry - 1, endEntry)
      if (last.length > 0 && (await this.servesAll(node, key, endEntry - 1))) return true
    }
    return false
  }

  private async servesAll(node: NodeId, key: SegmentKey, below: number): Promise<boolean> {
    for (let from = 0; from < below; ) {
      const entries = await this.ask(node, key, undefined, from, below)
      if (entries.length === 0 || this.scope.stopped) return false
      from += entries.length
      this.progressMs = this.context.clock.monotonic()
      await this.afterStep(entriesBytes(entries))
    }
    return true
  }

  /**
   * Returns the sealed log to copy into. A damaged copy is discarded instead and undefined is
   * returned; the caller must have verified that another replica is complete.
   */
  private async openCopy(key: SegmentKey, end: number): Promise<SegmentLog | undefined> {
    const { store, log } = this.context
    const found = store.find(key)
    if (found !== undefined && isLost(found, end)) {
      log.warn('replacing a damaged segment from other replicas', {
        ...this.logFields(key),
        damage: found.damage ?? 'the copy extends past the sealed end',
      })
      await store.quarantine(key, end)
      await store.replaceSegment(key)
      return undefined
    }
    if (found !== undefined) {
      if (!found.sealed) await found.seal(end)
      return found
    }
    const created = store.create(key, { durable: () => {} })
    await created.seal(end)
    return created
  }

  /** Fetches the next entries from the first source that has them. */
  private async fetch(
    { key, invalid }: RepairJob,
    segment: Segment,
    from: number,
  ): Promise<Fetched | undefined> {
    const { endEntry = 0, replicas, tail } = segment
    const { nodeId } = this.context
    if (tail !== undefined && from >= tail.from) {
      const own = tail.holders.includes(nodeId) ? await this.ownTail(key, tail.token) : undefined
      const missing = own?.filter(({ entryNumber }) => entryNumber >= from) ?? []
      // Copy the batches: as views, they would keep the whole tail buffer alive.
      const copies = missing.map((entry) => ({ ...entry, batch: entry.batch.slice() }))
      if (copies.length > 0) return { source: nodeId, entries: copies }
      for (const node of tail.holders) {
        const entries = await this.ask(node, key, tail.token, from, endEntry)
        if (entries.length > 0) return { source: node, entries }
      }
    }
    // A source serves nothing once it has met its damage. So the one whose damage comes last goes
    // first, and the others can continue from there.
    const validEnd = (node: NodeId): number => invalid.get(node) ?? endEntry + 1
    for (const node of replicas.toSorted((a, b) => validEnd(b) - validEnd(a))) {
      const entries = await this.ask(node, key, undefined, from, endEntry)
      if (entries.length > 0) return { source: node, entries }
    }
    return undefined
  }

  /** Loads the local tail. A damaged one counts as missing, so that other holders are tried. */
  private async ownTail(key: SegmentKey, token: string): Promise<readonly Entry[] | undefined> {
    const { store, log } = this.context
    try {
      return await store.loadTail(key, token)
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
      log.error('a tail that is kept for repair is damaged', {
        ...this.logFields(key),
        token,
        err: error,
      })
      return undefined
    }
  }

  private async ask(
    node: NodeId,
    key: SegmentKey,
    token: string | undefined,
    from: number,
    below: number,
  ): Promise<readonly Entry[]> {
    if (node === this.context.nodeId) return []
    const isTiny = this.jobs.get(keyText(key))?.queue === this.tiny
    const bytesMax = isTiny ? TINY_CHUNK_BYTES : CHUNK_BYTES
    try {
      const entries = await this.repairClient.fetch(node, key, token, from, below, bytesMax)
      const dense = entries.every((entry, i) => entry.entryNumber === from + i)
      if (dense) this.fetched += entries.length
      return dense ? entries : []
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      return []
    }
  }

  /**
   * Waits for capacity in the log store, so that repair obeys the same back-pressure as produce.
   */
  private async waitForCapacity(entries: readonly Entry[]): Promise<void> {
    let bytes = 0
    for (const { batch } of entries) bytes += batch.length
    for (;;) {
      if (this.scope.stopped || this.context.store.capacity(bytes) === 'ok') return
      await this.scope.sleep(REPAIR_RETRY_MS_MIN)
    }
  }

  private afterStep(bytes: number): Promise<void> {
    return this.scope.wait(this.context.budget.afterStep('repair', bytes))
  }
}

/** The leading entries that fit in `bytesMax`, but at least one, so that the copy advances. */
function firstEntries(entries: readonly Entry[], bytesMax: number): readonly Entry[] {
  let bytes = 0
  const end = entries.findIndex(({ batch }, i) => (bytes += batch.length) > bytesMax && i > 0)
  return end < 0 ? entries : entries.slice(0, end)
}

function isTinyCopy(
  { bytes, endEntry = 0 }: Segment,
  log: SegmentLog | undefined,
  entryBytesMax: number = CHUNK_BYTES,
): boolean {
  if (log !== undefined && isLost(log, endEntry)) return false
  if (bytes !== undefined) return bytes - (log?.bytes ?? 0) <= TINY_SEGMENT_BYTES_MAX
  // The metadata has no size for a segment that is not verified yet, so each missing entry is
  // assumed to have the maximum size. A replica rarely lacks more than a few.
  return (endEntry - (log?.end ?? 0)) * entryBytesMax <= CHUNK_BYTES
}

/** True if the copy must be replaced rather than completed. */
function isLost(log: SegmentLog, end: number): boolean {
  return log.damage !== undefined || isPastForcedEnd(log, end)
}

/**
 * Whether a damaged copy may be intact up to `end`. A fault in the file counts even while the cache
 * or an open handle can still serve the entries.
 */
async function mayBeWhole(log: SegmentLog, end: number, throttle: Throttle): Promise<boolean> {
  if (log.durableEnd < end) return false
  if ((log.verifier.fault?.validEntries ?? 0) === 0) await log.verifier.verify(throttle)
  return (log.verifier.fault?.validEntries ?? end) >= end
}

function repairReason(log: SegmentLog | undefined, end: number): string {
  if (log === undefined) return 'it was missing'
  if (log.damage !== undefined) return 'it was damaged'
  return isPastForcedEnd(log, end)
    ? 'it went beyond the end'
    : `it had ${log.end} of ${end} entries`
}

function isComplete(log: SegmentLog | undefined, end: number): boolean {
  if (log === undefined) return end === 0
  return log.damage === undefined && log.sealed && log.durableEnd >= end
}
