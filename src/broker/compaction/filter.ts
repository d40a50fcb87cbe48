// Decodes one partition's records, maps their keys and re-encodes the survivors. Runs in the worker.

import { countWhere } from '../../base/collections/binary-search.ts'
import { DECOMPRESSED_BYTES_MAX } from '../../base/compression/budget.ts'
import type { Codec } from '../../base/compression/codecs.ts'
import { exceedsLimit } from '../../base/compression/refusal.ts'
import { isXerialFrame, unframeSnappy } from '../../base/compression/snappy.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import {
  batchEndOffset,
  LOG_APPEND_TIME,
  RecordReader,
  recordsSection,
  type StoredRecord,
} from '../../model/batch/decode.ts'
import {
  attributes,
  baseOffset,
  batchCodec,
  leaderEpoch,
  placeBatch,
} from '../../model/batch/header.ts'
import { isHole } from '../../model/batch/hole.ts'
import { BATCH_OFFSETS_MAX, SparseBatchBuilder } from '../../model/batch/sparse.ts'
import { VarintReader } from '../../model/batch/varint.ts'
import type { Compute } from '../../ports/compute.ts'
import type { FilterOptions, FilterState } from '../common/filter-messages.ts'
import type { KeyMap } from './key-map.ts'

/**
 * Clients differ in the codecs and snappy framings that they can read, so compacted records keep
 * their original encoding.
 */
type Encoding = Codec | 'unframed snappy'

export class RecordFilter implements FilterState {
  cleanOffset: number
  firstLiveOffset: number
  keptTombstone = false
  /** Finished batches. The caller removes them. */
  readonly output: Uint8Array[] = []
  private readonly options: FilterOptions
  private readonly keys: KeyMap
  private readonly compute: Compute
  private builder = new SparseBatchBuilder(0)
  private encoding: Encoding = 'none'
  /**
   * The leader epoch of the output batches. It is never lower than the epoch of an input, which
   * readers may have seen.
   */
  private epoch = 0

  constructor(options: FilterOptions, keys: KeyMap, compute: Compute) {
    this.options = options
    this.keys = keys
    this.compute = compute
    this.cleanOffset = options.dirtyEnd
    this.firstLiveOffset = options.dirtyEnd
    options.keptOffsets?.sort()
    keys.reset(options.dirtyEnd - options.dirtyFrom)
  }

  /** If the key map fills, lowers `cleanOffset` and must not be called again. */
  async map(batches: readonly Uint8Array[]): Promise<void> {
    for (const batch of batches) {
      if (isHole(batch)) this.markLive(baseOffset(batch))
      else {
        const records = plainRecords(batch) ?? (await this.decompress(batch))
        if (!this.mapBatch(this.open(batch, records))) return
      }
    }
  }

  private mapBatch({ next }: OpenBatch): boolean {
    for (let record = next(); record !== undefined; record = next()) {
      const { key, offset } = record
      if (offset < this.options.dirtyFrom) continue
      if (key === null) this.markLive(offset)
      else if (!this.keys.put(key, offset)) {
        this.cleanOffset = offset
        return false
      }
    }
    return true
  }

  endMap(): void {
    this.markLive(this.keys.lowestOffset())
  }

  private markLive(offset: number): void {
    this.firstLiveOffset = Math.min(this.firstLiveOffset, offset)
  }

  openOutput(from: number, epoch: number): void {
    this.builder = new SparseBatchBuilder(from)
    this.epoch = Math.max(this.epoch, epoch)
  }

  /**
   * Copies the surviving records to the output. Holes are kept, so that readers still learn of lost
   * records.
   */
  async copy(batches: readonly Uint8Array[]): Promise<void> {
    for (const batch of batches) {
      this.epoch = Math.max(this.epoch, leaderEpoch(batch))
      if (isHole(batch)) {
        await this.flush(baseOffset(batch))
        const hole = new Uint8Array(batch)
        placeBatch(hole, baseOffset(batch), this.epoch)
        this.output.push(hole)
        this.builder = new SparseBatchBuilder(batchEndOffset(batch))
        continue
      }
      const records = plainRecords(batch) ?? (await this.decompress(batch))
      const { next, encoding } = this.open(batch, records)
      const logAppendTime = (attributes(batch) & LOG_APPEND_TIME) !== 0
      const raw = new VarintReader(records, 0, records.length)
      for (let record = next(); record !== undefined; record = next()) {
        const fields = nextFields(raw)
        if (!this.survives(record)) continue
        const { offset, timestamp } = record
        const copied = { offset, timestamp, logAppendTime, fields }
        if (encoding !== this.encoding) await this.flush(this.builder.endOffset)
        while (!this.builder.append(copied, this.options.batchBytes)) {
          // Removed offsets belong to the batch of the next surviving record, so that a fetch at one
          // of them returns a record.
          await this.flush(this.builder.count > 0 ? this.builder.endOffset : offset)
        }
        this.encoding = encoding
      }
    }
  }

