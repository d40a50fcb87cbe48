// The input of `produce --jsonl`: JSON lines or one JSON array, of records or of values.

import { messageOf } from '../../base/errors.ts'
import { UsageError } from '../failure.ts'
import type { Output } from '../output.ts'
import { ExportLayout, REPARTITION_ADVICE } from './export-layout.ts'
import { type JsonItem, jsonItems } from './json-items.ts'
import { idOfValue, parseJsonRecord, parseJsonValue } from './json-record.ts'
import { RewindableInput } from './rewindable.ts'
import type { InputOptions, InputRecord, RecordReader } from './types.ts'

const EPOCH_SECONDS_DIGITS = 10
const BYTE_ORDER_MARK_START = 0xef
/** Also drops a byte order mark. */
const UTF8 = new TextDecoder('utf-8', { fatal: true })
const LENIENT_UTF8 = new TextDecoder()

export function jsonReader(options: InputOptions, out: Output): RecordReader {
  const { values, keyField, idField, startAt = 1 } = options
  let warned = false
  const withId = (record: InputRecord): InputRecord =>
    idField === undefined
      ? record
      : { deduplicationId: idOfValue(record, idField, options), ...record }
  const parse = (
    item: JsonItem,
    partitions: number,
    layout?: ExportLayout,
  ): InputRecord | undefined => {
    const text = UTF8.decode(item.bytes)
    if (text.trim() === '') return undefined
    if (values) {
      const record = withId(parseJsonValue(text, keyField))
      // Usually the line is the value, which then need not be encoded again.
      const isSame = record.value === text && item.bytes[0] !== BYTE_ORDER_MARK_START
      return isSame
        ? { key: record.key, value: item.bytes, deduplicationId: record.deduplicationId }
        : record
    }
    const record = parseJsonRecord(text)
    if (record.isExported && layout !== undefined) layout.add(record, () => placeOf(item))
    else if ((record.partition ?? 0) >= partitions)
      throw new UsageError(`the topic has no partition ${record.partition}; ${REPARTITION_ADVICE}`)
    if (!warned && String(record.timestamp).length === EPOCH_SECONDS_DIGITS) {
      warned = true
      out.warn(`${placeOf(item)}: timestamp_ms is in 1970; multiply seconds by 1000`)
    }
    return withId(record)
  }
  return async function* (input, partitions) {
    const isChecked = partitions !== Infinity && options.keepPartitions !== true && !values
    const layout = isChecked ? new ExportLayout(partitions) : undefined
    await using rewindable = layout && new RewindableInput(input, options.file)
    if (layout && rewindable) await checkExport(rewindable, layout, partitions, out)
    for await (const items of jsonItems(rewindable?.secondPass() ?? input)) {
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
          if (next >= startAt) record = parse(item, partitions, layout)
        } catch (error) {
          layout?.check()
          yield { records, positions, unit, next, bytes }
          throw new UsageError(`${placeOf(item)}: ${messageOf(error)}${hintFor(error, item)}`)
        }
        if (record !== undefined) {
          records.push(record)
          positions.push(next)
          bytes += item.bytes.length + 1
        }
        next++
      }
      layout?.check()
      yield { records, positions, unit, next, bytes }
    }
  }
}

/** Reads a whole export before anything is stored, unless its first record settles whether it fits. */
async function checkExport(
  input: RewindableInput,
  layout: ExportLayout,
  partitions: number,
  out: Output,
): Promise<void> {
  let isFirst = true
  for await (const items of jsonItems(input.firstPass()))
    for (const item of items) {
      if (isFirst && LENIENT_UTF8.decode(item.bytes).trim() === '') continue
      const record = exportedIn(item)
      if (record !== undefined) layout.add(record, () => placeOf(item))
      if (layout.isRefused) return layout.check()
      if (!isFirst) continue
      isFirst = false
      if (record === undefined || record.partitionCount === partitions) return
      if (input.path !== undefined) continue
      // A pipe from `consume --follow` has no end.
      if (record.partitionCount !== undefined) return
      out.note(
        'the export has no partition_count, so all of it is read first; --keep-partitions skips that',
      )
    }
  layout.check()
}

/** The second pass reports an invalid item. */
function exportedIn({ bytes }: JsonItem): InputRecord | undefined {
  try {
    const record = parseJsonRecord(UTF8.decode(bytes))
    return record.isExported && record.partition !== undefined ? record : undefined
  } catch {
    return undefined
  }
}

function placeOf({ line, element }: JsonItem): string {
  return element === undefined ? `line ${line}` : `line ${line}, element ${element}`
}

function hintFor(error: unknown, { element }: JsonItem): string {
  if (error instanceof TypeError) return '; save the file as UTF-8'
  if (!(error instanceof SyntaxError) || element !== undefined) return ''
  return '; write one complete JSON object per line, or one JSON array'
}
