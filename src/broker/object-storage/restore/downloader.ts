// Downloads restored segments to this broker, when their range's leader asks for it. The copies are
// not yet replicas, but garbage collection keeps them while their segments await replicas.
//
//   read the upload ──> install its entries ──> digest equals the settled one ──> flush

import * as z from 'zod'
import { assert } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import type { Scope } from '../../../base/scope.ts'
import { waitAtMost } from '../../../base/timing.ts'
import { rangeByNumber, segmentByNumber } from '../../../core/metadata/lookup.ts'
import { awaitsReplicas } from '../../../core/metadata/restored-segments.ts'
import type { Segment } from '../../../core/metadata/types.ts'
import { type MemoryLimits, transfersAtOnce } from '../../../model/memory-limits.ts'
import { ENVELOPE_BYTES, type Entry } from '../../../model/segment/entry.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import { MIB } from '../../../model/topic/policy.ts'
import type { DiskSpace } from '../../../ports/disk.ts'
import { type UploadLocation, uploadLocation } from '../../../storage/remote/keys.ts'
import { damagedKey, isDamage } from '../../../storage/remote/remote-segment.ts'
import { readUpload } from '../../../storage/remote/verify.ts'
import type { SegmentLog } from '../../../storage/types.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { throwIfStopped } from '../../common/errors.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { RangeContext } from '../../range/context.ts'
import { JSON_TOPIC_ID, json } from '../../rpc/json.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import { pace } from '../jobs/pace.ts'
import { RequestedJobs } from '../jobs/runner.ts'
import { asBrokerError } from '../store/store-connection.ts'
import type { DamagedUploads } from '../tiering/damaged-uploads.ts'
import type { UploadChecker } from '../tiering/upload-checker.ts'
import { TRANSFER_POLL_MS } from '../timings.ts'

export const DOWNLOAD_SEGMENTS_MAX = 32
const JOBS_MAX = 256
const SEGMENTS_AT_ONCE = 4
/** The memory that the download of a large segment can need. */
const LARGE_BYTES = 16 * MIB
const SMALL_MAX = 8
const SMALL_BYTES_MAX = MIB
/** Entries are installed in chunks of this size, each with one sync of the WAL. */
const INSTALL_BYTES = MIB
const CAPACITY_POLL_MS = 20
/** Downloads leave this share of the disk free besides the reserve, so that they never stop writes. */
const FREE_SHARE_MIN = 0.1

const REQUEST = z.object({
  topicId: JSON_TOPIC_ID,
  range: z.number(),
  segments: z.array(z.number()).max(DOWNLOAD_SEGMENTS_MAX).readonly(),
})
export type DownloadRequest = z.infer<typeof REQUEST>

export const DOWNLOAD_SEGMENTS = {
  name: 'tiering.download',
  request: json(REQUEST),
  /**
   * `held` has the segments of which the broker has a verified, durable copy. It is absent until
   * the download is done.
   */
  response: json(z.object({ held: z.array(z.number()).readonly().optional() })),
}

interface Dependencies {
  readonly scope: Scope
  readonly budget: BackgroundBudget
  readonly context: Pick<RangeContext, 'metadata' | 'store'>
  readonly ports: BrokerPorts
  readonly calls: PeerCalls
  readonly limits: MemoryLimits
  readonly checker: UploadChecker
  readonly damaged: DamagedUploads
  space(): Promise<DiskSpace>
}

interface Progress {
  held?: readonly number[]
}

export class Downloader {
  private readonly deps: Dependencies
  private readonly jobs: RequestedJobs<Progress>
  /** Two leaders may ask for the same segment, and then share its download. */
  private readonly running = new Map<string, Promise<SegmentLog | undefined>>()
  private readonly verified = new WeakSet<SegmentLog>()
  private readonly flushed = new WeakSet<SegmentLog>()
  private readonly large: PrioritySemaphore
  private readonly small = new PrioritySemaphore(SMALL_MAX)

  constructor(deps: Dependencies) {
    this.deps = deps
    this.jobs = new RequestedJobs(deps.scope, { runningMax: JOBS_MAX, endedMax: 0 })
    this.large = new PrioritySemaphore(transfersAtOnce(deps.limits, LARGE_BYTES))
  }

  serve(): void {
    this.deps.calls.register(DOWNLOAD_SEGMENTS, (request) => this.poll(request))
  }

  private async poll(request: DownloadRequest): Promise<Progress> {
    const { context, scope } = this.deps
    const { topicId, range, segments } = request
    const job = this.jobs.findOrStart('download', `${topicId}/${range}/${segments.join()}`, () => {
      const progress: Progress = {}
      const done = context.metadata
        .whileKnown({ topicId }, async () => {
          progress.held = await this.run(request)
        })
        .catch((error: unknown) => Promise.reject(asBrokerError(error)))
      return { progress, done: scope.track(done) }
    })
    await waitAtMost(scope.clock, TRANSFER_POLL_MS, job.done)
    return job.progress
  }

  private async run({ topicId, range, segments }: DownloadRequest): Promise<readonly number[]> {
    const { metadata, store } = this.deps.context
    await metadata.readBarrier({ topicId })
    const logs: SegmentLog[] = []
    await forEachConcurrently(segments, SEGMENTS_AT_ONCE, async (segment) => {
      const log = await this.once({ topicId, range, segment })
      if (log !== undefined) logs.push(log)
    })
    // The copies are flushed to files, because recovery ignores the WAL entries of a segment that
    // has no file and is not assigned here.
    if (!logs.every((log) => this.flushed.has(log))) await store.flush()
    for (const log of logs) {
      assert(this.verified.has(log), 'only a verified copy becomes a replica')
      this.flushed.add(log)
    }
    return logs
      .filter((log) => store.find(log.key) === log && log.damage === undefined)
      .map(({ key }) => key.segment)
  }

