// Uploads this broker's copy of a settled segment, when a range leader or a backup asks for it.
//
//   read by partition ──> parts and index ──> digest equals the settled one ──> RecordUpload
//
// A damaged upload is rewritten under its own id, which also repairs the backups that name it. That
// needs the same entries in the same places. Otherwise, or if it does not help, a new upload replaces it.

import * as z from 'zod'
import { assert } from '../../../base/assert.ts'
import { EMPTY, equalBytes, toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import type { Scope } from '../../../base/scope.ts'
import { backoffMs, waitAtMost } from '../../../base/timing.ts'
import { endOffsetsOf, rangeByNumber, segmentByNumber } from '../../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../../core/metadata/types.ts'
import { isHole } from '../../../model/batch/hole.ts'
import { type MemoryLimits, transfersAtOnce } from '../../../model/memory-limits.ts'
import { keyText, segmentRefOf } from '../../../model/segment/key.ts'
import { UPLOAD_ID_BYTES, type Upload } from '../../../model/segment/upload.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { damageKey, indexKey, uploadLocation } from '../../../storage/remote/keys.ts'
import { RemoteIndex } from '../../../storage/remote/remote-index.ts'
import { damagedKey, isDamage, isNotFound } from '../../../storage/remote/remote-segment.ts'
import { RemoteWriter } from '../../../storage/remote/remote-writer.ts'
import type { SegmentLog } from '../../../storage/types.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { throwIfStopped } from '../../common/errors.ts'
import type { BrokerPorts, ObjectStoreSettings } from '../../common/options.ts'
import type { RangeContext } from '../../range/context.ts'
import { isPastForcedEnd } from '../../range/segment-sealer.ts'
import { endOf } from '../../read/committed.ts'
import { JSON_TOPIC_ID, json } from '../../rpc/json.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import { pace } from '../jobs/pace.ts'
import { RequestedJobs } from '../jobs/runner.ts'
import { asBrokerError, type StoreConnection } from '../store/store-connection.ts'
import { UploadDeadline } from '../store/upload-deadline.ts'
import { TRANSFER_POLL_MS, TRANSFER_RETRY_MS_MAX, TRANSFER_RETRY_MS_MIN } from '../timings.ts'
import type { UploadChecker } from './upload-checker.ts'

/** An upload reads this much in one turn of the event loop. */
const READ_BYTES = 256 * 1024
/** The memory that the upload of a large segment can need. */
const LARGE_BYTES = 32 * MIB
const SMALL_MAX = 8
const SMALL_BYTES_MAX = MIB
const JOBS_MAX = 256
const PUT_ATTEMPTS = 3
const PUT_RETRY_MS = 200

const REQUEST = z.object({
  key: z.object({ topicId: JSON_TOPIC_ID, range: z.number(), segment: z.number() }),
  /** The id of a damaged upload, or empty. */
  replaces: z.string(),
})

export type UploadRequest = z.infer<typeof REQUEST>

export const UPLOAD_SEGMENT = {
  name: 'tiering.upload',
  request: json(REQUEST),
  response: json(z.object({ isDone: z.boolean(), bytes: z.number() })),
}

interface Dependencies {
  readonly scope: Scope
  readonly budget: BackgroundBudget
  readonly context: Pick<RangeContext, 'damaged' | 'metadata' | 'nodeId' | 'store'>
  readonly ports: BrokerPorts
  readonly calls: PeerCalls
  readonly limits: MemoryLimits
  readonly connection: StoreConnection
  readonly checker: UploadChecker
  readonly settings: Pick<ObjectStoreSettings, 'abandonedMs'>
}

interface Progress {
  isDone: boolean
  bytes: number
}

interface LocalCopy {
  readonly topic: Topic
  readonly range: Range
  readonly segment: Segment
  readonly log: SegmentLog
}

export class Uploader {
  private readonly deps: Dependencies
  private readonly jobs: RequestedJobs<Progress>
  /** Copies that differ from their settled segments. Another replica has to upload those. */
  private readonly differing = new WeakSet<SegmentLog>()
  private readonly attempts = new WeakMap<SegmentLog, UploadAttempt>()
  private readonly large: PrioritySemaphore
  private readonly small = new PrioritySemaphore(SMALL_MAX)

  constructor(deps: Dependencies) {
    this.deps = deps
    this.jobs = new RequestedJobs(deps.scope, { runningMax: JOBS_MAX, endedMax: 0 })
    this.large = new PrioritySemaphore(transfersAtOnce(deps.limits, LARGE_BYTES))
  }

  serve(): void {
    this.deps.calls.register(UPLOAD_SEGMENT, (request) => this.poll(request))
  }

  private async poll(request: UploadRequest): Promise<Progress> {
    const { scope } = this.deps
    const job = this.jobs.findOrStart('upload', keyText(request.key), () => {
      const progress = { isDone: false, bytes: 0 }
      return { progress, done: scope.track(this.run(request, progress)) }
    })
    await waitAtMost(scope.clock, TRANSFER_POLL_MS, job.done)
    return job.progress
  }

  private async run(request: UploadRequest, progress: Progress): Promise<void> {
    const { context, ports } = this.deps
    const { store } = context
    const { key } = request
    try {
      while (!progress.isDone) {
        const log = store.find(key)
        const waitMs =
          ((log && this.attempts.get(log))?.retryAtMs ?? -Infinity) - ports.clock.monotonic()
        if (waitMs > 0) await this.deps.scope.sleep(waitMs)
        const slots = (log?.bytes ?? 0) <= SMALL_BYTES_MAX ? this.small : this.large
        progress.isDone = await slots.run(() => this.attempt(request, progress))
      }
    } catch (error) {
      if (store.find(key)?.damage !== undefined) context.damaged(key)
      throw asBrokerError(error)
    }
  }

  /**
   * Makes one attempt, and returns whether the upload is done. A failure after some progress
   * returns false instead of throwing, so that this broker continues; another replica would have to
   * start from the beginning.
   */
  private async attempt(request: UploadRequest, progress: Progress): Promise<boolean> {
    const { context, ports } = this.deps
    const copy = await this.localCopy(request)
    if (copy === undefined) return true
    if (this.differing.has(copy.log)) throw differs()
    const attempt = this.attemptAt(copy)
    const storedBefore = attempt.stored.size
    try {
      const { upload } = copy.segment
      if (upload === undefined || !(await this.repair(copy, upload, attempt, progress)))
        await this.upload(copy, attempt, progress)
      this.attempts.delete(copy.log)
      return true
    } catch (error) {
      // It is no failure if retention or compaction has dropped the segment meanwhile.
      if (context.store.find(request.key) !== copy.log && !(await this.localCopy(request)))
        return true
      const waitMs = backoffMs(++attempt.failures, TRANSFER_RETRY_MS_MIN, TRANSFER_RETRY_MS_MAX)
      attempt.retryAtMs = ports.clock.monotonic() + waitMs
      if (attempt.stored.size <= storedBefore || attempt.deadline.hasPassed) throw error
      return false
    }
  }

  private attemptAt({ log, segment }: LocalCopy): UploadAttempt {
    const { ports, settings } = this.deps
    const replaces = segment.upload?.id ?? ''
    const last = this.attempts.get(log)
    if (last?.replaces === replaces && !last.deadline.hasPassed) return last
    const attempt = new UploadAttempt(ports, settings.abandonedMs, replaces)
    attempt.failures = last?.failures ?? 0
    this.attempts.set(log, attempt)
    return attempt
  }

  /** Undefined if the segment needs no upload any more. */
  private async localCopy({ key, replaces }: UploadRequest): Promise<LocalCopy | undefined> {
    throwIfStopped(this.deps.scope)
    const { metadata, store, nodeId } = this.deps.context
    const topic = await metadata.readBarrier({ topicId: key.topicId })
    const range = topic && rangeByNumber(topic, key.range)
    const segment = range && segmentByNumber(range, key.segment)
    if (topic === undefined || range === undefined || segment === undefined) return undefined
    if (segment.upload !== undefined && segment.upload.id !== replaces) return undefined
    const { digest, endEntry = 0, replicas } = segment
    const log = store.find(key)
    const isWhole =
      log?.highWatermark === endEntry && log.damage === undefined && !isPastForcedEnd(log, endEntry)
    if (isWhole && digest !== '' && replicas.includes(nodeId)) return { topic, range, segment, log }
    throw new EastGuardError('NOT_REPLICA', 'a replica has no complete copy of the segment')
  }

  private async upload(copy: LocalCopy, attempt: UploadAttempt, progress: Progress): Promise<void> {
    const { connection, checker, context, ports } = this.deps
    const { key } = copy.log
    const { id, replaces } = attempt
    assert(copy.segment.digest !== '', 'only a settled segment is uploaded')
    assert(replaces === (copy.segment.upload?.id ?? ''), 'an upload replaces the recorded one')
    const store = await connection.ready()
    const { upload, hasHoles } = await this.write(copy, id, progress, (name, bytes) =>
      attempt.put(name, () => this.retried(() => store.put(name, bytes))),
    )
    // The digest is checked last, so that attempts during an outage of the store cost little.
    await this.checkDigest(copy, hasHoles)
    // A replacement is read back first. Otherwise a store that damages every object would get one
    // upload after another.
    const damage =
      replaces === '' ? undefined : await checker.check(uploadLocation(key, id), { upload })
    if (damage !== undefined) {
      attempt.stored.delete(damagedKey(damage))
      throw damage
    }
    await connection.verify()
    attempt.deadline.check()
    const result = await context.metadata.propose({
      kind: 'RecordUpload',
      ...key,
      upload,
      replaces,
    })
    // A refusal means that the segment is gone, or that another upload came first.
    if (result.ok) ports.log.debug('uploaded a segment', { ...key, bytes: upload.bytes })
  }

  /** Returns whether the upload is sound now. */
  private async repair(
    copy: LocalCopy,
    upload: Upload,
    attempt: UploadAttempt,
    progress: Progress,
  ): Promise<boolean> {
    const { connection, checker, ports } = this.deps
    const store = await connection.ready()
    const at = uploadLocation(copy.log.key, upload.id)
    const damage = await checker.check(at, { upload })
    if (damage !== undefined) {
      if (attempt.isRewriteFutile || !(await this.isSourceOf(copy, upload))) return false
      try {
        await this.write(copy, upload.id, progress, async (name, bytes) => {
          if (equalBytes(bytes, await this.storedBytes(name))) return
          await checker.insist(name, () => store.put(name, bytes))
        })
      } catch (error) {
        if (!isDamage(error)) throw error
        return false
      }
      const left = await checker.check(at, { upload, suspect: damagedKey(damage) })
      attempt.isRewriteFutile = left !== undefined
      if (attempt.isRewriteFutile) return false
      ports.log.info('rewrote the damaged objects of a segment', { upload: at.dir })
    }
    // The brokers that follow the damage remove the mark too, but later.
    await store.remove([damageKey(at.dir)]).catch(() => {})
    return true
  }

  /**
   * Whether uploading the local copy would put the same entries at the same positions as in
   * `upload`, so that rewritten objects fit the remaining ones.
   */
  private async isSourceOf(copy: LocalCopy, upload: Upload): Promise<boolean> {
    const { key } = copy.log
    const name = indexKey(uploadLocation(key, upload.id).dir)
    let index = EMPTY
    const made = await this.write(copy, upload.id, { bytes: 0 }, async (each, bytes) => {
      if (each === name) index = bytes
    })
    const { parts, bytes, maxTimestamp } = made.upload
    if (parts !== upload.parts || bytes !== upload.bytes || maxTimestamp !== upload.maxTimestamp)
      return false
    const stored = await this.storedBytes(name)
    const isReadable = typeof RemoteIndex.decode(segmentRefOf(key), stored) !== 'string'
    if (isReadable && !equalBytes(stored, index)) return false
    return (await this.checkDigest(copy, made.hasHoles)) === copy.segment.digest
  }

  /** Empty if the object cannot be read. */
  private async storedBytes(name: string): Promise<Uint8Array> {
    try {
      return await (await this.deps.checker.reader()).get(name)
    } catch (error) {
      if (!isDamage(error) && !isNotFound(error)) throw error
      return EMPTY
    }
  }

  /** Returns the copy's digest. Rejects if the copy must not be uploaded. */
  private async checkDigest({ log, segment }: LocalCopy, hasHoles: boolean): Promise<string> {
    const { context } = this.deps
    const throttle = (bytes: number): Promise<void> => pace(this.deps, 'digest', bytes)
    // The digest in memory is enough, because the upload has just verified the checksum of every
    // entry that it read.
    const digest = (await log.knownDigest(throttle)) ?? (await log.digest(undefined, throttle))
    // A sole copy with holes may differ from the digest, because an operator has accepted that loss
    // with a repair. It must not replace an existing upload, which may be more complete even if it
    // cannot be read now.
    const isRepaired = hasHoles && segment.replicas.length === 1 && segment.upload === undefined
    if (digest !== segment.digest && !isRepaired) this.differing.add(log)
    if (this.differing.has(log) || context.store.find(log.key) !== log) throw differs()
    return digest
  }

  private async write(
    { topic, range, segment, log }: LocalCopy,
    id: string,
    progress: Pick<Progress, 'bytes'>,
    put: (name: string, bytes: Uint8Array) => Promise<void>,
  ): Promise<{ upload: Upload; hasHoles: boolean }> {
    const writer = new RemoteWriter({ key: log.key, id, expectedBytes: log.bytes, put })
    let hasHoles = false
    let sent = 0
    const ends = endOffsetsOf(topic, range, range.segments.indexOf(segment)) ?? []
    for (const [i, firstOffset] of segment.firstOffsets.entries()) {
      const partition = range.firstPartition + i
      const end = ends[i] ?? Infinity
      for (let offset = firstOffset; offset !== end; ) {
        const entries = await log.read(partition, offset, READ_BYTES)
        if (
          entries[0]?.baseOffset !== offset ||
          endOf(entries) === offset ||
          endOf(entries) > end
        ) {
          const message = `a replica lacks offset ${offset} of partition ${partition}`
          throw new EastGuardError('DAMAGED', message)
        }
        offset = endOf(entries)
        hasHoles ||= entries.some(({ batch }) => isHole(batch))
        await writer.add(entries)
        const bytes = entries.reduce((sum, { batch }) => sum + batch.length, 0)
        sent += bytes
        progress.bytes = Math.max(progress.bytes, sent)
        await pace(this.deps, 'upload', bytes)
      }
    }
    return { upload: await writer.finish(), hasHoles }
  }

  /** One failed request should not waste a whole segment's upload. */
  private async retried(put: () => Promise<void>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await put()
      } catch (error) {
        if (attempt === PUT_ATTEMPTS || this.deps.scope.stopped) throw error
        await this.deps.scope.sleep(attempt * PUT_RETRY_MS)
      }
    }
  }
}

