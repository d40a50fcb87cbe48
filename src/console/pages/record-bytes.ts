// The views of a key, value or header value.

import type { JsonBytes } from '../../model/http-api.ts'
import { isJson } from '../format.ts'

export type View = 'text' | 'json' | 'hex'
export type Content = Exclude<JsonBytes, null>

/** Control characters other than white space. */
const BINARY = /(?![\t\n\r])\p{Cc}/u
/** Starts the sequences that colour logs. */
const COLOUR_CODE = '\x1b['

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

export function bytesOf(content: Content): Uint8Array<ArrayBuffer> {
  if (typeof content === 'string') return new TextEncoder().encode(content)
  const binary = atob(content.base64)
  const bytes = new Uint8Array(binary.length)
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i)
  return bytes
}

/** At least `length` bytes from the start, without decoding the rest. Short content is returned itself. */
export function startOf(content: Content, length: number): Content {
  if (typeof content === 'string') return content.slice(0, length)
  const base64 = content.base64.slice(0, 4 * Math.ceil(length / 3))
  return base64 === content.base64 ? content : { base64 }
}

export function textOf(content: Content): string {
  return typeof content === 'string' ? content : new TextDecoder().decode(bytesOf(content))
}

/** A small integer is valid UTF-8, but is not text. */
export function isBinary(content: Content): boolean {
  return typeof content !== 'string' || BINARY.test(content.replaceAll(COLOUR_CODE, ''))
}

export function bestView(content: Content): View {
  if (isBinary(content)) return 'hex'
  return /^\s*[[{]/.test(textOf(content)) && isJson(textOf(content)) ? 'json' : 'text'
}

export function hexOf(bytes: Uint8Array, separator: string = ' '): string {
  return Array.from(bytes, (byte) => HEX[byte]).join(separator)
}

/** Four or eight bytes as Kafka's integer serializers write them: signed and big-endian. */
export function integerOf(bytes: Uint8Array): string | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  if (bytes.length === 4) return `int32 ${view.getInt32(0)}`
  return bytes.length === 8 ? `int64 ${view.getBigInt64(0)}` : undefined
}

export function hexDump(bytes: Uint8Array, width: number): string {
  const lines = Array.from({ length: Math.ceil(bytes.length / width) }, (_, i) => {
    const line = bytes.subarray(i * width, (i + 1) * width)
    const text = String.fromCharCode(...line).replace(/[^ -~]/g, '.')
    return `${(i * width).toString(16).padStart(4, '0')}  ${hexOf(line).padEnd(3 * width)} ${text}`
  })
  return lines.join('\n')
}
