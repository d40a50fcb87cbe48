// Uploads this broker's copy of a settled segment, when a range leader or a backup asks for it.
//
//   read by partition ──> parts and index ──> digest equals the settled one ──> RecordUpload

import * as z from 'zod'
import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/priority-semaphore.ts'
import { waitAtMost } from '../../base/timing.ts'
import { endOffsetsOf, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { isHole } from '../../model/batch/hole.ts'
import { type MemoryLimits, transfersAtOnce } from '../../model/memory-limits.ts'
import { keyText } from '../../model/segment/key.ts'
import { UPLOAD_ID_BYTES } from '../../model/segment/upload.ts'
import { MIB } from '../../model/topic/policy.ts'
import { RemoteWriter } from '../../storage/remote/remote-writer.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { BrokerPorts, ObjectStoreSettings } from '../common/options.ts'
import { digestPacer } from '../control/digest-pacer.ts'
import type { RangeContext } from '../range/context.ts'
import { isPastForcedEnd } from '../range/segment-sealer.ts'
import { endOf } from '../read/committed.ts'
import { ScrubPacer } from '../repair/scrub-pacer.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { asBrokerError, type StoreConnection } from './store-connection.ts'
import { UploadDeadline } from './upload-deadline.ts'

/** A call returns after this long, and the caller repeats it until the upload is done. */
export const UPLOAD_POLL_MS = 2000
/** Handled in one turn of the event loop. */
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
  readonly context: Pick<RangeContext, 'damaged' | 'metadata' | 'nodeId' | 'store'>
  readonly ports: BrokerPorts
  readonly calls: PeerCalls
  readonly limits: MemoryLimits
  readonly connection: StoreConnection
  readonly settings: Pick<ObjectStoreSettings, 'uploadBytesPerSecond' | 'abandonedMs'>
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
  private readonly pacer: ScrubPacer
  private readonly jobs = new Map<string, { progress: Progress; done: Promise<void> }>()
  /** Copies that differ from their settled segments. Another replica has to upload those. */
  private readonly differing = new WeakSet<SegmentLog>()
  private readonly large: PrioritySemaphore
  private readonly small = new PrioritySemaphore(SMALL_MAX)

  constructor(deps: Dependencies) {
    this.deps = deps
    this.pacer = new ScrubPacer(deps.ports.clock, deps.settings.uploadBytesPerSecond)
    this.large = new PrioritySemaphore(transfersAtOnce(deps.limits, LARGE_BYTES))
    deps.calls.register(UPLOAD_SEGMENT, (request) => this.poll(request))
  }

  /** Close the store first, which ends the requests in progress. */
  async stop(): Promise<void> {
    this.pacer.stop()
    await Promise.allSettled(Array.from(this.jobs.values(), ({ done }) => done))
  }

  private async poll(request: UploadRequest): Promise<Progress> {
    const name = keyText(request.key)
    let job = this.jobs.get(name)
    if (job === undefined) {
      if (this.jobs.size >= JOBS_MAX)
        throw new EastGuardError('TOO_MANY_REQUESTS', 'too many uploads are queued on a broker')
      const progress = { isDone: false, bytes: 0 }
      const done = this.run(request, progress).finally(() => this.jobs.delete(name))
      job = { progress, done }
      this.jobs.set(name, job)
    }
    await waitAtMost(this.deps.ports.clock, UPLOAD_POLL_MS, job.done)
    return job.progress
  }

  private async run(request: UploadRequest, progress: Progress): Promise<void> {
    const { store } = this.deps.context
    const { key } = request
    const isSmall = (store.find(key)?.bytes ?? 0) <= SMALL_BYTES_MAX
    try {
      await (isSmall ? this.small : this.large).run(async () => {
        const copy = await this.localCopy(request)
        if (copy === undefined) return
        await this.upload(request, copy, progress).catch(async (error: unknown) => {
          // It is no failure if retention or compaction has dropped the segment meanwhile.
          if (store.find(key) === copy.log || (await this.localCopy(request))) throw error
        })
      })
      progress.isDone = true
    } catch (error) {
      if (store.find(key)?.damage !== undefined) this.deps.context.damaged(key)
      throw asBrokerError(error)
    }
  }

  /** Undefined if the segment needs no upload any more. */
  private async localCopy({ key, replaces }: UploadRequest): Promise<LocalCopy | undefined> {
    this.checkRunning()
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

  private async upload({ key }: UploadRequest, copy: LocalCopy, progress: Progress): Promise<void> {
    const { connection, context, ports, settings } = this.deps
    const { segment, log } = copy
    if (this.differing.has(log)) throw differs()
    const store = await connection.ready()
    const deadline = new UploadDeadline(ports.clock, settings.abandonedMs)
    const writer = new RemoteWriter({
      key,
      id: toHex(ports.random.bytes(UPLOAD_ID_BYTES)),
      expectedBytes: log.bytes,
      put: (name, bytes) => deadline.extendBy(() => this.retried(() => store.put(name, bytes))),
    })
    const { hasHoles } = await this.copyEntries(copy, writer, progress)
    const upload = await writer.finish()
    // Last, so that attempts during an outage of the store cost little.
    const pause = digestPacer(ports.clock, () => false)
    const digest = await log.digest(undefined, () => pause().then(() => this.checkRunning()))
    // An operator has accepted that loss, and there is no better copy.
    const isRepaired = hasHoles && segment.replicas.length === 1
    if (digest !== segment.digest && !isRepaired) this.differing.add(log)
    if (this.differing.has(log) || context.store.find(key) !== log) throw differs()
    await connection.verify()
    deadline.check()
    const replaces = segment.upload?.id ?? ''
    const result = await context.metadata.propose({
      kind: 'RecordUpload',
      ...key,
      upload,
      replaces,
    })
    // A refusal means that the segment is gone, or that another upload came first.
    if (result.ok) ports.log.debug('uploaded a segment', { ...key, bytes: upload.bytes })
  }

  private async copyEntries(
    { topic, range, segment, log }: LocalCopy,
    writer: RemoteWriter,
    progress: Progress,
  ): Promise<{ hasHoles: boolean }> {
    let hasHoles = false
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
        progress.bytes += bytes
        await this.pacer.consume(bytes)
        this.checkRunning()
      }
    }
    return { hasHoles }
  }

  /** One failed request should not waste a whole segment's upload. */
  private async retried(put: () => Promise<void>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await put()
      } catch (error) {
        if (attempt === PUT_ATTEMPTS || this.pacer.stopped) throw error
        await this.pacer.sleep(attempt * PUT_RETRY_MS)
      }
    }
  }

  private checkRunning(): void {
    if (this.pacer.stopped) throw new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
  }
}

function differs(): EastGuardError {
  return new EastGuardError('DAMAGED', "a replica's copy differs from the settled segment")
}