function differs(): EastGuardError {
  return new EastGuardError('DAMAGED', "a replica's copy differs from the verified segment")
}

/**
 * One upload id, and the objects that are stored under it. A failed upload goes on with the same id
 * and sends only the rest, for as long as the collector is sure to leave its objects alone.
 */
class UploadAttempt {
  readonly id: string
  /** The id of a damaged upload, or empty. */
  readonly replaces: string
  readonly deadline: UploadDeadline
  readonly stored: Set<string> = new Set()
  /** The damaged upload was rewritten in place, and still cannot be read. */
  isRewriteFutile = false
  failures = 0
  retryAtMs: number = -Infinity
  private readonly begun = new Set<string>()

  constructor({ clock, random }: BrokerPorts, abandonedMs: number, replaces: string) {
    this.id = toHex(random.bytes(UPLOAD_ID_BYTES))
    this.replaces = replaces
    this.deadline = new UploadDeadline(clock, abandonedMs)
  }

  async put(key: string, send: () => Promise<void>): Promise<void> {
    if (this.stored.has(key)) return
    // Only the first write of a key extends the deadline. A failed request may have stored the
    // object, so the collector may see no progress in a repeat.
    const isFirst = !this.begun.has(key)
    this.begun.add(key)
    await (isFirst ? this.deadline.extendBy(send) : send())
    this.stored.add(key)
  }
}
