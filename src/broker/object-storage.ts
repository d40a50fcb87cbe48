// Wires tiering and backups together. Without an object store it only answers that there is none.

import type { Scope } from '../base/scope.ts'
import type { Topic } from '../core/metadata/types.ts'
import type { TopicId } from '../model/ids.ts'
import type { ByteRange, ObjectStore } from '../ports/object-store.ts'
import { isNotFound } from '../storage/remote/remote-segment.ts'
import type { BackupsApi } from './api/backups.ts'
import type { OffsetsApi } from './api/offsets.ts'
import type { BrokerOptions } from './common/options.ts'
import type { TopicList } from './listing/topic-list.ts'
import { exportObjectStorage, type ObjectStorageState } from './monitoring/object-storage-state.ts'
import { RangeEnds } from './object-storage/backup/range-ends.ts'
import { BackupService } from './object-storage/backup-service.ts'
import { Housekeeping, type HousekeepingTask } from './object-storage/housekeeping.ts'
import type { CoordinatorsDeps } from './object-storage/jobs/coordinators.ts'
import { Downloader } from './object-storage/restore/downloader.ts'
import { RestoredReplicas } from './object-storage/restore/restored-replicas.ts'
import { ObjectScrubber } from './object-storage/scrub/object-scrubber.ts'
import { pinnedAmong } from './object-storage/scrub/pinned-uploads.ts'
import { uploadsToScrub } from './object-storage/scrub/requested-scrub.ts'
import { StoreConnection } from './object-storage/store/store-connection.ts'
import { DamagedUploads } from './object-storage/tiering/damaged-uploads.ts'
import { OffloadedReader } from './object-storage/tiering/offloaded-reader.ts'
import { Offloader } from './object-storage/tiering/offloader.ts'
import { UploadChecker } from './object-storage/tiering/upload-checker.ts'
import { Uploader } from './object-storage/tiering/uploader.ts'
import { ABANDONED_MS } from './object-storage/timings.ts'
import type { BrokerParts } from './parts.ts'
import type { RangeContext } from './range/context.ts'
import type { TopicRuntimes } from './range/topic-runtimes.ts'
import type { UploadToScrub } from './repair/scrub-pass.ts'
import type { PeerCalls } from './rpc/peer-calls.ts'
import type { LocalPartitions } from './service/local-partitions.ts'
import type { TopicCreator } from './service/topic-creator.ts'

const STATE_AGE_MS = 500
/** No upload starts without a store, so this has no effect. */
const NO_STORE = { abandonedMs: ABANDONED_MS }

/** What exists only after the readers have been wired. */
interface Services extends Omit<CoordinatorsDeps, 'calls'> {
  readonly context: RangeContext
  readonly runtimes: TopicRuntimes
  readonly partitions: LocalPartitions
  readonly topicList: TopicList
  readonly creator: TopicCreator
  readonly offsets: OffsetsApi
}

export class ObjectStorage {
  readonly connection: StoreConnection
  readonly reader: OffloadedReader
  private readonly scope: Scope
  private readonly options: BrokerOptions
  private readonly parts: BrokerParts
  private readonly calls: PeerCalls
  private readonly checker: UploadChecker
  private readonly damaged: DamagedUploads
  private readonly offloader: Offloader
  private readonly restored: RestoredReplicas
  private last: { readonly atMs: number; readonly state: ObjectStorageState } | undefined
  private housekeeping: Housekeeping | undefined
  private scrubber: ObjectScrubber | undefined

