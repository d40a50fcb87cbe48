// A broker without listeners on an in-memory disk, with a real data directory, journal and log
// store. It starts through normal recovery and stops as if killed.

import assert from 'node:assert/strict'
import { EastGuardError } from '../../../src/base/errors.ts'
import { prng } from '../../../src/base/prng.ts'
import { Scope } from '../../../src/base/scope.ts'
import { requestContext } from '../../../src/broker/api.ts'
import { Broker } from '../../../src/broker/broker.ts'
import { BackgroundBudget } from '../../../src/broker/common/background-budget.ts'
import { WallClocks } from '../../../src/broker/common/wall-clocks.ts'
import { finishDeletions, settleRecovered } from '../../../src/broker/maintenance/recovery.ts'
import { catalogOf } from '../../../src/broker/metadata/catalog.ts'
import { openShardedLog } from '../../../src/broker/metadata/sharded-log.ts'
import type { MetadataLog } from '../../../src/broker/metadata/types.ts'
import type { Topic } from '../../../src/core/metadata/types.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../src/model/batch/encode.ts'
import { BATCH_HEADER_BYTES } from '../../../src/model/batch/header.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import { simCompute } from '../../../src/sim/ports/compute.ts'
import { type SimLog, simLog } from '../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../src/sim/ports/metrics.ts'
import { simCompactionWorker } from '../../../src/sim/ports/worker.ts'
import { openDataDir } from '../../../src/storage/datadir/data-dir.ts'
import type { WalDirOptions } from '../../../src/storage/datadir/wal-location.ts'
import { JOURNAL_DIR, openJournal } from '../../../src/storage/journal/journal.ts'
import { openLogStore } from '../../../src/storage/log-store.ts'
import type { LogStore, LogStoreOptions } from '../../../src/storage/types.ts'
import { type ManualClock, manualClock, seededRandom } from '../storage/ports.ts'
import { defaultBudget } from './memory.ts'
import { brokerOptions } from './parts.ts'
import { produceRequest } from './produce-request.ts'
import { controlAlone } from './single-broker-coordinator.ts'

export const SMALL: LogStoreOptions = {
  walFileBytes: 20 * 1024,
  cacheBytes: 64 * 1024,
  unflushedBytesMax: 48 * 1024,
  blockBytes: 4096,
  flushAgeMs: 1000,
  walFilesMax: 3,
  reserveBytes: 0,
}
const JOURNAL_FILE_BYTES = 16 * 1024
const METADATA_SHARDS = 2

export interface StoredBroker {
  readonly broker: Broker
  readonly store: LogStore
  readonly metadata: MetadataLog
  readonly clock: ManualClock
  readonly log: SimLog
  /** Ends it in good order. */
  close(): Promise<void>
}

interface StoredOptions extends Partial<LogStoreOptions> {
  readonly featureLevel?: number
  readonly walDir?: WalDirOptions
}

/** Rejects as a start does. `seed` differs from start to start. */
export async function openStored(
  disk: Disk,
  seed: number,
  { featureLevel = 1, walDir, ...options }: StoredOptions = {},
  onFailed: (error: Error) => void = (error) => {
    throw error
  },
): Promise<StoredBroker> {
  const clock = manualClock()
  const random = seededRandom(seed)
  const log = simLog()
  const ports = {
    clock,
    random,
    log,
    compute: simCompute,
    compactionWorker: simCompactionWorker(clock),
    metrics: simMetrics(),
  }
  const dataDir = await openDataDir({
    disk,
    random,
    displayName: 'test',
    journalDir: JOURNAL_DIR,
    walDir,
  })
  try {
    const { identity } = dataDir
    const fileBytes = JOURNAL_FILE_BYTES
    const journal = await openJournal({ disk, ...ports, fileBytes, identity, onFailed })
    const metadata = openShardedLog({
      ports,
      journal,
      nodeId: dataDir.nodeId,
      founder: true,
      shards: METADATA_SHARDS,
      electionTimeoutMs: 1000,
      heartbeatMs: 200,
      timeoutMs: 5000,
      snapshotBytesLeast: JOURNAL_FILE_BYTES / 4,
      entriesKept: 8,
      send: () => {},
      others: () => [],
      onLead: () => {},
      onFailed,
    })
    await metadata.catchUpAll()
    let broker: Broker | undefined
    const budget = new BackgroundBudget(ports)
    const store = await openLogStore({
      disk: dataDir.disk,
      budget,
      ...ports,
      identity,
      catalog: catalogOf(metadata.localTopics(), dataDir.nodeId),
      featureLevel: () => featureLevel,
      options: { ...SMALL, ...options },
      listener: { onCapacityAvailable: () => broker?.onCapacityAvailable(), failed: onFailed },
    })
    const { nodeId } = dataDir
    const control = controlAlone({ ...ports, nodeId, metadata })
    const wallClocks = new WallClocks(ports)
    const memory = defaultBudget(ports.clock)
    const parts = {
      ports,
      memory,
      budget,
      wallClocks,
      metadata,
      store,
      space: () => disk.space(),
      control,
    }
    await settleRecovered(parts)
    await dataDir.confirm('journal')
    await dataDir.confirm('wal')
    const scope = new Scope(clock)
    broker = new Broker(
      scope,
      brokerOptions(nodeId, { defaultReplicationFactor: 1, queuedProduceBytesMax: 1024 * 1024 }),
      parts,
    )
    await finishDeletions(parts)
    const close = async (): Promise<void> => {
      await scope.stop()
      await store.close()
      await metadata.close()
      await dataDir.close()
    }
    return { broker, store, metadata, clock, log, close }
  } catch (error) {
    await dataDir.close()
    throw error
  }
}

