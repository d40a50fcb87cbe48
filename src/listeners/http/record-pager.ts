// Reads a topic page by page. Its whole state is the cursor, so any broker can continue a read.

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { nextTurn } from '../../base/timing.ts'
import { type FetchedPartition, startFetch } from '../../broker/api.ts'
import { RecordReader, recordsSection } from '../../model/batch/decode.ts'
import { batchCodec } from '../../model/batch/header.ts'
import type { ApiRecord, ApiRecordPage } from '../../model/http-api.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { asBuffer, toJsonBytes } from './json-bytes.ts'
import { invalid } from './responses.ts'
import type { Call } from './route.ts'

const PAGE_BYTES = 1024 * 1024
const PARTITION_BYTES = 256 * 1024
const RECORD_BYTES_MAX = 16 * 1024 * 1024
const RECORDS_PER_TURN = 4096
/** The JSON around a header, so that many empty headers count towards the limits. */
const HEADER_BYTES = 24

/** The next offset of each partition, in the order in which they will be read. */
export type Positions = Map<number, number>

/** A cursor is `topicId.partition-offset.partition-offset...`. */
export function parseCursor(cursor: string, topicId: TopicId): Positions {
  if (!/^[0-9a-f]+(\.\d{1,6}-\d{1,15})+$/.test(cursor)) throw invalid('the cursor is malformed')
  const [id, ...pairs] = cursor.split('.')
  if (id !== topicId) throw invalid('the cursor belongs to another topic, or to a deleted one')
  return new Map(pairs.map((pair) => pair.split('-').map(Number) as [number, number]))
}

interface Page {
  readonly records: ApiRecord[]
  scanned: number
  scannedBytes: number
}

export class RecordPager {
  private readonly call: Call
  private readonly topicId: TopicId
  private readonly positions: Positions
  private readonly limit: number
  private readonly filter: Uint8Array

  constructor(
    call: Call,
    topicId: TopicId,
    positions: Positions,
    options: { limit: number; contains: string },
  ) {
    this.call = call
    this.topicId = topicId
    this.positions = positions
    this.limit = options.limit
    this.filter = utf8(options.contains)
  }

  async next(waitMs: number): Promise<ApiRecordPage> {
    const { positions } = this
    const order = [...positions.keys()]
    const fetched = await this.fetch(waitMs)
    const page: Page = { records: [], scanned: 0, scannedBytes: 0 }
    let atEnd = true
    for (const [i, { error, entries, highWatermark }] of fetched.entries()) {
      if (error !== undefined) throw error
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
    const cursor = [this.topicId, ...Array.from(positions, (pair) => pair.join('-'))].join('.')
    return { records: page.records, scanned: page.scanned, cursor, atEnd }
  }

  private isFull(page: Page): boolean {
    return page.records.length >= this.limit || page.scannedBytes >= PAGE_BYTES
  }

  private fetch(maxWaitMs: number): Promise<readonly FetchedPartition[]> {
    const { api, context, ports, signal } = this.call
    signal.throwIfAborted()
    const partitions = Array.from(this.positions, ([partition, offset]) => ({
      topicId: this.topicId,
      partition,
      offset,
      maxBytes: PARTITION_BYTES,
    }))
    const query = { partitions, minBytes: 1, maxBytes: PAGE_BYTES, maxWaitMs }
    const pending = startFetch(api.records, context, ports.clock, query)
    return new Promise((resolve, reject) => {
      const cancel = (): void => {
        pending.cancel()
        reject(signal.reason)
      }
      signal.addEventListener('abort', cancel)
      void pending.result.then((result) => {
        signal.removeEventListener('abort', cancel)
        resolve(result)
      })
    })
  }

  /** Adds the entry's records to the page and returns the next offset to read. */
  private async scan(entry: Entry, partition: number, from: number, page: Page): Promise<number> {
    const reader = await this.decode(entry.batch)
    for (let record = reader.next(); record !== undefined; record = reader.next()) {
      if ((reader.left + 1) % RECORDS_PER_TURN === 0) {
        await nextTurn(this.call.ports.clock)
      }
      const { offset, timestamp, key, value, headers } = record
      if (offset < from) continue
      if (this.isFull(page)) return offset
      const bytes = headers.reduce(
        (sum, header) => sum + HEADER_BYTES + header.key.length + (header.value?.length ?? 0),
        1 + (key?.length ?? 0) + (value?.length ?? 0),
      )
      page.scanned++
      page.scannedBytes += bytes
      if (this.filter.length > 0 && !this.matches(key) && !this.matches(value)) continue
      if (bytes > RECORD_BYTES_MAX) {
        const message = `the record at offset ${offset} of partition ${partition} is too large for HTTP`
        throw new EastGuardError('RECORD_TOO_LARGE', message, { hint: 'read it with eg-cli' })
      }
      page.records.push({
        partition,
        offset,
        timestamp,
        key: toJsonBytes(key),
        value: toJsonBytes(value),
        headers: headers.map((header) => ({ key: header.key, value: toJsonBytes(header.value) })),
      })
    }
    return entry.baseOffset + entry.recordCount
  }

  private matches(bytes: Uint8Array | null): boolean {
    return bytes !== null && asBuffer(bytes).indexOf(this.filter) >= 0
  }

  private async decode(batch: Uint8Array): Promise<RecordReader> {
    const codec = batchCodec(batch)
    if (codec === undefined)
      throw new EastGuardError('DECODE_FAILED', 'a batch has an unknown codec')
    if (codec === 'none') return new RecordReader(batch)
    const { decompression, ports } = this.call
    const records = await decompression.run((maxBytes) =>
      ports.compute.decompress(codec, recordsSection(batch), maxBytes),
    )
    return new RecordReader(batch, records)
  }
}
