// The background scrub of the object store, by the leader of shard 0. A pass reads the uploads of all
// topics, the backups' own objects, and the uploads that only backups need, each in the order of their
// keys. Its position is kept in the store, so that the next leader goes on from there.

import * as z from 'zod'
import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import { backoffMs } from '../../../base/timing.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { Upload } from '../../../model/segment/upload.ts'
import { MIB } from '../../../model/topic/policy.ts'
import type { Counter } from '../../../ports/metrics.ts'
import {
  listAll,
  SEGMENTS_DIR,
  topicDir,
  type UploadLocation,
} from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import type { ObjectStoreSettings } from '../../common/options.ts'
import { isPlausibleTime } from '../../common/wall-clocks.ts'
import type { TopicList } from '../../listing/topic-list.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import { finishedIds, isUnreadable } from '../format/catalog.ts'
import {
  BACKUPS_DIR,
  encodeObject,
  findObject,
  findObjectAt,
  jsonObject,
  MANIFEST,
  pinsPage,
  readObject,
  topicsPage,
} from '../format/manifest.ts'
import { pace } from '../jobs/pace.ts'
import { RecurringJob } from '../jobs/runner.ts'
import type { StoreConnection } from '../store/store-connection.ts'
import type { DamagedUploads } from '../tiering/damaged-uploads.ts'
import type { UploadChecker } from '../tiering/upload-checker.ts'
import { recordedUploads, segmentWith } from '../tiering/uploads.ts'
import { pinnedAfter, pinnedAmong } from './pinned-uploads.ts'

const POSITION_KEY = 'scrub/position'
const FIELDS = z.object({
  phase: z.enum(['topics', 'backups', 'pinned', 'pause']),
  /** The last upload directory or backup id that was read in this phase. */
  after: z.string(),
  /** When the last whole pass ended; 0 if none has. */
  endedAtMs: z.number(),
  damagedBackups: z.array(z.string()),
})
const POSITION = jsonObject('position', FIELDS)

type Position = z.infer<typeof FIELDS>
const START: Position = { phase: 'topics', after: '', endedAtMs: 0, damagedBackups: [] }

/**
 * An upload counts as at least UPLOAD_BYTES_MIN against the scrub's rate, and a topic or a backup
 * page as at least REQUEST_BYTES. That bounds the rate of requests.
 */
const UPLOAD_BYTES_MIN = MIB
const REQUEST_BYTES = 64 * 1024
const PINNED_AT_ONCE = 10_000
const CHECK_MS_MAX = 60_000
const RETRY_FACTOR_MAX = 16
const RECHECK_FACTOR = 4
const DAMAGED_BACKUPS_MAX = 16
/** The first saves come early, so that a leader that restarts often still makes progress. */
const SAVE_MS_MIN = 1000
const SAVE_MS_MAX = 60_000

interface Dependencies extends Uses<'options' | 'ports' | 'wallClocks' | 'metadata'> {
  readonly scope: Scope
  readonly settings: NonNullable<ObjectStoreSettings['scrub']>
  readonly budget: BackgroundBudget
  readonly topicList: Pick<TopicList, 'withScheduleLogs'>
  readonly connection: StoreConnection
  readonly checker: UploadChecker
  readonly damaged: DamagedUploads
}

export class ObjectScrubber {
  private readonly deps: Dependencies
  private readonly job: RecurringJob
  private readonly bytes: Counter
  private readonly checkMs: number
  /** The position is known only while this broker leads shard 0. */
  private position: Position | undefined
  private saves = 0
  private nextSaveMs = -Infinity
  private nextRecheckMs = -Infinity

  constructor(deps: Dependencies) {
    const { log, metrics } = deps.ports
    this.deps = deps
    this.checkMs = Math.min(deps.options.retentionCheckMs, deps.settings.intervalMs, CHECK_MS_MAX)
    this.job = new RecurringJob(deps.scope, {
      intervalMs: this.checkMs,
      retryMsMin: 2 * this.checkMs,
      retryMsMax: RETRY_FACTOR_MAX * this.checkMs,
      run: async () => {
        if (this.leads) await this.scrubIfDue()
        else this.position = undefined
      },
      // During a rolling upgrade the store is not used yet.
      isExpected: ({ code }) => !this.leads || code === 'UNSUPPORTED_VERSION',
      onFailure: ({ message: why }, isFirst) => {
        if (isFirst)
          log.warn('the scrub of the object store was interrupted, and will go on', { why })
      },
    })
    this.bytes = metrics.counter(
      'eastguard_object_store_scrubbed_bytes_total',
      'Bytes of uploads that the background scrub has verified',
    )
    metrics.gauge(
      'eastguard_object_store_scrub_timestamp_seconds',
      'When the last background scrub of all uploads ended',
      () => Math.floor((this.position?.endedAtMs ?? 0) / 1000),
    )
  }

