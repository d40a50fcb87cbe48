// Follows each damaged upload until it is sound again, or nothing needs it.
//
//   found ──> marked in the store ──> a replica uploads it again ──> read back ──> mark removed
//                                        ^                              │
//                                        └────────── back-off ──────────┘
//
// The broker that finds the damage follows it. So does the leader of shard 0, which lists the marks,
// so that no restart ends the alert or the repair.

import { utf8 } from '../../../base/bytes.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import type { Scope } from '../../../base/scope.ts'
import { backoffMs } from '../../../base/timing.ts'
import { isOffloaded } from '../../../core/metadata/lookup.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import type { Counter } from '../../../ports/metrics.ts'
import type { ByteRange, ObjectStore } from '../../../ports/object-store.ts'
import {
  DAMAGED_DIR,
  damageKey,
  listAll,
  type UploadLocation,
  uploadOfDamageKey,
  uploadOfDir,
  uploadOfKey,
} from '../../../storage/remote/keys.ts'
import { damagedKey, isDamage, type ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { throwIfStopped } from '../../common/errors.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import { RecurringJob } from '../jobs/runner.ts'
import { asBrokerError, type StoreConnection } from '../store/store-connection.ts'
import { FAILURE_LOG_MS } from '../timings.ts'
import { requestUpload } from './request-upload.ts'
import type { UploadChecker } from './upload-checker.ts'
import { recordedUpload, segmentWith } from './uploads.ts'

const FOLLOWED_MAX = 10_000
const SUSPECTS_MAX = 8
const AT_ONCE = 2
const TICK_MS_MIN = 2000
const TICK_MS_MAX = 30_000
const RETRY_MS_MIN = 1000
const RETRY_MS_MAX = 60_000
/** The longest back-off is at least this much per damaged upload, which bounds the rate of requests. */
const RETRY_MS_EACH = 5000
/**
 * An upload that only backups need is checked less often, because each check reads the backups'
 * pins.
 */
const PINNED_RETRY_MS_MAX = 600_000
const LOGGED_KINDS_MAX = 16

interface Dependencies extends Uses<'options' | 'ports' | 'metadata' | 'calls'> {
  readonly scope: Scope
  readonly connection: StoreConnection
  readonly checker: UploadChecker
  /** Those of the upload directories that some backup needs. */
  pinnedAmong(store: ObjectReader, dirs: ReadonlySet<string>): Promise<ReadonlySet<string>>
}

interface Followed {
  readonly at: UploadLocation
  /** Undefined while this broker has only seen the upload's damage mark in the store. */
  damage: EastGuardError | undefined
  /** Whether the topic's metadata still had the upload at the last check. */
  isInTopic: boolean
  looks: number
  dueMs: number
  looking: Promise<void> | undefined
}

export class DamagedUploads {
  private readonly deps: Dependencies
  /** By upload directory, oldest first. */
  private readonly followed = new Map<string, Followed>()
  private readonly suspects = new Set<string>()
  private readonly logged = new LogRateLimiter(FAILURE_LOG_MS, LOGGED_KINDS_MAX)
  private readonly reads: Counter
  private readonly found: Counter
  private readonly job: RecurringJob

  constructor(deps: Dependencies) {
    this.deps = deps
    this.job = new RecurringJob(deps.scope, {
      intervalMs: Math.min(TICK_MS_MAX, Math.max(TICK_MS_MIN, deps.options.retentionCheckMs)),
      run: () => this.tick(),
      onFailure: (error) => this.onFailure(error),
    })
    this.reads = deps.ports.metrics.counter(
      'eastguard_object_store_damaged_reads_total',
      'Reads that met a missing or corrupt object',
    )
    this.found = deps.ports.metrics.counter(
      'eastguard_object_store_damaged_uploads_total',
      'Uploaded segments in which this broker has found an unreadable object',
    )
  }

  start(): void {
    this.job.start(TICK_MS_MIN)
  }

  count(): number {
    return this.followed.size
  }

  has({ dir }: UploadLocation): boolean {
    return this.followed.has(dir)
  }

  /**
   * Reports the damage that a read has met, and returns the error for the reader. If the topic no
   * longer has the upload, its objects were deleted on purpose, and the reader gets NOT_REPLICA.
   */
  async confirm(topic: Topic, of: SegmentOfRange, error: EastGuardError): Promise<EastGuardError> {
    const at = recordedUpload(topic, of)?.at
    if (at === undefined || !(await this.reportIfInTopic(at, error)))
      return new EastGuardError('NOT_REPLICA', 'a segment was replaced while it was being read')
    this.reads.add(1)
    const message = `topic ${topic.name}, segment ${of.segment.segment}: ${error.message}`
    return new EastGuardError('DAMAGED', message, { hint: error.hint, detail: error.detail })
  }

  /** Finds out whether a request that the store has failed or refused shows damage. */
  onGetFailed(key: string, range: ByteRange | undefined): void {
    const { checker } = this.deps
    const at = uploadOfKey(key)
    if (at === undefined || this.has(at) || this.deps.scope.stopped) return
    if (this.suspects.has(at.dir) || this.suspects.size === SUSPECTS_MAX) return
    this.suspects.add(at.dir)
    const repeat = async (): Promise<unknown> => (await checker.reader()).get(key, range)
    void repeat()
      .catch(repeat)
      .catch((error: unknown) => isDamage(error) && this.reportIfInTopic(at, error))
      .catch((error: unknown) => this.onFailure(error))
      .finally(() => this.suspects.delete(at.dir))
  }

  /** Returns false, and reports nothing, if the topic no longer has the upload. */
  async reportIfInTopic(at: UploadLocation, damage: EastGuardError): Promise<boolean> {
    const topic = await this.deps.metadata.readBarrier({ topicId: at.key.topicId })
    const isInTopic = segmentWith(topic, at) !== undefined
    if (isInTopic) await this.report(at, damage, topic?.name)
    return isInTopic
  }

  /** Raises the alert and starts the repair. Without `topic`, only backups need the upload. */
  async report(at: UploadLocation, damage: EastGuardError, topic?: string): Promise<void> {
    const followed = this.followed.get(at.dir) ?? this.follow(at)
    if (followed.damage !== undefined) return
    this.found.add(1)
    this.note(followed, damage, topic)
    await this.mark(at, damage).catch((error: unknown) => this.onFailure(error))
    this.job.wake()
  }

  /** Tries a repair now. Returns whether the topic is rid of the damage. */
  async repair({ dir }: UploadLocation): Promise<boolean> {
    const followed = this.followed.get(dir)
    if (followed === undefined) return true
    await this.look(followed, () => this.pinnedAmong(new Set([dir])))
    return this.followed.get(dir) !== followed || !followed.isInTopic
  }

  private follow(at: UploadLocation): Followed {
    const [oldest = ''] = this.followed.keys()
    if (this.followed.size === FOLLOWED_MAX) this.followed.delete(oldest)
    const followed = {
      at,
      damage: undefined,
      isInTopic: true,
      looks: 0,
      dueMs: -Infinity,
      looking: undefined,
    }
    this.followed.set(at.dir, followed)
    return followed
  }

  private note(followed: Followed, damage: EastGuardError, topic: string | undefined): void {
    const owner = topic === undefined ? 'a backup' : `topic ${topic}`
    const { range, segment } = followed.at.key
    if (followed.damage === undefined)
      this.deps.ports.log.error(`${owner}: ${damage.message}`, {
        range,
        segment,
        hint: damage.hint,
      })
    followed.damage = damage
  }

  private async mark({ dir }: UploadLocation, { message }: EastGuardError): Promise<void> {
    const store = await this.deps.connection.ready()
    await store.put(damageKey(dir), utf8(`${message}\n`))
  }

  private async pinnedAmong(dirs: ReadonlySet<string>): Promise<ReadonlySet<string>> {
    return await this.deps.pinnedAmong(await this.deps.checker.reader(), dirs)
  }

  private async tick(): Promise<void> {
    const { ports } = this.deps
    // The connection's own check reports a store that cannot be used.
    await this.followMarks().catch(() => {})
    const all = [...this.followed.values()]
    const due = all.filter((one) => one.dueMs <= ports.clock.monotonic() || this.hasLeftTopic(one))
    const dirs = new Set(due.map(({ at }) => at.dir))
    let pinned: Promise<ReadonlySet<string>> | undefined
    await forEachConcurrently(due, AT_ONCE, (followed) =>
      this.look(followed, () => (pinned ??= this.pinnedAmong(dirs))),
    )
  }

  private async followMarks(): Promise<void> {
    const { options, connection } = this.deps
    if (options.shards()[CLUSTER_SHARD]?.leader !== options.nodeId) return
    for (const dir of await knownDamagedUploads(await connection.ready())) {
      const at = uploadOfDir(dir)
      if (at !== undefined && !this.has(at) && this.followed.size < FOLLOWED_MAX) this.follow(at)
    }
  }

  private hasLeftTopic({ at, isInTopic }: Followed): boolean {
    const topic = this.deps.metadata.topic(at.key.topicId)
    if (!isInTopic || topic === 'unknown') return false
    return topic === 'absent' || segmentWith(topic, at) === undefined
  }

  private look(followed: Followed, pinned: () => Promise<ReadonlySet<string>>): Promise<void> {
    if (this.deps.scope.stopped || this.followed.get(followed.at.dir) !== followed)
      return Promise.resolve()
    followed.looking ??= this.resolve(followed, pinned)
      .catch((error: unknown) => this.onFailure(error))
      .finally(() => {
        const leastMs = followed.isInTopic ? RETRY_MS_MAX : PINNED_RETRY_MS_MAX
        const maxMs = Math.max(leastMs, this.followed.size * RETRY_MS_EACH)
        const waitMs = backoffMs(++followed.looks, RETRY_MS_MIN, maxMs)
        followed.dueMs = this.deps.ports.clock.monotonic() + waitMs
        followed.looking = undefined
      })
    return followed.looking
  }

  private async resolve(
    followed: Followed,
    pinned: () => Promise<ReadonlySet<string>>,
    mayUpload: boolean = true,
  ): Promise<void> {
    const { metadata, checker } = this.deps
    const { at } = followed
    const topic = await metadata.readBarrier({ topicId: at.key.topicId })
    const of = segmentWith(topic, at)
    followed.isInTopic = of !== undefined
    if (of === undefined && !(await pinned()).has(at.dir))
      return await this.forget(at, 'a damaged upload is no longer needed')
    const suspect = followed.damage && damagedKey(followed.damage)
    const damage = await checker.check(at, { upload: of?.segment.upload, suspect })
    if (damage === undefined) return await this.forget(at, 'a damaged upload is sound again')
    this.note(followed, damage, of && topic?.name)
    await this.keepMarked(at, damage).catch((error: unknown) => this.onFailure(error))
    if (!mayUpload || topic === undefined || of === undefined || isOffloaded(of.segment)) return
    await requestUpload(this.deps, topic, of, () => throwIfStopped(this.deps.scope))
    await this.resolve(followed, pinned, false)
  }

  private async keepMarked(at: UploadLocation, damage: EastGuardError): Promise<void> {
    const store = await this.deps.connection.ready()
    await store.get(damageKey(at.dir)).catch(() => this.mark(at, damage))
  }

  private async forget({ dir }: UploadLocation, why: string): Promise<void> {
    await (await this.deps.connection.ready()).remove([damageKey(dir)])
    if (this.followed.delete(dir)) this.deps.ports.log.info(why, { upload: dir })
  }

  private onFailure(thrown: unknown): void {
    const { clock, log } = this.deps.ports
    const { code, message: why } = asBrokerError(thrown)
    if (!this.deps.scope.stopped && this.logged.next(code, clock.monotonic()) !== undefined)
      log.warn('a damaged upload could not be repaired and will be tried again', { why })
  }
}

export function isReferenced(
  topic: Topic | undefined,
  { key, uploadId }: { readonly key: SegmentKey; readonly uploadId: string },
): boolean {
  return segmentWith(topic, { key, id: uploadId }) !== undefined
}

/** The directories of the uploads that any broker has marked as damaged. It costs one listing. */
export async function knownDamagedUploads(
  store: Pick<ObjectStore, 'list'>,
): Promise<ReadonlySet<string>> {
  const dirs = new Set<string>()
  for await (const { key } of listAll(store, DAMAGED_DIR)) {
    const upload = uploadOfDamageKey(key)
    if (upload !== undefined) dirs.add(upload.dir)
  }
  return dirs
}
