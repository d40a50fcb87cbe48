// The input of `produce --jsonl`: JSON lines or one JSON array, of records or of values.

import { utf8 } from '../../base/bytes.ts'
import { messageOf } from '../../base/errors.ts'
import { partitionOf } from '../../model/topic/partitioner.ts'
import { UsageError } from '../failure.ts'
import type { Output } from '../output.ts'
import { type JsonItem, jsonItems } from './json-items.ts'
import { idOfValue, parseJsonRecord, parseJsonValue } from './json-record.ts'
import type { InputOptions, InputRecord, RecordReader } from './types.ts'

const EPOCH_SECONDS_DIGITS = 10
/** Also drops a byte order mark. */
const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** The input as a whole does not fit the topic, so the records that are not yet sent stay out too. */
class OtherLayout extends UsageError {}

export function jsonReader(options: InputOptions, out: Output): RecordReader {
  const { values, keyField, idField, startAt = 1 } = options
  let warned = false
  const withId = (record: InputRecord): InputRecord =>
    idField === undefined
      ? record
      : { deduplicationId: idOfValue(record, idField, options), ...record }
  const parse = (item: JsonItem, partitions: number): InputRecord | undefined => {
    const text = UTF8.decode(item.bytes)
    if (text.trim() === '') return undefined
    if (values) return withId(parseJsonValue(text, keyField))
    const record = parseJsonRecord(text)
    checkPartition(record, partitions, options)
    if (!warned && String(record.timestamp).length === EPOCH_SECONDS_DIGITS) {
      warned = true
      out.warn(`${placeOf(item)}: timestamp_ms is in 1970; multiply seconds by 1000`)
    }
    return withId(record)
  }
  return async function* (input, partitions) {
    for await (const items of jsonItems(input)) {
      const [first] = items
      if (first === undefined) continue
      const unit = first.element === undefined ? 'line' : 'element'
      const records: InputRecord[] = []
      const positions: number[] = []
      let next = first.element ?? first.line
      let bytes = 0
      for (const item of items) {
        let record: InputRecord | undefined
        try {
          if (next >= startAt) record = parse(item, partitions)
        } catch (error) {
          if (!(error instanceof OtherLayout)) yield { records, positions, unit, next, bytes }
          throw new UsageError(`${placeOf(item)}: ${messageOf(error)}${hintFor(error, item)}`)
        }
        if (record !== undefined) {
          records.push(record)
          positions.push(next)
          bytes += item.bytes.length + 1
        }
        next++
      }
      yield { records, positions, unit, next, bytes }
    }
  }
}

/** An export does not say how many partitions its topic had, but its keys do. */
function checkPartition(
  { key, partition, isExported }: InputRecord,
  partitions: number,
  { keepPartitions }: InputOptions,
): void {
  if (partition === undefined || partitions === Infinity) return
  const remedy = 'add --repartition to partition by key'
  if (partition >= partitions)
    throw new (isExported ? OtherLayout : UsageError)(
      `the topic has no partition ${partition}; ${remedy}`,
    )
  if (!isExported || key === null || keepPartitions) return
  const expected = partitionOf(typeof key === 'string' ? utf8(key) : key, partitions)
  if (expected === partition) return
  throw new OtherLayout(
    `the record is from partition ${partition}, but producers put its key into partition ${expected} of this topic's ${partitions}, so the key would be in both; ${remedy}, or --keep-partitions if your producers choose partitions in another way`,
  )
}

function placeOf({ line, element }: JsonItem): string {
  return element === undefined ? `line ${line}` : `line ${line}, element ${element}`
}

function hintFor(error: unknown, { element }: JsonItem): string {
  if (error instanceof TypeError) return '; save the file as UTF-8'
  if (!(error instanceof SyntaxError) || element !== undefined) return ''
  return '; write one complete JSON object per line, or one JSON array'
}
