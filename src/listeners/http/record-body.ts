// The records of a produce request. A key, value or header value that is a JSON document, a number
// or a boolean is stored as its source text, so that no digit is lost.

import * as z from 'zod'
import { compacted, membersOf, parsed, type Span, valueAt, walk } from '../../base/json-source.ts'
import { ID_BYTES_MAX } from '../../model/batch/deduplication.ts'
import { TIMESTAMP_MAX } from '../../model/batch/encode.ts'
import type { JsonBytes } from '../../model/http-api.ts'
import { fromJsonBytes } from './json-bytes.ts'
import { BYTES, TEXT } from './schemas.ts'
import { boundedArray } from './validation.ts'

export const RECORDS_MAX = 1000
const HEADERS_MAX = 64

export interface NewRecord {
  readonly key: JsonBytes
  readonly value: JsonBytes
  readonly headers: readonly { readonly key: string; readonly value: JsonBytes }[]
  readonly deduplicationId: JsonBytes
  readonly partition?: number | undefined
  readonly timestamp?: number | undefined
}

// The first half of each pipe is what the OpenAPI document shows. The second sees what
// `toStoredForms` has made of it.
const FIELD = z
  .unknown()
  .describe('A string, null, {"base64": "..."} for bytes, or other JSON, which is stored as text.')
  .pipe(BYTES)
const HEADER = z.strictObject({ key: TEXT, value: FIELD })
const { $schema: _dialect, ...HEADER_SCHEMA } = z.toJSONSchema(HEADER, { io: 'input' })
const HEADERS = z
  .unknown()
  .meta({
    description: `An object of at most ${HEADERS_MAX} names and values, or a list of {"key", "value"}.`,
    anyOf: [
      { type: 'array', items: HEADER_SCHEMA, maxItems: HEADERS_MAX },
      { type: 'object', maxProperties: HEADERS_MAX },
    ],
  })
  .refine(
    (value) => Boolean(Array.isArray(value)),
    'expected an object of names and values, or a list of {"key", "value"}',
  )
  .pipe(boundedArray(HEADER, HEADERS_MAX))

const ID_FORMS = 'a string, a number or {"base64": "..."}'
const ID = z
  .unknown()
  .describe(
    `Within the topic's deduplication window, a partition stores one record per id: ${ID_FORMS}, of 1 to ${ID_BYTES_MAX} bytes.`,
  )
  .refine((id) => !needsSource(id), `expected ${ID_FORMS}`)
  .pipe(BYTES)
  .refine(
    (id) => {
      const bytes = fromJsonBytes(id)
      return bytes === null || (bytes.length > 0 && bytes.length <= ID_BYTES_MAX)
    },
    { error: `expected 1 to ${ID_BYTES_MAX} bytes`, when: ({ issues }) => issues.length === 0 },
  )

/** The fields that a scheduled record has too. */
export const RECORD_FIELDS: {
  readonly key: z.ZodType<JsonBytes>
  readonly value: z.ZodType<JsonBytes>
  readonly headers: z.ZodType<NewRecord['headers']>
  readonly partition: z.ZodOptional<z.ZodInt>
  readonly deduplicationId: z.ZodType<JsonBytes>
} = {
  key: FIELD.default(null),
  value: FIELD,
  headers: HEADERS.default([]),
  partition: z.int().min(0).optional(),
  deduplicationId: ID.default(null),
}

const SCHEDULING_FIELD = /^(delay(_?ms)?|deliver_?at|cron|time_?zone|schedule_?id)$/i

/** Other unknown fields get the usual message. */
function misplacedField(issue: z.core.$ZodRawIssue): string | undefined {
  if (issue.code !== 'unrecognized_keys') return undefined
  const field = issue.keys.find((key) => SCHEDULING_FIELD.test(key))
  return (
    field &&
    `this route writes at once and takes no '${field}'; to deliver records later, POST them to /v1/topics/NAME/schedules`
  )
}

