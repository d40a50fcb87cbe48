// The files in which the record browser saves its records.

import { groupBy } from '../../base/collections/maps.ts'
import type { ApiRecord, ApiTopic, JsonBytes } from '../../model/http-api.ts'
import { oldestFirst } from '../../model/search/place.ts'

/** In the order of time, but each partition keeps its own order, so that a write-back restores it. */
function ordered(records: readonly ApiRecord[]): ApiRecord[] {
  const lastFirst = records.toSorted((a, b) => b.offset - a.offset)
  const left = groupBy(lastFirst, ({ partition }) => partition)
  return records
    .toSorted(oldestFirst)
    .map(({ partition }) => left.get(partition)?.pop() as ApiRecord)
}

function field(name: string, content: JsonBytes): Record<string, string | null> {
  return content === null || typeof content === 'string'
    ? { [name]: content }
    : { [`${name}_base64`]: content.base64 }
}

/** As `eg-cli consume --json` prints them, and `eg-cli produce --jsonl` reads them. */
export function asJsonLines(records: readonly ApiRecord[], { name, partitions }: ApiTopic): string {
  const lines = ordered(records).map(({ partition, offset, timestamp, key, value, headers }) => ({
    topic: name,
    partition,
    offset,
    timestamp_ms: timestamp,
    ...field('key', key),
    ...field('value', value),
    headers: headers.map((header) => ({ key: header.key, ...field('value', header.value) })),
    partition_count: Math.max(partitions, partition + 1),
  }))
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('')
}

/** The body of a produce request to the HTTP API. */
export function asRequestBody(records: readonly ApiRecord[]): string {
  const stored = ordered(records).map(({ decodedKey: _key, decodedValue: _value, ...rest }) => rest)
  return `${JSON.stringify({ records: stored }, null, 2)}\n`
}
