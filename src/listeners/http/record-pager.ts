// Reads a topic page by page. Its whole state is the cursor, so any broker can continue a read.

import { EastGuardError } from '../../base/errors.ts'
import { type Frame, framesOf, type KeyAndValue } from '../../base/schema-frame.ts'
import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { disconnected, memoryOf } from '../../broker/api.ts'
import { RecordReader, recordsSection, type StoredRecord } from '../../model/batch/decode.ts'
import { batchCodec } from '../../model/batch/header.ts'
import type { ApiLostOffsets, ApiRecord, ApiRecordPage } from '../../model/http-api.ts'
import type { Selector } from '../../model/search/filter.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { isMarker } from '../../model/transaction/marker.ts'
import type { SchemaDecoder } from '../../ports/schemas.ts'
import { fetchEntries, offsetAfterLoss, PAGE_BYTES, type ReadTopic } from './fetch-entries.ts'
import { toJsonBytes } from './json-bytes.ts'
import { type Candidate, type DecodedPage, decodePage } from './page-decoding.ts'
import { formatCursor, type ReadCursor } from './read-cursor.ts'
import { checkEnd } from './read-end.ts'
import { RecordFilter } from './record-filter.ts'
import type { Call } from './route.ts'
import { EMPTY_PAGE_WAIT_MS } from './timings.ts'

const PAGE_DECOMPRESSED_BYTES = 64 * 1024 * 1024
const RECORD_BYTES_MAX = 16 * 1024 * 1024
/** A record as objects, as JSON text and as bytes. JSON can escape one byte as six. */
const MEMORY_PER_BYTE = 8
const RECORD_OVERHEAD_BYTES = 512
/** The JSON around a header, so that many empty headers count towards the limits. */
const HEADER_BYTES = 24
/** More headers of one record are not searched, because reading them is not charged. */
const HEADERS_MAX = 10_000
const TOO_LARGE = 'a record is too large, or has too many headers'
/** The most records that a page holds for decoding: the largest `limit`. */
const CANDIDATES_MAX = 10_000

interface Page {
  readonly candidates: Candidate[]
  /** The candidates that are known to match. */
  matches: number
  scanned: number
  /** The records that were left out although they were too large to search fully. */
  unsearched: number
  scannedBytes: number
  /** Includes the records before the cursor. */
  decompressedBytes: number
  /** The memory of the fetched entries and of `candidates`. */
  usedBytes: number
  /** The memory that the next record needs and that there was no room for, or 0. */
  missingBytes: number
}

interface PagerOptions {
  /** The other records are neither searched nor decoded. */
  readonly selects: Selector
  readonly limit: number
  readonly contains: string
  readonly ignoreCase: boolean
  readonly searchHeaders: boolean
  readonly decode: boolean
  readonly skipLost: boolean
  /** Undefined for a tail, which does not look for open transactions. */
  readonly onOpenTransaction?: 'wait' | 'stop'
}

interface Inspected {
  readonly partition: number
  /** Undefined if there are too many. */
  readonly headers: Headers | undefined
  /** Whether the stored bytes pass the filter. */
  readonly isMatch: boolean
}

type Headers = StoredRecord['headers']

export class RecordPager {
  private readonly call: Call
  readonly topic: ReadTopic
  readonly cursor: ReadCursor
  private readonly onOpenTransaction: PagerOptions['onOpenTransaction']
  private readonly limit: number
  private readonly skipsLost: boolean
  private readonly selects: Selector
  private readonly filter: RecordFilter
  private readonly searchesHeaders: boolean
  private readonly decoder: SchemaDecoder | undefined

  constructor(call: Call, topic: ReadTopic, cursor: ReadCursor, options: PagerOptions) {
    this.call = call
    this.topic = topic
    this.cursor = cursor
    this.onOpenTransaction = options.onOpenTransaction
    this.limit = options.limit
    this.selects = options.selects
    this.skipsLost = options.skipLost
    this.filter = new RecordFilter(options.contains, options.ignoreCase)
    this.searchesHeaders = options.searchHeaders && !this.filter.isEmpty
    this.decoder = options.decode ? call.ports.schemaDecoder : undefined
  }