  /** Undefined if the segment is damaged, or awaits no replicas. */
  private once(key: SegmentKey): Promise<SegmentLog | undefined> {
    const { upload } = this.awaiting(key) ?? {}
    if (upload === undefined) return Promise.resolve(undefined)
    const at = uploadLocation(key, upload.id)
    const slots = upload.bytes <= SMALL_BYTES_MAX ? this.small : this.large
    const running =
      this.running.get(at.dir) ??
      slots
        .run(() => this.download(at))
        .catch((error: unknown) => this.onFailure(at, error))
        .finally(() => this.running.delete(at.dir))
    this.running.set(at.dir, running)
    return running
  }

  private awaiting({ topicId, range, segment }: SegmentKey): Segment | undefined {
    const topic = ifPresent(this.deps.context.metadata.topic(topicId))
    const found = topic && rangeByNumber(topic, range)
    const one = found && segmentByNumber(found, segment)
    return topic && one && awaitsReplicas(topic, one) ? one : undefined
  }

  private async download(at: UploadLocation): Promise<SegmentLog | undefined> {
    const { context, checker, damaged } = this.deps
    const { store } = context
    const { key } = at
    const found = store.find(key)
    if (found?.damage !== undefined) {
      // A damaged copy is dropped only while its segment awaits replicas. After that, segment
      // repair replaces it.
      if (this.awaiting(key) === undefined) return undefined
      await store.dropSegments([key])
    } else if (found !== undefined && this.verified.has(found)) return found
    const source = await checker.reader()
    const leftBytes = store.reserveBytes + (await this.deps.space()).totalBytes * FREE_SHARE_MIN
    throwIfStopped(this.deps.scope)
    const segment = this.awaiting(key)
    if (segment === undefined || damaged.has(at)) return undefined
    const { endEntry = 0, bytes = 0 } = segment
    const checkSpace = (heldBytes: number): void => {
      if (heldBytes >= bytes || store.freeBytes - (bytes - heldBytes) >= leftBytes) return
      throw new EastGuardError(
        'STORAGE_FULL',
        'a broker has too little free disk space for a restored segment',
      )
    }
    checkSpace(store.find(key)?.bytes ?? 0)
    const log = store.find(key) ?? store.create(key, { durable: () => {} })
    if (!log.sealed) await log.seal(endEntry)
    if (log.end < endEntry) {
      for await (const entries of this.chunks(readUpload(source, key, at.id), log.end)) {
        checkSpace(log.bytes)
        await this.install(log, entries, endEntry)
      }
    }
    const throttle = (read: number): Promise<void> => pace(this.deps, 'digest', read)
    if (log.end !== endEntry || (await log.digest(undefined, throttle)) !== segment.digest) {
      if (this.awaiting(key) !== undefined) await store.dropSegments([key])
      throw differs()
    }
    this.verified.add(log)
    return log
  }

  /**
   * Yields chunks of the entries numbered `from` or higher. An interrupted download has already
   * stored the earlier ones.
   */
  private async *chunks(
    pieces: AsyncIterable<{ readonly entries: readonly Entry[]; readonly bytes: number }>,
    from: number,
  ): AsyncGenerator<readonly Entry[]> {
    let chunk: Entry[] = []
    let chunkBytes = 0
    for await (const { entries, bytes } of pieces) {
      // The high watermark is reset, because it is the original segment's. The batches are copied,
      // because they are views of a much larger buffer.
      const copies = new Uint8Array(bytes)
      let at = 0
      for (const entry of entries.filter(({ entryNumber }) => entryNumber >= from)) {
        const batch = copies.subarray(at, at + entry.batch.length)
        batch.set(entry.batch)
        at += batch.length
        chunk.push({ ...entry, highWatermark: 0, batch })
      }
      chunkBytes += bytes
      await pace(this.deps, 'download', bytes)
      if (chunkBytes < INSTALL_BYTES || chunk.length === 0) continue
      yield chunk
      chunk = []
      chunkBytes = 0
    }
    if (chunk.length > 0) yield chunk
  }

  private async install(log: SegmentLog, entries: readonly Entry[], end: number): Promise<void> {
    const { store } = this.deps.context
    if (log.end + entries.length > end) throw differs()
    const bytes = entries.reduce((sum, { batch }) => sum + ENVELOPE_BYTES + batch.length, 0)
    for (;;) {
      throwIfStopped(this.deps.scope)
      if (store.find(log.key) !== log || this.awaiting(log.key) === undefined)
        throw new EastGuardError('NOT_READY', 'a segment changed while it was being downloaded')
      const capacity = store.capacity(bytes)
      if (capacity === 'full')
        throw new EastGuardError(
          'STORAGE_FULL',
          'a broker cannot download a restored segment, because its disk is full',
        )
      if (capacity === 'ok') return await log.install(entries)
      await this.deps.scope.sleep(CAPACITY_POLL_MS)
    }
  }

  /** One damaged or dropped segment does not fail the others. */
  private async onFailure(at: UploadLocation, error: unknown): Promise<undefined> {
    const { checker, damaged, ports } = this.deps
    const segment = this.awaiting(at.key)
    if (segment === undefined) return undefined
    if (!isDamage(error)) throw error
    const damage = await checker.check(at, { upload: segment.upload, suspect: damagedKey(error) })
    if (damage !== undefined) await damaged.reportIfInTopic(at, damage)
    else ports.log.warn('a restored segment could not be copied', { ...at.key, why: error.message })
    return undefined
  }
}

function differs(): EastGuardError {
  return new EastGuardError(
    'DAMAGED',
    'the upload of a restored segment differs from the verified segment',
  )
}
