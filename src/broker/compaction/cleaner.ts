// Compacts one partition: maps the keys of its new records, then copies the records that survive.
// Records are processed in short steps, and compression runs in the thread pool.

import type { Codec } from '../../base/codec.ts'
import { DECOMPRESSED_BYTES_MAX } from '../../base/compression/budget.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import {
  batchEndOffset,
  LOG_APPEND_TIME,
  RecordReader,
  recordsSection,
  type StoredRecord,
} from '../../model/batch/decode.ts'
import { attributes, baseOffset, batchCodec, placeBatch } from '../../model/batch/header.ts'
import { isHole } from '../../model/batch/hole.ts'
import { BATCH_OFFSETS_MAX, SparseBatchBuilder } from '../../model/batch/sparse.ts'
import { VarintReader } from '../../model/batch/varint.ts'
import type { Compute } from '../../ports/compute.ts'
import type { KeyMap } from './key-map.ts'

const RECORDS_PER_STEP = 500

export interface CleanerInput {
  readonly partition: number
  readonly compute: Compute
  readonly keys: KeyMap
  readonly logStart: number
  /** Tombstones below this offset have expired. */
  readonly tombstoneHorizon: number
  readonly batchBytes: number
  /** The batches that cover the offsets [from, end). */
  read(from: number, end: number): AsyncIterable<Uint8Array>
  /** Lets other work run. */
  pause(): Promise<void>
}

export interface BatchSink {
  /** The leader epoch of the batches. */
  readonly epoch: number
  add(partition: number, batch: Uint8Array): Promise<void>
}

export class PartitionCleaner {
  /** Keys below this offset are mapped, or were compacted earlier. */
  cleanOffset = 0
  /** Whether a tombstone below `cleanOffset` survived. */
  keptTombstone = false
  private readonly input: CleanerInput
  private processed = 0
  private builder = new SparseBatchBuilder(0)
  private codec: Codec = 'none'

  constructor(input: CleanerInput) {
    this.input = input
  }

  /** Maps the keys in [from, end), or as many as fit. */
  async mapKeys(from: number, end: number): Promise<void> {
    const { input } = this
    input.keys.reset(end - from)
    this.cleanOffset = end
    for await (const batch of input.read(from, end)) {
      if (isHole(batch)) continue
      const { next } = await this.open(batch)
      for (let record = next(); record !== undefined; record = next()) {
        if (++this.processed % RECORDS_PER_STEP === 0) await input.pause()
        const { key, offset } = record
        if (key === null || offset < from || input.keys.put(key, offset)) continue
        this.cleanOffset = offset
        return
      }
    }
  }

  /** Writes batches that cover exactly [from, end). Holes stay, so a loss is still reported. */
  async copy(from: number, end: number, sink: BatchSink): Promise<void> {
    const { input } = this
    this.builder = new SparseBatchBuilder(from)
    for await (const batch of input.read(Math.max(from, input.logStart), end)) {
      if (isHole(batch)) {
        await this.flush(baseOffset(batch), sink)
        const hole = new Uint8Array(batch)
        placeBatch(hole, baseOffset(batch), sink.epoch)
        await sink.add(input.partition, hole)
        this.builder = new SparseBatchBuilder(batchEndOffset(batch))
      } else await this.copyBatch(batch, sink)
    }
    await this.flush(end, sink)
  }

  private async copyBatch(batch: Uint8Array, sink: BatchSink): Promise<void> {
    const { next, records, codec } = await this.open(batch)
    const logAppendTime = (attributes(batch) & LOG_APPEND_TIME) !== 0
    const raw = new VarintReader(records, 0, records.length)
    for (let record = next(); record !== undefined; record = next()) {
      if (++this.processed % RECORDS_PER_STEP === 0) await this.input.pause()
      const fields = nextFields(raw)
      if (!this.survives(record)) continue
      const { offset, timestamp } = record
      const copied = { offset, timestamp, logAppendTime, fields }
      while (!this.builder.append(copied, this.input.batchBytes)) {
        // A gap goes before the next record, so that a fetch inside it returns a record.
        await this.flush(this.builder.count > 0 ? this.builder.endOffset : offset, sink)
      }
      if (codec !== 'none') this.codec = codec
    }
  }

  private survives({ key, value, offset }: StoredRecord): boolean {
    const { keys, logStart, tombstoneHorizon } = this.input
    if (offset < logStart) return false
    // A record without a key predates the topic's cleanup policy.
    if (key === null || offset >= this.cleanOffset) return true
    if (keys.get(key) > offset) return false
    if (value !== null) return true
    if (offset < tombstoneHorizon) return false
    this.keptTombstone = true
    return true
  }

  private async flush(endOffset: number, sink: BatchSink): Promise<void> {
    const { compute, partition } = this.input
    while (this.builder.baseOffset < endOffset) {
      const { builder, codec } = this
      const end = Math.min(endOffset, builder.baseOffset + BATCH_OFFSETS_MAX)
      const plain = builder.records()
      const records = codec === 'none' ? plain : await compute.compress(codec, plain)
      await sink.add(partition, builder.finish(end, sink.epoch, codec, records))
      this.builder = new SparseBatchBuilder(end)
      this.codec = 'none'
    }
  }

  private async open(batch: Uint8Array): Promise<OpenBatch> {
    const { compute, partition } = this.input
    const codec = batchCodec(batch) ?? 'none'
    try {
      const stored = recordsSection(batch)
      const records =
        codec === 'none' ? stored : await compute.decompress(codec, stored, DECOMPRESSED_BYTES_MAX)
      const reader = new RecordReader(batch, records)
      const next = (): StoredRecord | undefined => {
        try {
          return reader.next()
        } catch (error) {
          throw undecodable(partition, batch, error)
        }
      }
      return { codec, records, next }
    } catch (error) {
      throw undecodable(partition, batch, error)
    }
  }
}

interface OpenBatch {
  readonly codec: Codec
  readonly records: Uint8Array
  readonly next: () => StoredRecord | undefined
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
  const hint = `republish the earlier records that you need, then run delete-records on partition ${partition} up to offset ${batchEndOffset(batch)}`
  return new EastGuardError('DECODE_FAILED', message, { hint, cause })
}