  /** The call's response charge covers the page. When memory is scarce, pages are shorter. */
  async next(waitMs: number): Promise<ApiRecordPage> {
    const page = await this.readWithMemory(waitMs)
    const isHeld = page.openTransactions !== undefined && !page.atEnd && page.scanned === 0
    return isHeld && waitMs < EMPTY_PAGE_WAIT_MS
      ? this.readWithMemory(EMPTY_PAGE_WAIT_MS - waitMs)
      : page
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
    const starts = [...positions]
    const fetched = await fetchEntries(call, topic, positions, waitMs)
    const usedBytes = fetched.reduce((sum, { entries }) => sum + memoryOf(entries), 0)
    const page: Page = {
      candidates: [],
      matches: 0,
      scanned: 0,
      unsearched: 0,
      scannedBytes: 0,
      decompressedBytes: 0,
      usedBytes,
      missingBytes: 0,
    }
    let atEnd = true
    let storeError: EastGuardError | undefined
    const lost: ApiLostOffsets[] = []
    for (const [i, result] of fetched.entries()) {
      const { error, entries, highWatermark } = result
      const [partition, start] = starts[i] as [number, number]
      const nextOffset = this.skipsLost ? offsetAfterLoss(result) : undefined
      if (nextOffset !== undefined) lost.push({ partition, offset: start, nextOffset })
      // While the object store is down, the partitions with local records go on.
      else if (error?.detail['isOffloaded'] === true) storeError = error
      else if (error !== undefined) throw error
      let offset = start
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
    const { records, failures, reason = TOO_LARGE, rest } = await this.decode(page)
    if (rest !== undefined) {
      this.rewind(starts, rest.record)
      atEnd = false
    }
    for (const { partition, nextOffset } of lost) positions.set(partition, nextOffset)
    const { scanned, unsearched } = rest ?? page
    const count = failures + unsearched
    const undecoded = count > 0 && { undecoded: { count, reason } }
    const isChecked = atEnd && onOpenTransaction !== undefined && topic.isolation === 'committed'
    const end = isChecked
      ? await checkEnd(call, topic.topicId, cursor, onOpenTransaction).catch((error: unknown) => {
          // The next page reports the error, so that this one's records are delivered.
          if (scanned === 0) throw error
          return { atEnd: false }
        })
      : { atEnd }
    return {
      records,
      scanned,
      cursor: formatCursor(topic.topicId, cursor),
      ...end,
      ...undecoded,
      ...(lost.length > 0 && { lost }),
    }
  }

  private async decode({ candidates, usedBytes }: Page): Promise<DecodedPage> {
    const { call, decoder, filter, limit } = this
    if (decoder === undefined)
      return { records: candidates.map(({ record }) => record), failures: 0 }
    return decodePage(call, candidates, { decoder, filter, limit, usedBytes })
  }

  /** Moves the cursor back to a record of this page. The partitions after its own go first. */
  private rewind(starts: readonly [number, number][], { partition, offset }: ApiRecord): void {
    const { positions } = this.cursor
    const at = starts.findIndex(([each]) => each === partition)
    for (const [later, start] of starts.slice(at + 1)) positions.set(later, start)
    positions.set(partition, offset)
    for (const [earlier] of starts.slice(0, at + 1)) {
      const position = positions.get(earlier) as number
      positions.delete(earlier)
      positions.set(earlier, position)
    }
  }

  private isFull(page: Page): boolean {
    return (
      page.matches >= this.limit ||
      page.candidates.length >= CANDIDATES_MAX ||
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
      if (record.offset >= from) {
        if (this.isFull(page)) return record.offset
        if (this.selects(record)) {
          const headers = this.headersToInspect(reader)
          const isMatch =
            this.filter.isEmpty ||
            (yield* this.filter.matches(this.searched(record, headers ?? [])))
          if (!this.add(reader, record, { partition, headers, isMatch }, page)) return record.offset
        } else page.scanned++
      }
      if (reader.shouldYield()) yield
    }
    return undefined
  }

  private headersToInspect(reader: RecordReader): Headers | undefined {
    if (this.decoder === undefined && !this.searchesHeaders) return []
    const isSmall = reader.headerCount <= HEADERS_MAX && reader.headerBytes <= RECORD_BYTES_MAX
    return isSmall ? reader.headers() : undefined
  }

  private searched({ key, value }: StoredRecord, headers: Headers): (Uint8Array | string | null)[] {
    if (!this.searchesHeaders) return [key, value]
    return [key, value, ...headers.flatMap((header) => [header.key, header.value])]
  }

  /** Returns false if there is no memory for the record. */
  private add(
    reader: RecordReader,
    record: StoredRecord,
    { partition, headers, isMatch }: Inspected,
    page: Page,
  ): boolean {
    const { offset, timestamp, key, value } = record
    const headerBytes = reader.headerBytes + HEADER_BYTES * reader.headerCount
    const bytes = 1 + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
    const frames = this.decoder && framesOf(record, headers ?? [])
    const isFramed = (frames?.key ?? frames?.value) !== undefined
    if (isMatch || (isFramed && bytes <= RECORD_BYTES_MAX)) {
      if (bytes > RECORD_BYTES_MAX) {
        const message = `the record at offset ${offset} of partition ${partition} is too large for HTTP`
        throw new EastGuardError('RECORD_TOO_LARGE', message, { hint: 'read it with eg-cli' })
      }
      const memory =
        RECORD_OVERHEAD_BYTES +
        MEMORY_PER_BYTE * bytes +
        (isFramed ? RECORD_OVERHEAD_BYTES + bytes : 0)
      if (!this.call.responseCharge.tryCover(page.usedBytes + memory)) {
        page.missingBytes = memory
        return false
      }
      page.usedBytes += memory
      if (isMatch) page.matches++
      page.candidates.push({
        record: {
          partition,
          offset,
          timestamp,
          key: toJsonBytes(key),
          value: toJsonBytes(value),
          headers: reader
            .headers()
            .map((each) => ({ key: each.key, value: toJsonBytes(each.value) })),
        },
        isMatch,
        frames: frames && isFramed ? copyOf(frames) : undefined,
        scanned: page.scanned,
        unsearched: page.unsearched,
      })
    } else if (isFramed || headers === undefined) page.unsearched++
    page.scanned++
    page.scannedBytes += bytes
    return true
  }
}

/** A slice would keep its decompressed batch in memory after that batch's charge has ended. */
function copyOf({ key, value }: KeyAndValue<Frame>): KeyAndValue<Frame> {
  const copy = ({ schemaId, payload }: Frame): Frame => ({
    schemaId,
    payload: new Uint8Array(payload),
  })
  return { key: key && copy(key), value: value && copy(value) }
}
