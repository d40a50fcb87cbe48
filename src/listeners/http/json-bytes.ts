// Converts keys, values and header values to and from their JSON form.

import { Buffer, isUtf8 } from 'node:buffer'
import { fromUtf8 } from '../../base/bytes.ts'
import type { JsonBytes } from '../../model/http-api.ts'

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

export function toJsonBytes(bytes: Uint8Array | null): JsonBytes {
  if (bytes === null) return null
  return isUtf8(bytes) ? fromUtf8(bytes) : { base64: asBuffer(bytes).toString('base64') }
}

export function fromJsonBytes(value: JsonBytes): Uint8Array | null {
  if (value === null) return null
  return typeof value === 'string' ? Buffer.from(value) : Buffer.from(value.base64, 'base64')
}
