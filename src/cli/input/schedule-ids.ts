// The schedule ids of `produce`. Records that share an id replace each other, so none may get one by
// mistake.

import { messageOf } from '../../base/errors.ts'
import { offsetOfId, quoted } from '../../model/schedule/headers.ts'
import { UsageError } from '../failure.ts'
import { idOfValue } from './json-record.ts'
import type { InputOptions, InputRecord, RecordChunk, RecordReader } from './types.ts'

/** Only so many ids are compared, to bound the memory. */
const COMPARED_IDS_MAX = 1_000_000

export function withScheduleIds(read: RecordReader, options: InputOptions): RecordReader {
  const { scheduleId, scheduleIdField: field } = options
  if (scheduleId !== undefined) return onlyRecord(read)
  if (field === undefined) return read
  if (!options.jsonl && !options.csv)
    throw new UsageError('--schedule-id-field needs --jsonl or --csv')
  const seen = new Set<string>()
  const withId = (record: InputRecord): InputRecord => {
    const id = idOfValue(record, field, options, 'schedule-id')
    if (offsetOfId(id) !== undefined)
      throw new UsageError(`the id ${id} is reserved for a record without an id`)
    if (seen.has(id))
      throw new UsageError(
        `the id ${quoted(id)} is repeated, so this record would replace an earlier one; choose a field that is unique`,
      )
    if (seen.size < COMPARED_IDS_MAX) seen.add(id)
    return { scheduleId: id, ...record }
  }
  return async function* (input, partitions) {
    for await (const chunk of read(input, partitions)) {
      const records: InputRecord[] = []
      try {
        for (const record of chunk.records) records.push(withId(record))
      } catch (error) {
        const next = chunk.positions[records.length] as number
        yield { ...chunk, records, positions: chunk.positions.slice(0, records.length), next }
        throw new UsageError(`${chunk.unit} ${next}: ${messageOf(error)}`)
      }
      yield { ...chunk, records }
    }
  }
}

/** Yields nothing until the input has ended. */
function onlyRecord(read: RecordReader): RecordReader {
  return async function* (input, partitions) {
    let found: RecordChunk | undefined
    for await (const chunk of read(input, partitions)) {
      if (chunk.records.length + (found?.records.length ?? 0) > 1)
        throw new UsageError(
          'the input has several records, which would replace each other under one --schedule-id; use --schedule-id-field',
        )
      if (!found?.records.length) found = chunk
    }
    if (found !== undefined) yield found
  }
}
