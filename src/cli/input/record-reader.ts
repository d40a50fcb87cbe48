// Chooses the reader for the input format of `produce`, and checks that its options fit together.

import { UsageError } from '../failure.ts'
import type { Output } from '../output.ts'
import { csvReader } from './csv-records.ts'
import { jsonReader } from './json-records.ts'
import { lineReader } from './line-records.ts'
import type { InputOptions, RecordReader } from './types.ts'

export function recordReader(typed: InputOptions, out: Output): RecordReader {
  const { delimiter, keySeparator, keyField } = typed
  const options = {
    ...typed,
    ...(delimiter !== undefined && { delimiter: separatorOf('--delimiter', delimiter) }),
    ...(keySeparator !== undefined && {
      keySeparator: separatorOf('--key-separator', keySeparator),
    }),
  }
  if (options.literalIds && (options.idField ?? options.scheduleIdField) === undefined)
    throw new UsageError('--literal-ids needs --id-field or --schedule-id-field')
  if (options.jsonl) {
    if (keyField === undefined || options.values) return jsonReader(options, out)
    throw new UsageError('--key-field needs --values with --jsonl: a record has its own "key"')
  }
  if (options.keepPartitions) throw new UsageError('--keep-partitions needs --jsonl')
  if (options.values) throw new UsageError('--values needs --jsonl')
  if (!options.csv && options.idField !== undefined)
    throw new UsageError('--id-field needs --jsonl or --csv')
  if (!options.csv) return lineReader(options, out)
  if (options.tombstone && keyField === undefined)
    throw new UsageError('--tombstone needs --key-field with --csv')
  return csvReader(options, out)
}

function separatorOf(flag: string, typed: string): string {
  if (typed === '') throw new UsageError(`${flag} is empty`)
  // `\t` typed in a shell is two characters.
  return typed === '\\t' ? '\t' : typed
}
