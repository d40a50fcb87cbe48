// Reads a topic page by page. Its whole state is the cursor, so any broker can continue a read.

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { disconnected, memoryOf } from '../../broker/api.ts'
import { RecordReader, recordsSection, type StoredRecord } from '../../model/batch/decode.ts'
import { batchCodec } from '../../model/batch/header.ts'
import type { ApiRecord, ApiRecordPage } from '../../model/http-api.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { isMarker } from '../../model/transaction/marker.ts'
import { fetchEntries, PAGE_BYTES, type ReadTopic } from './fetch-entries.ts'
import { asBuffer, toJsonBytes } from './json-bytes.ts'
import { formatCursor, type ReadCursor } from './read-cursor.ts'
import { checkEnd } from './read-end.ts'
import type { Call } from './route.ts'

const PAGE_DECOMPRESSED_BYTES = 64 * 1024 * 1024
/** The least wait of an empty page before the end, so that a client's loop does not spin. */
const HELD_WAIT_MS = 1000
const RECORD_BYTES_MAX = 16 * 1024 * 1024
/** A record as objects, as JSON text and as bytes. JSON can escape one byte as six. */
const MEMORY_PER_BYTE = 8
const RECORD_OVERHEAD_BYTES = 512
/** The JSON around a header, so that many empty headers count towards the limits. */
const HEADER_BYTES = 24

interface Page {
  readonly records: ApiRecord[]
  scanned: number
  scannedBytes: number
  /** Includes the records before the cursor. */
  decompressedBytes: number
  /** The memory of the fetched entries and of `records`. */
  usedBytes: number
  /** The memory that the next record needs and that there was no room for, or 0. */
  missingBytes: number
}

interface PagerOptions {
  readonly limit: number
  readonly contains: string
  /** Undefined for a tail, which does not look for open transactions. */
  readonly onOpenTransaction?: 'wait' | 'stop'
}

export class RecordPager {
  private readonly call: Call
  private readonly topic: ReadTopic
  private readonly cursor: ReadCursor
  private readonly onOpenTransaction: PagerOptions['onOpenTransaction']
  private readonly limit: number
  private readonly filter: Uint8Array

  constructor(call: Call, topic: ReadTopic, cursor: ReadCursor, options: PagerOptions) {
    this.call = call
    this.topic = topic
    this.cursor = cursor
    this.onOpenTransaction = options.onOpenTransaction
    this.limit = options.limit
    this.filter = utf8(options.contains)
  }

  /** The call's response charge covers the page. When memory is scarce, pages are shorter. */
  async next(waitMs: number): Promise<ApiRecordPage> {
    const page = await this.readWithMemory(waitMs)
    const isHeld = page.openTransactions !== undefined && !page.atEnd && page.scanned === 0
    return isHeld && waitMs < HELD_WAIT_MS ? this.readWithMemory(HELD_WAIT_MS - waitMs) : page
  }

  private async readWithMemory(waitMs: number): Promise<ApiRecordPage> {
    const { responseCharge } = this.call
    for (let maxWaitMs = waitMs; ; maxWaitMs = 0) {
      const page = await this.read(maxWaitMs)
      if (typeof page !== 'number') return page
      responseCharge.release()
      if (!(await responseCharge.add(page))) throw disconnected()
    }
  }

