// The plain input of `produce`: one record per line.

import { UsageError } from '../failure.ts'
import { linesOf } from '../lines.ts'
import type { Output } from '../output.ts'
import { formatWarnings } from './format-warnings.ts'
import { contentOf, isBlank, KeyField } from './key-field.ts'
import { type InputOptions, type InputRecord, ITEM_BYTES_MAX, type RecordReader } from './types.ts'

const SAMPLE_LINES = 2

interface LineParser {
  /** Undefined: skip the line. */
  parse(line: Uint8Array, number: number): InputRecord | undefined
  finish?(): void
}

export function lineReader(options: InputOptions, out: Output): RecordReader {
  const parser = lineParser(options, out)
  const { startAt = 1 } = options
  return async function* (input) {
    let number = 1
    const sample: Uint8Array[] = []
    const warn = (): void => {
      for (const warning of formatWarnings(sample, options)) out.warn(warning)
    }
    try {
      for await (const lines of linesOf(input, ITEM_BYTES_MAX)) {
        const records: InputRecord[] = []
        const positions: number[] = []
        let bytes = 0
        try {
          for (const line of lines) {
            if (sample.length < SAMPLE_LINES && sample.push(line) === SAMPLE_LINES) warn()
            const record = number < startAt ? undefined : parser.parse(line, number)
            if (record !== undefined) {
              records.push(record)
              positions.push(number)
              bytes += line.length + 1
            }
            number++
          }
        } finally {
          yield { records, positions, unit: 'line', next: number, bytes }
        }
      }
    } finally {
      if (sample.length < SAMPLE_LINES) warn()
    }
    parser.finish?.()
  }
}

function lineParser(options: InputOptions, out: Output): LineParser {
  const { keySeparator, keyField, delimiter = '\t' } = options
  if (keySeparator !== undefined) return keyValueParser(keySeparator)
  if (keyField === undefined)
    return { parse: options.tombstone ? wholeLineKey : (value) => ({ key: null, value }) }
  if (!/^0*[1-9]\d*$/.test(keyField))
    throw new UsageError('--key-field takes a number from 1, or a name with --csv or --values')
  const keys = new KeyField(Number(keyField), delimiter, out)
  return {
    parse: (value, number) => {
      const key = keys.keyOf(value, number)
      return key === undefined ? undefined : { key, value }
    },
    finish: () => keys.finish(),
  }
}

function wholeLineKey(line: Uint8Array): InputRecord | undefined {
  const key = contentOf(line)
  return key.length === 0 ? undefined : { key, value: null }
}

function keyValueParser(typed: string): LineParser {
  const separator = Buffer.from(typed)
  return {
    parse: (line, number) => {
      const text = contentOf(line)
      const at = text.indexOf(separator)
      if (at < 0 && isBlank(text)) return undefined
      if (at < 0) throw new UsageError(`line ${number} has no '${typed}' between key and value`)
      const key = at === 0 ? null : text.subarray(0, at)
      return { key, value: text.subarray(at + separator.length) }
    },
  }
}
