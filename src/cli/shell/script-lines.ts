// Splits a command script into lines as editors save them: UTF-8, or UTF-16 with a byte order mark,
// with LF, CRLF or CR line ends.

import { TextDecoder } from 'node:util'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { linesOf, utf16Encoding } from '../lines.ts'

const CR = 0x0d
const LF = 0x0a

type Chunks = AsyncIterable<Uint8Array | string>

/** Large enough to publish the largest record. */
export const SCRIPT_LINE_BYTES_MAX: number = BATCH_BYTES_MAX

/** Throws RECORD_TOO_LARGE as soon as a line exceeds the limit. */
export async function* scriptLines(input: Chunks): AsyncGenerator<Uint8Array> {
  for await (const lines of linesOf(normalizedText(input), SCRIPT_LINE_BYTES_MAX)) yield* lines
}

/** Converts text to UTF-8 with LF line ends. */
export function normalizedText(input: Chunks): AsyncGenerator<Buffer> {
  return withLineFeeds(asUtf8(input))
}

/** Converts UTF-16 with a byte order mark. Other input passes unchanged. */
export async function* asUtf8(input: Chunks): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0)
  let decoder: TextDecoder | undefined
  for await (const chunk of input) {
    let bytes: Buffer = Buffer.from(chunk)
    if (head !== undefined) {
      head = Buffer.concat([head, bytes])
      if (head.length < 2) continue
      const encoding = utf16Encoding(head)
      if (encoding !== undefined) decoder = new TextDecoder(encoding)
      bytes = head
      head = undefined
    }
    yield decoder === undefined ? bytes : Buffer.from(decoder.decode(bytes, { stream: true }))
  }
  yield head ?? Buffer.from(decoder?.decode() ?? '')
}

async function* withLineFeeds(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let afterCr = false
  for await (const chunk of input) {
    if (chunk.length === 0) continue
    const bytes: Buffer = chunk.subarray(afterCr && chunk[0] === LF ? 1 : 0)
    afterCr = bytes.at(-1) === CR
    yield bytes.includes(CR)
      ? Buffer.from(bytes.toString('latin1').replace(/\r\n?/g, '\n'), 'latin1')
      : bytes
  }
}
