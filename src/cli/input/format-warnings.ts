// Any bytes are valid as plain input, so input that looks like another format only gets a warning.

import { utf16Encoding } from '../lines.ts'
import type { InputOptions } from './types.ts'

const CR = 0x0d
const SAMPLE_BYTES = 65_536
const COLUMN_NAME = /^"?[\p{L}_][\p{L}\p{N}_ .()/#%-]{0,63}"?$/u

/** `lines` are the first lines of the input. */
export function formatWarnings(lines: readonly Uint8Array[], options: InputOptions): string[] {
  if (lines[0] !== undefined && utf16Encoding(lines[0]) !== undefined) {
    return [
      'the input looks like UTF-16 but is split as bytes; add --csv or --jsonl, or convert it with iconv -f UTF-16 -t UTF-8',
    ]
  }
  const [raw = '', next = ''] = lines
    .slice(0, 2)
    .map((line) => Buffer.from(line.subarray(0, SAMPLE_BYTES)).toString())
  if (/\r[^\r]/.test(raw)) {
    return [
      "line 1 contains CR, which does not end a record; convert CR line ends with tr '\\r' '\\n'",
    ]
  }
  if (options.keySeparator !== undefined) return []
  const format = otherFormat(raw.trim(), next.trim(), options)
  const warnings = format === undefined ? [] : [format]
  if (options.tombstone) return warnings
  return [
    ...warnings,
    ...(raw.startsWith('\ufeff') ? ['the byte order mark stays in the first value'] : []),
    ...(lines[0]?.at(-1) === CR
      ? ["values keep the CR of CRLF line ends; tr -d '\\r' removes it"]
      : []),
  ]
}

function otherFormat(first: string, second: string, options: InputOptions): string | undefined {
  const isArray = first === '[' || (/^\[\s*\{/.test(first) && !second.startsWith('['))
  if (isArray || (second === '' && /^\[\s*["\d].*,.*\]$/.test(first) && isJson(first)))
    return 'the input looks like a JSON array, but each line is one record; add --jsonl --values to store its elements'
  if (first === '{')
    return 'the input looks like indented JSON, but each line is one record; pass it through jq -c'
  if (/^\{"topic":"[^"]*","partition":\d+,"offset":/.test(first))
    return 'the input looks like the output of consume --json, but each line is one value; add --jsonl to copy the records'
  if (
    /^sep=.$/.test(first) ||
    [',', ';', '\t'].some((each) => isTable(first, second, each, options))
  )
    return 'the input looks like CSV, but its header is stored as a record and quotes are not read; add --csv'
  return undefined
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Whether a line of names is followed by a row. */
function isTable(first: string, second: string, delimiter: string, options: InputOptions): boolean {
  const names = first.split(delimiter)
  const cells = second.split(delimiter)
  if (names.length < 2 || cells.length < names.length) return false
  if (!names.every((name) => COLUMN_NAME.test(name))) return false
  // Lines of words without a header are the usual input of --key-field.
  const expectsFields = options.keyField !== undefined || delimiter === '\t'
  return !expectsFields || cells.some((cell) => /^"?-?\d/.test(cell))
}
