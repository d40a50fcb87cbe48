// The format strings of `consume --format`, with kcat's specifiers.

import { printable } from '../../base/printable.ts'
import type { ConsumerRecord } from '../../client/api.ts'
import { UsageError } from '../failure.ts'
import { showBytes } from '../output.ts'

type Field = (record: ConsumerRecord) => string | number | Uint8Array | null
export type RecordFormat = (records: readonly ConsumerRecord[]) => Uint8Array

const FIELDS: Readonly<Record<string, Field>> = {
  '%t': ({ topic }) => topic,
  '%p': ({ partition }) => partition,
  '%o': ({ offset }) => offset,
  '%T': ({ timestamp }) => timestamp,
  '%d': showTime,
  '%k': ({ key }) => key,
  '%s': ({ value }) => value,
  '%v': ({ value }) => value,
  '%K': ({ key }) => key?.length ?? -1,
  '%S': ({ value }) => value?.length ?? -1,
  '%h': showHeaders,
  '%%': () => '%',
  '\\n': () => '\n',
  '\\r': () => '\r',
  '\\t': () => '\t',
  '\\0': () => '\0',
  '\\\\': () => '\\',
}

/** Keys and values are escaped for a terminal, and byte-exact otherwise. */
export function compileFormat(format: string, terminal: boolean): RecordFormat {
  const fields = (format.match(/[%\\].?|[^%\\]+/gsu) ?? []).map(fieldOf)
  const bytesOf = (value: ReturnType<Field>): Uint8Array => {
    if (!(value instanceof Uint8Array)) return Buffer.from(`${value ?? ''}`)
    return terminal ? Buffer.from(showBytes(value)) : value
  }
  return (records) =>
    Buffer.concat(records.flatMap((record) => fields.map((field) => bytesOf(field(record)))))
}

function fieldOf(token: string): Field {
  if (!/^[%\\]/.test(token)) return () => token
  const field = FIELDS[token]
  if (field !== undefined) return field
  throw new UsageError(`--format: '${token}' is not one of ${Object.keys(FIELDS).join(' ')}`)
}

export function showTime({ timestamp }: ConsumerRecord): string {
  // A producer can send a timestamp outside the range of Date.
  const date = new Date(timestamp)
  return Number.isNaN(date.getTime()) ? `${timestamp}` : date.toISOString()
}

export function showHeaders({ headers }: ConsumerRecord): string {
  return headers.map(({ key, value }) => `${printable(key)}=${showBytes(value)}`).join(',')
}