  get damagedBackups(): number {
    return this.position?.damagedBackups.length ?? 0
  }

  get failingMs(): number {
    return this.job.failingMs
  }

  start(): void {
    if (this.deps.settings.intervalMs > 0) this.job.start()
  }

  private get leads(): boolean {
    const { options, budget } = this.deps
    const isOn = budget.caps.object_scrub !== undefined
    return isOn && options.shards()[CLUSTER_SHARD]?.leader === options.nodeId
  }

  private async scrubIfDue(): Promise<void> {
    const { wallClocks, settings, ports } = this.deps
    this.position ??= await this.load()
    await this.recheckBackups()
    const { phase, after, endedAtMs } = this.position
    const nowMs = wallClocks.latest()
    const isRecent = isPlausibleTime(endedAtMs, 0, nowMs) && nowMs - endedAtMs < settings.intervalMs
    if (phase === 'pause' && isRecent) return
    if (phase === 'topics' || phase === 'pause') await this.scrubTopics(after)
    if (phase !== 'pinned') await this.scrubBackups(phase === 'backups' ? after : '')
    await this.scrubPinned(phase === 'pinned' ? after : '')
    this.nextSaveMs = -Infinity
    await this.advance({ phase: 'pause', after: '', endedAtMs: wallClocks.latest() })
    ports.log.info('a scrub of the object store finished')
  }

  private async load(): Promise<Position> {
    this.saves = 0
    try {
      return (await findObjectAt(await this.deps.checker.reader(), POSITION_KEY, POSITION)) ?? START
    } catch (error) {
      if (!isUnreadable(error)) throw error
      return START
    }
  }

  private async advance(change: Partial<Position>): Promise<void> {
    this.position = { ...START, ...this.position, ...change }
    this.job.onProgress()
    if (this.deps.ports.clock.monotonic() >= this.nextSaveMs) await this.save()
    await this.recheckBackups()
  }

  private async save(): Promise<void> {
    const { connection, ports } = this.deps
    this.nextSaveMs = ports.clock.monotonic() + backoffMs(++this.saves, SAVE_MS_MIN, SAVE_MS_MAX)
    const bytes = encodeObject(POSITION, this.position ?? START)
    await (await connection.ready()).put(POSITION_KEY, bytes)
  }

  private async scrubTopics(after: string): Promise<void> {
    const { topicList, damaged } = this.deps
    const first = after.slice(SEGMENTS_DIR.length).split('/')[0] ?? ''
    const topicIds = (await topicList.withScheduleLogs()).map(({ topicId }) => topicId)
    for (const topicId of topicIds.filter((id) => id >= first).sort()) {
      const topic = await this.fresh(topicId)
      const uploads = (topic === undefined ? [] : recordedUploads(topic))
        .filter(({ at }) => at.dir > after)
        .sort((a, b) => (a.at.dir < b.at.dir ? -1 : 1))
      if (topicDir(topicId) > after)
        await this.advance({ phase: 'topics', after: topicDir(topicId) })
      for (const { at, segment } of uploads) {
        const damage = await this.check(at, segment.upload)
        if (damage !== undefined) await damaged.reportIfInTopic(at, damage)
        await this.advance({ phase: 'topics', after: at.dir })
      }
    }
  }

  private async scrubBackups(after: string): Promise<void> {
    for (const id of await finishedIds(await this.deps.checker.reader())) {
      if (id <= after) continue
      await this.scrubBackup(id)
      await this.advance({ phase: 'backups', after: id })
    }
  }

  /**
   * Checks the damaged backups again during a pass. A pass can take weeks, and the alert should end
   * soon after such a backup is deleted.
   */
  private async recheckBackups(): Promise<void> {
    const { clock } = this.deps.ports
    if (clock.monotonic() < this.nextRecheckMs) return
    for (const id of this.position?.damagedBackups ?? []) await this.scrubBackup(id)
    this.nextRecheckMs = clock.monotonic() + RECHECK_FACTOR * this.checkMs
  }

