// Searching a topic: a stream of JSON lines, with the matches in the order of time.

import * as z from 'zod'
import { utf8 } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Decoded } from '../../../base/schema-frame.ts'
import { nextTurn } from '../../../base/timing.ts'
import { toEastGuardError } from '../../../broker/api.ts'
import type { ApiRecord, ApiSearchLine, JsonBytes } from '../../../model/http-api.ts'
import { readZonedTime } from '../../../model/schedule/zoned-time.ts'
import { selectorOf } from '../../../model/search/filter.ts'
import { newestFirst, oldestFirst, type Place } from '../../../model/search/place.ts'
import { inTimeOrder, type TimeOrder } from '../../../model/search/time-order.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { keyOf, RECORD_QUERY } from '../record-query.ts'
import { errorBody } from '../responses.ts'
import { type Call, PLAIN, type Route } from '../route.ts'
import { SEARCH_LINE } from '../schemas.ts'
import { SearchScan } from '../search-scan.ts'
import { SEARCH_PROGRESS_MS } from '../timings.ts'
import { parseQuery, wholeNumber } from '../validation.ts'

const JSON_LINES = 'application/x-ndjson'
const LINE_RECORDS = 500
const RECORD_OVERHEAD_BYTES = 256
/** For the matches that wait to be sorted. With less, a search that has many reads them more often. */
const KEPT_BYTES = { most: 8 * MIB, onePage: MIB, least: MIB / 16 }
/** A string can take two bytes for each character, and the kept records can exceed their limit by half. */
const MEMORY_PER_KEPT_BYTE = 3

const TIME = z
  .string()
  .transform((text, context) => {
    // A plus sign that was not percent-encoded arrives as a space.
    const time = /^\d{1,16}$/.test(text)
      ? Number(text)
      : readZonedTime(text.replace(/(:\d\d(?:\.\d+)?) (?=\d)/, '$1+'))
    if (typeof time === 'string') context.addIssue(time)
    return time
  })
  .pipe(z.number().min(0))
  .optional()

const QUERY = z.strictObject({
  ...RECORD_QUERY,
  start: TIME.describe(
    'Only records at or after this time: ms since 1970, or ISO 8601 with a zone.',
  ),
  end: TIME.describe('Only records before this time.'),
  order: z.enum(['oldest', 'newest']).default('oldest').describe('Which records come first.'),
  limit: wholeNumber(1).optional().describe('Default: every match.'),
  after: z
    .string()
    .regex(/^-?\d{1,16}\.\d{1,6}\.\d{1,16}$/, 'pass the `next` of an earlier search unchanged')
    .optional()
    .describe('Continue at the `next` of a search that reached its limit.'),
})

function placeOf(cursor: string): Place {
  const [timestamp = 0, partition = 0, offset = 0] = cursor.split('.').map(Number)
  return { timestamp, partition, offset }
}

function lengthOf(part: JsonBytes | Decoded | undefined): number {
  if (part === null || part === undefined) return 0
  if (typeof part === 'string') return part.length
  return ('base64' in part ? part.base64 : 'json' in part ? part.json : part.error).length
}

function sizeOf({ key, value, headers, decodedKey, decodedValue }: ApiRecord): number {
  let size = lengthOf(key) + lengthOf(value) + lengthOf(decodedKey) + lengthOf(decodedValue)
  for (const header of headers) size += header.key.length + lengthOf(header.value)
  return size + RECORD_OVERHEAD_BYTES * (1 + headers.length / 4)
}

/** Returns how many bytes of records the search may keep. It leaves half of the pool to consumers. */
function reserveMemory({ memory }: Call, limit: number | undefined): number {
  const charge = memory.lastingCharge('streams')
  const { freeBytes, bytesMax } = charge.account.pool
  const { most, onePage, least } = KEPT_BYTES
  const wanted = (limit ?? Infinity) > LINE_RECORDS ? most : onePage
  const share = Math.floor((freeBytes - bytesMax / 2) / 2 / MEMORY_PER_KEPT_BYTE)
  const bytes = Math.max(least, Math.min(wanted, share))
  if (charge.tryAdd(MEMORY_PER_KEPT_BYTE * bytes)) return bytes
  throw new EastGuardError('TOO_MANY_REQUESTS', 'the broker has no memory for another search')
}

async function* lines(
  { ports: { clock }, signal }: Call,
  scan: SearchScan,
  order: TimeOrder,
): AsyncIterable<ApiSearchLine> {
  const source = { read: scan.read.bind(scan), sizeOf, detach: (record: ApiRecord) => record }
  let [matched, returned, lastLineMs] = [0, 0, -Infinity]
  let last: Place | undefined
  const lineOf = (records: readonly ApiRecord[]): ApiSearchLine => {
    lastLineMs = clock.monotonic()
    return { records, scanned: scan.scanned, matched, progress: scan.progress(), atEnd: false }
  }
  for await (const found of inTimeOrder(source, order)) {
    const { records } = found
    matched = found.matched
    for (let at = 0; at < records.length; at += LINE_RECORDS)
      yield lineOf(records.slice(at, at + LINE_RECORDS))
    returned += records.length
    last = records.at(-1) ?? last
    if (clock.monotonic() - lastLineMs >= SEARCH_PROGRESS_MS) yield lineOf([])
    await nextTurn(clock)
    signal.throwIfAborted()
  }
  const hasMore = returned === order.limit && matched > returned
  const next = hasMore && last && { next: `${last.timestamp}.${last.partition}.${last.offset}` }
  yield { ...lineOf([]), atEnd: true, ...next, ...scan.gaps() }
}

async function* encoded(
  { responseCharge }: Call,
  all: AsyncIterable<ApiSearchLine>,
): AsyncIterable<Uint8Array> {
  try {
    for await (const line of all) {
      const bytes = utf8(`${JSON.stringify(line)}\n`)
      responseCharge.set(bytes.length)
      yield bytes
      responseCharge.release()
    }
  } catch (error) {
    yield utf8(`${JSON.stringify({ error: errorBody(toEastGuardError(error)) })}\n`)
  }
}

export const SEARCH_ROUTE: Route = {
  id: 'search',
  method: 'GET',
  path: '/v1/topics/:name/search',
  summary: 'Search all partitions, and stream the matches in the order of time',
  cost: PLAIN,
  query: QUERY,
  response: SEARCH_LINE,
  stream: JSON_LINES,
  async respond(call) {
    const { api, context, name } = call
    const query = parseQuery(QUERY, call.request.query)
    const { start, end, limit } = query
    const selects = selectorOf({ key: keyOf(query), start, end })
    await api.access.require(context, { operation: 'consume', resource: 'topic', name })
    const topic = await api.topics.route(context, { name })
    const after = query.after === undefined ? undefined : placeOf(query.after)
    const isOldest = query.order === 'oldest'
    const bytesMax = reserveMemory(call, limit)
    const scan = new SearchScan(call, topic, query, selects)
    await scan.open(topic, isOldest && after ? Math.max(after.timestamp, start ?? 0) : start)
    const order = { compare: isOldest ? oldestFirst : newestFirst, bytesMax, limit, after }
    const body = encoded(call, lines(call, scan, order))
    return { status: 200, contentType: JSON_LINES, headers: { 'x-accel-buffering': 'no' }, body }
  },
}