  /** Returns the memory to wait for if there was none for the first record. */
  private async read(waitMs: number): Promise<ApiRecordPage | number> {
    const { call, topic, cursor, onOpenTransaction } = this
    const { positions } = cursor
    const order = [...positions.keys()]
    const fetched = await fetchEntries(call, topic, positions, waitMs)
    const usedBytes = fetched.reduce((sum, { entries }) => sum + memoryOf(entries), 0)
    const page: Page = {
      records: [],
      scanned: 0,
      scannedBytes: 0,
      decompressedBytes: 0,
      usedBytes,
      missingBytes: 0,
    }
    let atEnd = true
    let storeError: EastGuardError | undefined
    for (const [i, { error, entries, highWatermark }] of fetched.entries()) {
      // While the object store is down, the partitions with local records go on.
      if (error?.detail['isOffloaded'] === true) storeError = error
      else if (error !== undefined) throw error
      const partition = order[i] as number
      let offset = positions.get(partition) as number
      for (const entry of entries) {
        if (this.isFull(page)) break
        offset = await this.scan(entry, partition, offset, page)
        // Move the partition to the back, so that a busy one cannot starve the others.
        positions.delete(partition)
        positions.set(partition, offset)
      }
      atEnd &&= highWatermark >= 0 && offset >= highWatermark
    }
    if (page.missingBytes > 0 && page.scanned === 0) return usedBytes + page.missingBytes
    if (storeError !== undefined && usedBytes === 0) throw storeError
    const { records, scanned } = page
    const isChecked = atEnd && onOpenTransaction !== undefined && topic.isolation === 'committed'
    const end = isChecked
      ? await checkEnd(call, topic.topicId, cursor, onOpenTransaction).catch((error: unknown) => {
          // The next page reports the error, so that this one's records are delivered.
          if (scanned === 0) throw error
          return { atEnd: false }
        })
      : { atEnd }
    return { records, scanned, cursor: formatCursor(topic.topicId, cursor), ...end }
  }

  private isFull(page: Page): boolean {
    return (
      page.records.length >= this.limit ||
      page.scannedBytes >= PAGE_BYTES ||
      page.decompressedBytes >= PAGE_DECOMPRESSED_BYTES ||
      page.missingBytes > 0
    )
  }

  /** Adds the entry's records to the page and returns the next offset to read. */
  private async scan(entry: Entry, partition: number, from: number, page: Page): Promise<number> {
    const { api, ports, signal } = this.call
    const { batch } = entry
    if (isMarker(batch)) return entry.baseOffset + entry.recordCount
    const codec = batchCodec(batch)
    if (codec === undefined)
      throw new EastGuardError('DECODE_FAILED', 'a batch has an unknown codec')
    const scan = (records?: Uint8Array): Promise<number | undefined> =>
      runStepsYielding(
        this.addRecords(new RecordReader(batch, records), partition, from, page),
        ports.clock,
      )
    const stoppedAt =
      codec === 'none'
        ? await scan()
        : await api.memory.decompression.run(async (maxBytes) => {
            signal.throwIfAborted()
            const records = await ports.compute.decompress(codec, recordsSection(batch), maxBytes)
            const next = await scan(records)
            page.decompressedBytes += records.length
            return next
          })
    return stoppedAt ?? entry.baseOffset + entry.recordCount
  }

  /** Returns the offset of the first record that did not fit, if any. */
  private *addRecords(
    reader: RecordReader,
    partition: number,
    from: number,
    page: Page,
  ): Steps<number | undefined> {
    for (let record = reader.skim(); record !== undefined; record = reader.skim()) {
      if (record.offset >= from && !this.add(reader, record, partition, page)) return record.offset
      if (reader.shouldYield()) yield
    }
    return undefined
  }

  /** Returns false if the page is full. */
  private add(reader: RecordReader, record: StoredRecord, partition: number, page: Page): boolean {
    if (this.isFull(page)) return false
    const { offset, timestamp, key, value } = record
    const headerBytes = reader.headerBytes + HEADER_BYTES * reader.headerCount
    const bytes = 1 + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
    if (this.filter.length === 0 || this.matches(key) || this.matches(value)) {
      if (bytes > RECORD_BYTES_MAX) {
        const message = `the record at offset ${offset} of partition ${partition} is too large for HTTP`
        throw new EastGuardError('RECORD_TOO_LARGE', message, { hint: 'read it with eg-cli' })
      }
      const memory = RECORD_OVERHEAD_BYTES + MEMORY_PER_BYTE * bytes
      if (!this.call.responseCharge.tryCover(page.usedBytes + memory)) {
        page.missingBytes = memory
        return false
      }
      page.usedBytes += memory
      page.records.push({
        partition,
        offset,
        timestamp,
        key: toJsonBytes(key),
        value: toJsonBytes(value),
        headers: reader
          .headers()
          .map((each) => ({ key: each.key, value: toJsonBytes(each.value) })),
      })
    }
    page.scanned++
    page.scannedBytes += bytes
    return true
  }

  private matches(bytes: Uint8Array | null): boolean {
    return bytes !== null && asBuffer(bytes).indexOf(this.filter) >= 0
  }
}
