// Reads the committed records of a schedule log of which this broker has the open segment.

import { countWhere } from '../../base/collections/binary-search.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { nextTurn } from '../../base/timing.ts'
import { segmentAt } from '../../core/metadata/lookup.ts'
import { RecordReader, recordsSection, type StoredRecord } from '../../model/batch/decode.ts'
import { attributes, batchCodec, CONTROL } from '../../model/batch/header.ts'
import { isHole } from '../../model/batch/hole.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { isLost } from '../../model/segment/lost.ts'
import { entriesBytes } from '../../wire/data/entries.ts'
import type { BackgroundBudget } from '../common/background-budget.ts'
import { throwIfStopped } from '../common/errors.ts'
import type { SealedReads } from '../compaction/sealed-reads.ts'
import type { MemoryBudget } from '../memory/budget.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { Uses } from '../rpc/service-parts.ts'

export const SCAN_BYTES: number = 128 * 1024
/** So many wanted records within DENSE_OFFSETS make a large read cheaper than single batches. */
const DENSE_RECORDS = 8
const DENSE_OFFSETS = 512
const READS_AT_ONCE = 4
/** A write takes several turns of the event loop, and a backlog must not make each of them long. */
const RECORDS_PER_TURN = 64

export interface LogReaderDeps extends Uses<'scope' | 'ports' | 'store'> {
  readonly sealedReads: SealedReads
  readonly memory: MemoryBudget
  readonly budget: BackgroundBudget
}

/** The record is valid only during the call, and has no headers: `reader` decodes them. */
type Visit = (record: StoredRecord, reader: RecordReader) => void

export interface Scanned {
  /** The offset after the last batch. */
  readonly end: number
  readonly bytes: number
  /** Whether the offsets up to `end` are lost. Then no record was visited. */
  readonly isLost: boolean
}

export class LogReader {
  private readonly deps: LogReaderDeps
  private readonly runtime: TopicRuntime
  private skimmed = 0
  private unpaced = { readBytes: 0, usedBytes: 0 }

  constructor(deps: LogReaderDeps, runtime: TopicRuntime) {
    this.deps = deps
    this.runtime = runtime
  }

  /**
   * Visits the records from `from`, which must be committed, in about `maxBytes`. They come from the
   * generation that the metadata names at the call.
   */
  async scan(from: number, maxBytes: number, visit: Visit): Promise<Scanned> {
    const { topic } = this.runtime
    const source = segmentAt(topic, 0, from)
    if (source === undefined) throw this.unavailable(from)
    const { range, segment, endOffset } = source
    if (isLost(segment)) return { end: endOffset as number, bytes: 0, isLost: true }
    const key = { topicId: topic.topicId, range: range.range, segment: segment.segment }
    const read = await (endOffset === undefined
      ? this.deps.store.find(key)?.read(0, from, maxBytes)
      : this.deps.sealedReads.read(topic, source, { partition: 0, offset: from, maxBytes }))
    const entries = (read ?? []).filter(({ recordCount }) => recordCount > 0)
    const [first] = entries
    if (first === undefined || first.baseOffset > from) throw this.unavailable(from)
    if (isHole(first.batch)) return { end: endOf(first), bytes: 0, isLost: true }
    let end = from
    for (const entry of entries) {
      if (isHole(entry.batch)) break
      if ((attributes(entry.batch) & CONTROL) === 0) {
        const visiting = this.visitBatch(entry.batch, from, visit)
        if (visiting !== undefined) await visiting
      }
      end = endOf(entry)
    }
    return { end, bytes: entriesBytes(entries), isLost: false }
  }

  /**
   * Visits the records at these offsets, each once and in any order. It skips those that are lost,
   * and rejects if one is missing for another reason.
   */
  async fetch(offsets: Iterable<number>, visit: Visit): Promise<void> {
    const sorted = Float64Array.from(new Set(offsets)).sort()
    const share = Math.ceil(sorted.length / READS_AT_ONCE)
    const parts = Array.from({ length: READS_AT_ONCE }, (_, i) =>
      sorted.subarray(i * share, (i + 1) * share),
    )
    await forEachConcurrently(parts, READS_AT_ONCE, (part) => this.fetchSorted(part, visit))
  }

  /** Lets other work run, and waits for the background budget, once enough has been read. */
  async pace(readBytes: number, usedBytes: number): Promise<void> {
    const { scope, budget } = this.deps
    const { unpaced } = this
    unpaced.readBytes += readBytes
    unpaced.usedBytes += usedBytes
    if (unpaced.readBytes < SCAN_BYTES) return
    this.unpaced = { readBytes: 0, usedBytes: 0 }
    await scope.wait(budget.afterStep('schedules', unpaced.usedBytes))
    throwIfStopped(scope)
  }

  private async fetchSorted(wanted: Float64Array, visit: Visit): Promise<void> {
    for (let at = 0; at < wanted.length; ) {
      const from = wanted[at] as number
      const isDense = (wanted[at + DENSE_RECORDS] ?? Infinity) - from < DENSE_OFFSETS
      let usedBytes = 0
      const scanned = await this.scan(from, isDense ? SCAN_BYTES : 1, (record, reader) => {
        if (record.offset !== wanted[at]) return
        at++
        usedBytes += reader.recordBytes
        visit(record, reader)
      })
      if (scanned.isLost) at = countWhere(wanted.length, (i) => (wanted[i] as number) < scanned.end)
      else if ((wanted[at] ?? Infinity) < scanned.end) throw this.unavailable(wanted[at] as number)
      await this.pace(scanned.bytes, usedBytes)
    }
  }

  /** Most batches are small and uncompressed, and need no promise. */
  private visitBatch(batch: Uint8Array, from: number, visit: Visit): Promise<void> | undefined {
    const { memory, ports } = this.deps
    const codec = batchCodec(batch) ?? 'none'
    if (codec === 'none') return this.visitRest(new RecordReader(batch), from, visit)
    return memory.decompression.run(async (maxBytes) => {
      const records = await ports.compute.decompress(codec, recordsSection(batch), maxBytes)
      await this.visitRest(new RecordReader(batch, records), from, visit)
    })
  }

  private visitRest(reader: RecordReader, from: number, visit: Visit): Promise<void> | undefined {
    for (let record = reader.skim(); record !== undefined; record = reader.skim()) {
      if (record.offset >= from) visit(record, reader)
      if (++this.skimmed % RECORDS_PER_TURN === 0 || reader.shouldYield())
        return nextTurn(this.deps.ports.clock).then(() => this.visitRest(reader, from, visit))
    }
    return undefined
  }

  private unavailable(offset: number): EastGuardError {
    const message = `offset ${offset} of ${this.runtime.topic.name} cannot be read on this broker`
    return new EastGuardError('NOT_READY', message)
  }
}

function endOf({ baseOffset, recordCount }: Entry): number {
  return baseOffset + recordCount
}
