// Turns the input lines of `produce` into records.

import { InvalidArgumentError, Option } from 'commander'
import { UsageError } from '../failure.ts'
import type { Output } from '../output.ts'
import { type Header, type InputRecord, parseJsonRecord } from './json-record.ts'
import { contentOf, KeyField } from './key-field.ts'

const EPOCH_SECONDS_DIGITS = 10

export interface InputOptions {
  readonly keyField?: number
  readonly delimiter: string
  readonly keySeparator?: string
  readonly tombstone?: true
  readonly jsonl?: true
}

interface LineParser {
  /** Undefined: skip the line. */
  parse(line: Uint8Array, number: number): InputRecord | undefined
  finish?(): void
}

export function lineParser(options: InputOptions, out: Output): LineParser {
  if (options.jsonl === true) return jsonParser(out)
  if (options.keySeparator !== undefined) return keyValueParser(options.keySeparator)
  const keys =
    options.keyField === undefined
      ? undefined
      : new KeyField(options.keyField, options.delimiter, out)
  const defaultKey = options.tombstone ? wholeLineKey : () => null
  return {
    parse: (value, number) => {
      const key = keys === undefined ? defaultKey(value) : keys.keyOf(value, number)
      return key === undefined ? undefined : { key, value }
    },
    finish: () => keys?.finish(),
  }
}

/** Drops the CR of a CRLF line end. Undefined for an empty line. */
function wholeLineKey(line: Uint8Array): Uint8Array | undefined {
  const key = line.at(-1) === 0x0d ? line.subarray(0, -1) : line
  return key.length > 0 ? key : undefined
}

function jsonParser(out: Output): LineParser {
  let warned = false
  return {
    parse: (line, number) => {
      const record = parseJsonRecord(line, number)
      if (!warned && String(record?.timestamp).length === EPOCH_SECONDS_DIGITS) {
        warned = true
        out.warn(`line ${number}: timestamp_ms is in 1970; multiply seconds by 1000`)
      }
      return record
    },
  }
}

function keyValueParser(typed: string): LineParser {
  if (typed === '') throw new UsageError('--key-separator is empty')
  const separator = Buffer.from(typed === '\\t' ? '\t' : typed)
  return {
    parse: (line, number) => {
      const text = contentOf(line)
      if (text.length === 0) return undefined
      const at = text.indexOf(separator)
      if (at < 0) throw new UsageError(`line ${number} has no '${typed}' between key and value`)
      const key = at === 0 ? null : text.subarray(0, at)
      return { key, value: text.subarray(at + separator.length) }
    },
  }
}

export function headerOption(): Option {
  return new Option('-H, --header <name=value>', 'add a header (repeatable)').argParser(
    (text, earlier: readonly Header[] | undefined) => {
      // kcat writes name=value, and rpk writes name:value.
      const at = text.search(/[=:]/)
      if (at < 1) throw new InvalidArgumentError('write name=value')
      return [...(earlier ?? []), { key: text.slice(0, at), value: text.slice(at + 1) }]
    },
  )
}