export async function makeTopic(
  { broker }: StoredBroker,
  name: string,
  policy: Partial<Topic['policy']>,
): Promise<TopicId> {
  const request = { name, policy, creationToken: '', ifNotExists: false }
  const { topic } = await broker.api.topics.create(requestContext(), request)
  return topic.topicId
}

/** A valid batch of about `bytes` bytes, without a producer id. */
export function plainBatch(
  bytes: number,
  records: number,
  timestamp: number,
  fill: number,
): Uint8Array {
  const recordOverhead = 7
  const valueBytes = Math.floor((bytes - BATCH_HEADER_BYTES) / records) - recordOverhead
  const value = new Uint8Array(valueBytes).fill(fill)
  const builder = new BatchBuilder()
  for (let i = 0; i < records; i++) builder.append(null, value, [], timestamp)
  return builder.finish(NOT_IDEMPOTENT)
}

/** Resolves with the batch's offset when it is acknowledged. */
export function produce(
  { broker }: StoredBroker,
  topicId: TopicId,
  partition: number,
  batch: Uint8Array,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const sink = {
      produced: (_slot: number, offset: number) => resolve(offset),
      refused: (_slot: number, code: EastGuardError['code'], message: string) =>
        reject(new EastGuardError(code, message)),
    }
    broker.partitions.produce(produceRequest(topicId, partition, batch, sink))
    broker.api.records.commit()
  })
}

/** A batch as it lies in the log, at its offset. */
export interface ReadBatch {
  readonly offset: number
  readonly records: number
  readonly hex: string
}

export interface ReadPartition {
  readonly batches: readonly ReadBatch[]
  /** Why reading ended before the high watermark. */
  readonly error: EastGuardError | undefined
  readonly end: number
}

/** Everything in [offset, until), as far as it can be read. Other errors than an EastGuardError are thrown. */
export async function readAll(
  { broker }: StoredBroker,
  topicId: TopicId,
  partition: number,
  offset: number = 0,
  until: number = Number.POSITIVE_INFINITY,
): Promise<ReadPartition> {
  const batches: ReadBatch[] = []
  let end = -1
  try {
    const cursor = broker.partitions.cursor(topicId, partition, offset)
    if (cursor instanceof EastGuardError) throw cursor
    end = await cursor.highWatermark()
    for (;;) {
      if (cursor.offset >= until) return { batches, error: undefined, end }
      const entries = await cursor.next(1 << 20)
      if (entries.length === 0) return { batches, error: undefined, end }
      cursor.advance(entries)
      for (const { baseOffset, recordCount, batch } of entries) {
        const hex = Buffer.from(batch).toString('hex')
        batches.push({ offset: baseOffset, records: recordCount, hex })
      }
    }
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    return { batches, error, end }
  }
}

/** What a topic holds, read while all was well. */
export interface Expected {
  readonly topicId: TopicId
  readonly name: string
  /** By partition: all batches, and where the next one goes. */
  readonly batches: readonly (readonly ReadBatch[])[]
  readonly ends: readonly number[]
}

export async function fill(
  running: StoredBroker,
  topicId: TopicId,
  partitions: number,
  batches: number,
): Promise<void> {
  const chance = prng(batches)
  for (let i = 0; i < batches; i++) {
    const batch = plainBatch(90 + chance.below(60), 1 + (i % 3), 1000 + i, i + 1)
    await produce(running, topicId, chance.below(partitions), batch)
  }
}

export async function expectedOf(
  running: StoredBroker,
  name: string,
  topicId: TopicId,
  partitions: number,
): Promise<Expected> {
  const batches: (readonly ReadBatch[])[] = []
  const ends: number[] = []
  for (let p = 0; p < partitions; p++) {
    const read = await readAll(running, topicId, p)
    assert.equal(read.error, undefined)
    assert.ok(read.batches.length > 0)
    batches.push(read.batches)
    ends.push(read.end)
  }
  return { topicId, name, batches, ends }
}
