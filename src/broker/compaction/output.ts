// Writes one compacted segment to all of its replicas and verifies their copies.

import { EastGuardError } from '../../base/errors.ts'
import type { CompactedSegment } from '../../core/metadata/commands.ts'
import { batchEndOffset } from '../../model/batch/decode.ts'
import { baseOffset } from '../../model/batch/header.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { EntryDigest } from '../../storage/segment/digest.ts'
import { entryBytes } from '../../wire/data/entries.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import type { BatchSink } from './cleaner.ts'
import { CHUNK_BYTES, SEAL_OUTPUT, WRITE_OUTPUT } from './methods.ts'
import { COMPACTION_CALL_MS } from './timings.ts'

/** The lowest disk speed that the time-out for verifying a copy allows for. */
const VERIFY_BYTES_PER_MS = 2048

export class OutputWriter implements BatchSink {
  private readonly calls: PeerCalls
  private readonly key: SegmentKey
  private readonly replicas: readonly NodeId[]
  private readonly digest: EntryDigest
  private unsent: Entry[] = []
  private sentBytes = 0
  private bytes = 0
  private endEntry = 0

  constructor(calls: PeerCalls, key: SegmentKey, replicas: readonly NodeId[]) {
    this.calls = calls
    this.key = key
    this.replicas = replicas
    this.digest = new EntryDigest(segmentRefOf(key))
  }

  async add(partition: number, batch: Uint8Array): Promise<void> {
    const entry: Entry = {
      entryNumber: this.endEntry++,
      partition,
      baseOffset: baseOffset(batch),
      recordCount: batchEndOffset(batch) - baseOffset(batch),
      logTimeMs: 0,
      highWatermark: 0,
      leastKeyHash: 0,
      greatestKeyHash: 0xffffffff,
      batch,
    }
    this.digest.add(entry)
    this.unsent.push(entry)
    this.bytes += entryBytes(entry)
    if (this.bytes - this.sentBytes >= CHUNK_BYTES) await this.send()
  }

  /** Resolves when every replica has read the right bytes back from a synced file. */
  async finish(): Promise<Pick<CompactedSegment, 'endEntry' | 'bytes' | 'digest' | 'replicas'>> {
    const { endEntry, bytes, replicas } = this
    const digest = this.digest.hex()
    if (this.unsent.length > 0) await this.send()
    if (endEntry > 0) await Promise.all(replicas.map((node) => this.verify(node, digest)))
    return { endEntry, bytes, digest, replicas }
  }

  private async verify(node: NodeId, digest: string): Promise<void> {
    const timeoutMs = COMPACTION_CALL_MS + this.bytes / VERIFY_BYTES_PER_MS
    if ((await this.calls.call(node, SEAL_OUTPUT, this.key, timeoutMs)) === digest) return
    throw new EastGuardError(
      'DAMAGED',
      `the compacted copy on ${this.calls.nameOf(node)} differs from what was sent to it`,
    )
  }

  private async send(): Promise<void> {
    const chunk = { key: this.key, entries: this.unsent }
    this.unsent = []
    this.sentBytes = this.bytes
    await Promise.all(
      this.replicas.map((node) => this.calls.call(node, WRITE_OUTPUT, chunk, COMPACTION_CALL_MS)),
    )
  }
}