const RECORD = z.strictObject(
  {
    ...RECORD_FIELDS,
    timestamp: z.int('expected milliseconds since 1970').min(-1).max(TIMESTAMP_MAX).optional(),
    offset: z
      .int()
      .optional()
      .describe('Ignored, so that records can be written as they were read.'),
    decodedKey: z.unknown().optional().describe('Ignored too.'),
    decodedValue: z.unknown().optional().describe('Ignored too.'),
  },
  { error: misplacedField },
)

export const PRODUCE_BODY: z.ZodType<{ records: NewRecord[] }> = z.strictObject(
  {
    records: boundedArray(RECORD, RECORDS_MAX),
  },
  { error: misplacedField },
)

type Fields = Record<string, unknown>

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function needsSource(value: unknown): boolean {
  if (value === undefined || value === null || typeof value === 'string') return false
  return !(isObject(value) && 'base64' in value && Object.keys(value).length === 1)
}

function recordNeedsSource({ key, value, headers, deduplicationId }: Fields): boolean {
  if (typeof deduplicationId === 'number') return true
  if (needsSource(key) || needsSource(value) || isObject(headers)) return true
  return Array.isArray(headers) && headers.some((each) => isObject(each) && pairNeedsSource(each))
}

function pairNeedsSource({ key, value }: Fields): boolean {
  return needsSource(key) || needsSource(value)
}

/** The spans of an object's fields. As in parsing, the last of a name wins. */
type Spans = ReadonlyMap<string, Span>

function replacePair(pair: Fields, text: string, spans: Spans): void {
  if (needsSource(pair['key'])) pair['key'] = compacted(text, spans.get('key') as Span)
  if (needsSource(pair['value'])) pair['value'] = compacted(text, spans.get('value') as Span)
}

function replaceRecord(record: Fields, text: string, spans: Spans): void {
  replacePair(record, text, spans)
  if (typeof record['deduplicationId'] === 'number')
    record['deduplicationId'] = compacted(text, spans.get('deduplicationId') as Span)
  const source = spans.get('headers') as Span
  const { headers } = record
  if (isObject(headers)) {
    // One more than is allowed, so that the validation refuses them.
    record['headers'] = membersOf(text, source.start)
      .slice(0, HEADERS_MAX + 1)
      .map(([key, at]) => {
        const value = parsed(text, at)
        return { key, value: needsSource(value) ? compacted(text, at) : value }
      })
  } else if (Array.isArray(headers) && headers.length <= HEADERS_MAX) {
    for (const [i, [, { start }]] of membersOf(text, source.start).entries())
      if (isObject(headers[i])) replacePair(headers[i], text, new Map(membersOf(text, start)))
  }
}

/** Reads the body once. Of a repeated list of records, the last counts. */
function spansOfRecords(text: string): Spans[] {
  let records: Spans[] = []
  const readRecord = (start: number): number => {
    const spans = new Map<string, Span>()
    if (records.length < RECORDS_MAX) records.push(spans)
    if (text[start] !== '{') return valueAt(text, start).end
    return walk(text, start, (at, name) => {
      const span = valueAt(text, at)
      spans.set(name, span)
      return span.end
    })
  }
  walk(text, 0, (at, name) => {
    if (name !== 'records' || text[at] !== '[') return valueAt(text, at).end
    records = []
    return walk(text, at, readRecord)
  })
  return records
}

/** Leaves whatever is invalid to the validation. */
export function toStoredForms(body: unknown, text: string): void {
  const records = isObject(body) ? body['records'] : undefined
  if (!Array.isArray(records) || records.length > RECORDS_MAX) return
  let spans: Spans[] | undefined
  for (const [i, record] of records.entries()) {
    if (!isObject(record) || !recordNeedsSource(record)) continue
    spans ??= spansOfRecords(text)
    replaceRecord(record, text, spans[i] as Spans)
  }
}