  private async scrubBackup(id: string): Promise<void> {
    const { checker, connection, ports } = this.deps
    const store = await checker.reader()
    const check = (): Promise<EastGuardError | undefined> =>
      checkBackup(store, id, (bytes) => this.pace(Math.max(bytes, REQUEST_BYTES)))
    const damage = (await check()) && (await check())
    const position = this.position ?? START
    const others = position.damagedBackups.filter((each) => each !== id)
    if ((damage !== undefined) === others.length < position.damagedBackups.length) return
    // The store is checked before damage is reported, because an unmounted volume lacks every object.
    await connection.verify()
    const hint = 'put the object back, or take a new backup and delete this one'
    if (damage !== undefined) ports.log.error(`backup ${id}: ${damage.message}`, { hint })
    const damagedBackups =
      damage === undefined ? others : [...others, id].slice(-DAMAGED_BACKUPS_MAX)
    this.position = { ...position, damagedBackups }
    await this.save()
  }

  private async scrubPinned(from: string): Promise<void> {
    const store = await this.deps.checker.reader()
    for (let after = from, hasMore = true; hasMore; ) {
      const uploads = await pinnedAfter(store, after, PINNED_AT_ONCE)
      hasMore = uploads.length === PINNED_AT_ONCE
      let known: { readonly topicId: TopicId; readonly topic: Topic | undefined } | undefined
      for (const at of uploads) {
        const { topicId } = at.key
        if (known?.topicId !== topicId) known = { topicId, topic: await this.fresh(topicId) }
        after = at.dir
        if (segmentWith(known.topic, at) !== undefined) continue
        const damage = await this.check(at, undefined)
        if (damage !== undefined && (await pinnedAmong(store, new Set([at.dir]))).size === 0) {
          // A backup was deleted, so the list is out of date.
          hasMore = true
          break
        }
        if (damage !== undefined) await this.deps.damaged.report(at, damage)
        await this.advance({ phase: 'pinned', after })
      }
    }
  }

  private async fresh(topicId: TopicId): Promise<Topic | undefined> {
    await this.pace(REQUEST_BYTES)
    return await this.deps.metadata.readBarrier({ topicId })
  }

  private async check(
    at: UploadLocation,
    upload: Upload | undefined,
  ): Promise<EastGuardError | undefined> {
    const { checker, damaged } = this.deps
    let read = 0
    const onPiece = (bytes: number): Promise<void> => {
      read += bytes
      this.bytes.add(bytes)
      return this.pace(bytes)
    }
    const damage = damaged.has(at) ? undefined : await checker.check(at, { upload, onPiece })
    await this.pace(Math.max(0, UPLOAD_BYTES_MIN - read))
    return damage
  }

  private async pace(bytes: number): Promise<void> {
    await pace(this.deps, 'object_scrub', bytes)
    if (!this.leads) throw new EastGuardError('NOT_LEADER', 'another broker scrubs the store now')
  }
}

/**
 * Checks the objects in a backup's own directory. No broker can write them again.
 * Returns the damage, if any. A backup that is unfinished or deleted has none.
 */
async function checkBackup(
  store: ObjectReader,
  id: string,
  onObject: (bytes: number) => Promise<void>,
): Promise<EastGuardError | undefined> {
  try {
    const manifest = await findObject(store, id, MANIFEST)
    if (typeof manifest !== 'object') return undefined
    const pages = [...new Set(manifest.topics.map(({ page }) => page))]
    const names = new Set(pages.flatMap((page) => [pinsPage(page).name, topicsPage(page).name]))
    const dir = `${BACKUPS_DIR}${id}/`
    for await (const { key } of listAll(store, dir)) names.add(key.slice(dir.length))
    for (const name of names) {
      const same = (bytes: Uint8Array): Uint8Array => bytes
      await onObject((await readObject(store, id, { name, encode: same, decode: same })).length)
    }
    return undefined
  } catch (error) {
    if (!isUnreadable(error)) throw error
    const manifest = await findObject(store, id, MANIFEST).catch((cause: unknown) => {
      if (!isUnreadable(cause)) throw cause
      return cause
    })
    // A deletion removes the manifest first, so a missing object counts as damage only while the
    // manifest exists.
    return typeof manifest === 'object' ? error : undefined
  }
}