  constructor(
    scope: Scope,
    options: BrokerOptions,
    parts: BrokerParts,
    context: RangeContext,
    calls: PeerCalls,
  ) {
    const { metadata, ports, memory } = parts
    const objectStore =
      parts.objectStore &&
      watchedStore(parts.objectStore, (key, range) => this.damaged.onGetFailed(key, range))
    this.scope = scope
    this.options = options
    this.parts = parts
    this.calls = calls
    const { clusterId, objectStore: settings = NO_STORE } = options
    const connection = new StoreConnection({
      scope,
      clusterId,
      objectStore,
      metadata,
      ports,
      options,
      calls,
    })
    this.connection = connection
    const checker = new UploadChecker({ scope, connection, budget: parts.budget })
    this.checker = checker
    this.damaged = new DamagedUploads({
      scope,
      options,
      ports,
      metadata,
      calls,
      connection,
      checker,
      pinnedAmong,
    })
    this.reader = new OffloadedReader({
      scope,
      options,
      connection,
      damaged: this.damaged,
      memoryBytes: memory.limits.fileReadBytes,
    })
    const { damaged } = this
    const { limits } = memory
    const shared = {
      ...parts,
      scope,
      options,
      context,
      calls,
      connection,
      checker,
      damaged,
      limits,
    }
    new Uploader({ ...shared, settings }).serve()
    this.offloader = new Offloader(shared)
    new Downloader(shared).serve()
    this.restored = new RestoredReplicas(shared)
  }

  start({ partitions, runtimes, ...services }: Services): BackupsApi {
    const { scope, options, parts, calls, connection, checker, damaged } = this
    const settings = options.objectStore
    const rangeEnds = new RangeEnds({
      calls,
      runtimes,
      leaders: services.systemTopics.leaders,
      checkLeads: (topicId, partition) => partitions.findOffset(topicId, partition, 'latest'),
    })
    const { abandonedMs } = settings ?? NO_STORE
    const shared = { ...parts, scope, options, calls, connection }
    const backups = new BackupService({ ...shared, ...services, rangeEnds, abandonedMs, damaged })
    this.housekeeping = settings && new Housekeeping({ ...shared, settings, backups })
    this.housekeeping?.start()
    this.offloader.start()
    this.restored.start()
    if (settings !== undefined) damaged.start()
    this.scrubber =
      settings?.scrub &&
      new ObjectScrubber({ ...shared, ...services, checker, damaged, settings: settings.scrub })
    this.scrubber?.start()
    exportObjectStorage(parts.ports.metrics, () => this.state())
    return backups.api
  }

  onTopicChanged(topicId: TopicId): void {
    this.offloader.onTopicChanged(topicId)
    this.restored.onTopicChanged(topicId)
    this.housekeeping?.onTopicChanged(topicId)
  }

  uploadsToScrub(topic: Topic): readonly UploadToScrub[] {
    const { options, checker, damaged } = this
    return uploadsToScrub({ nodeId: options.nodeId, checker, damaged }, topic)
  }

  /** The state is cached briefly, because computing it visits the segments of the tiered topics. */
  state(): ObjectStorageState {
    const nowMs = this.parts.ports.clock.monotonic()
    if (this.last !== undefined && nowMs - this.last.atMs < STATE_AGE_MS) return this.last.state
    const { connection, housekeeping } = this
    const { pendingBytes, lagMs, failingMs } = this.offloader.backlog()
    const usesStore = this.parts.metadata.state.cluster?.objectStoreId !== undefined
    const failing = (task: HousekeepingTask): number => housekeeping?.failingMs(task) ?? 0
    const state = {
      pendingBytes,
      uploadLagMs: lagMs,
      isRefused: (usesStore ? connection.knownFault : connection.conflict) !== undefined,
      failingMs: Math.max(
        failingMs,
        failing('connect'),
        failing('collect'),
        failing('describe'),
        this.scrubber?.failingMs ?? 0,
      ),
      damagedSegments: this.damaged.count() + (this.scrubber?.damagedBackups ?? 0),
      cachedBytes: this.reader.cachedBytes,
      backupFailingMs: failing('backup'),
      latestBackupMs: housekeeping?.latestScheduledBackupMs ?? 0,
    }
    this.last = { atMs: nowMs, state }
    return state
  }
}

/** Reports the reads that an object store fails or refuses. */
function watchedStore(
  store: ObjectStore,
  onGetFailed: (key: string, range: ByteRange | undefined) => void,
): ObjectStore {
  return {
    url: store.url,
    put: (key, bytes, options) => store.put(key, bytes, options),
    get: (key, range) =>
      store.get(key, range).catch((error: unknown) => {
        if (!isNotFound(error)) onGetFailed(key, range)
        throw error
      }),
    list: (directory, after) => store.list(directory, after),
    remove: (keys) => store.remove(keys),
    close: () => store.close(),
  }
}