  private survives({ key, value, offset }: StoredRecord): boolean {
    const { logStart, tombstoneHorizon, dirtyEnd, keptOffsets: kept } = this.options
    if (kept !== undefined)
      return kept[countWhere(kept.length, (at) => (kept[at] as number) < offset)] === offset
    if (offset < logStart) return false
    // A record without a key is kept, because it was written before the topic became compacted.
    if (key === null || offset >= this.cleanOffset) return true
    if (this.keys.get(key) > offset) return false
    if (value !== null) return true
    // A tombstone that is the last record is kept, because many clients commit only the offsets of
    // records that they receive. It starts no tombstone deadline, which would make one job after
    // another due.
    if (offset === dirtyEnd - 1) return true
    if (offset < tombstoneHorizon) return false
    this.keptTombstone = true
    return true
  }

  /** Finishes batches that cover the offsets below `endOffset`. */
  async flush(endOffset: number): Promise<void> {
    while (this.builder.baseOffset < endOffset) {
      const { builder } = this
      const encoding = builder.count === 0 ? 'none' : this.encoding
      const codec = encoding === 'unframed snappy' ? 'snappy' : encoding
      const end = Math.min(endOffset, builder.baseOffset + BATCH_OFFSETS_MAX)
      const compressed = await this.compute.compress(codec, builder.records())
      const records = encoding === 'unframed snappy' ? unframeSnappy(compressed) : compressed
      this.output.push(builder.finish(end, this.epoch, codec, records))
      this.builder = builder.successor(end)
    }
  }

  private async decompress(batch: Uint8Array): Promise<Uint8Array> {
    const { partition, decompressedBytesMax: maxBytes = DECOMPRESSED_BYTES_MAX } = this.options
    const codec = batchCodec(batch) ?? 'none'
    try {
      return await this.compute.decompress(codec, recordsSection(batch), maxBytes)
    } catch (error) {
      throw undecodable(partition, batch, error)
    }
  }

  private open(batch: Uint8Array, records: Uint8Array): OpenBatch {
    const { partition } = this.options
    const codec = batchCodec(batch) ?? 'none'
    try {
      const reader = new RecordReader(batch, records)
      const next = (): StoredRecord | undefined => {
        try {
          return reader.skim()
        } catch (error) {
          throw undecodable(partition, batch, error)
        }
      }
      const isUnframed = codec === 'snappy' && !isXerialFrame(recordsSection(batch))
      return { encoding: isUnframed ? 'unframed snappy' : codec, next }
    } catch (error) {
      throw undecodable(partition, batch, error)
    }
  }
}

interface OpenBatch {
  readonly encoding: Encoding
  readonly next: () => StoredRecord | undefined
}

/** Undefined if they are compressed. A promise would cost more than decoding a small batch. */
function plainRecords(batch: Uint8Array): Uint8Array | undefined {
  return (batchCodec(batch) ?? 'none') === 'none' ? recordsSection(batch) : undefined
}

/** Advances over a valid record and returns its encoded key, value and headers. */
function nextFields(raw: VarintReader): Uint8Array {
  const end = raw.varint() + raw.at
  raw.at++
  raw.varlong()
  raw.varint()
  const fields = raw.bytes.subarray(raw.at, end)
  raw.at = end
  return fields
}

function undecodable(partition: number, batch: Uint8Array, cause: unknown): EastGuardError {
  const message = `partition ${partition}, offset ${baseOffset(batch)}: ${messageOf(cause)}`
  const raise = exceedsLimit(cause) ? 'raise memory_bytes if it is below 2GiB; otherwise ' : ''
  const hint = `${raise}republish the earlier records that you need, then run delete-records on partition ${partition} up to offset ${batchEndOffset(batch)}`
  return new EastGuardError('DECODE_FAILED', message, { hint, cause })
}
