// A replica's part in a job: it serves inputs, and stores and verifies outputs.

import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { isObsolete, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { SegmentLog } from '../../storage/types.ts'
import { entriesBytes } from '../../wire/data/entries.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'
import { isPastForcedEnd } from '../range/segment-sealer.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import {
  CHUNK_BYTES,
  type Chunk,
  type InputPosition,
  READ_INPUT,
  SEAL_OUTPUT,
  WRITE_OUTPUT,
} from './methods.ts'

type ReplicaDeps = Pick<RangeContext, 'budget' | 'store' | 'metadata' | 'damaged'>

const CAPACITY_POLL_MS = 20

export class CompactionReplica {
  private readonly context: ReplicaDeps
  private readonly scope: Scope
  /** The outputs that were started in this boot. */
  private readonly outputs = new WeakSet<SegmentLog>()

  constructor(context: ReplicaDeps, calls: PeerCalls, scope: Scope) {
    this.context = context
    this.scope = scope
    calls.register(READ_INPUT, async (at) => {
      const entries = await this.read(at)
      await this.afterStep(entriesBytes(entries))
      return { key: at.key, entries }
    })
    calls.register(WRITE_OUTPUT, (chunk) => this.write(chunk))
    calls.register(SEAL_OUTPUT, (key) => this.seal(key))
  }

  async read(
    { key, partition, offset }: InputPosition,
    maxBytes: number = CHUNK_BYTES,
    joinsBatches: boolean = false,
  ): Promise<readonly Entry[]> {
    const { store, metadata } = this.context
    const topic = ifPresent(metadata.topic(key.topicId))
    const range = topic && rangeByNumber(topic, key.range)
    const end = range && segmentByNumber(range, key.segment)?.endEntry
    const log = store.find(key)
    if (log === undefined || log.highWatermark !== end || isPastForcedEnd(log, end))
      throw notStored(key)
    try {
      return await log.read(partition, offset, maxBytes, joinsBatches)
    } catch (error) {
      if (store.find(key) !== log) throw notStored(key)
      if (log.damage !== undefined) this.context.damaged(key)
      throw error
    }
  }

  private async write({ key, entries }: Chunk): Promise<void> {
    const { store } = this.context
    if (entries[0]?.entryNumber === 0) await this.create(key)
    for (;;) {
      const log = this.output(key)
      const capacity = store.capacity(entriesBytes(entries))
      if (capacity === 'full')
        throw new EastGuardError('STORAGE_FULL', 'the disk of a replica is full')
      if (capacity === 'ok') {
        // The batches are copied, because they are views of a receive buffer and the log keeps
        // them.
        await log.install(
          entries.map((entry) => ({ ...entry, batch: new Uint8Array(entry.batch) })),
        )
        return await this.afterStep(entriesBytes(entries))
      }
      await this.scope.sleep(CAPACITY_POLL_MS)
    }
  }

  private async create(key: SegmentKey): Promise<void> {
    const { store, metadata } = this.context
    const topic = await metadata.load({ topicId: key.topicId })
    if (
      topic === undefined ||
      isObsolete(topic, key) ||
      store.find(key) !== undefined ||
      this.scope.stopped
    )
      throw notStored(key)
    const log = store.create(key, { durable: () => {} })
    this.outputs.add(log)
    // A fenced segment accepts copied entries and flushes them without a high watermark.
    await log.fence()
  }

  private async seal(key: SegmentKey): Promise<string> {
    const log = this.output(key)
    await log.seal(log.end)
    // The flush gives the output a file. The metadata does not list the output yet, and recovery
    // ignores the WAL entries of a segment that has neither metadata nor a file.
    await this.context.store.flush()
    // The digest is computed from the file, because the inputs are deleted once the output is
    // committed.
    return await this.output(key).digest(undefined, (bytes) => this.afterStep(bytes))
  }

  private afterStep(bytes: number): Promise<void> {
    return this.scope.wait(this.context.budget.afterStep('compaction_replica', bytes))
  }

  private output(key: SegmentKey): SegmentLog {
    const log = this.context.store.find(key)
    if (log === undefined || !this.outputs.has(log) || this.scope.stopped) throw notStored(key)
    return log
  }
}

function notStored(key: SegmentKey): EastGuardError {
  return new EastGuardError('NOT_READY', `segment ${keyText(key)} is not available on a replica`)
}
