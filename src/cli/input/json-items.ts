// Splits JSON input into its lines or, if it is one array, into its elements. An array is streamed:
// only brackets and quotes are tracked here, and JSON.parse checks each element later.

import { EastGuardError } from '../../base/errors.ts'
import { UsageError } from '../failure.ts'
import { linesOf } from '../lines.ts'
import { normalizedText } from '../shell/script-lines.ts'
import { ITEM_BYTES_MAX } from './types.ts'

export interface JsonItem {
  readonly bytes: Uint8Array
  readonly line: number
  /** The position in the array, from 1. */
  readonly element?: number
}

const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf]
const [NEWLINE, QUOTE, COMMA, BACKSLASH, OPEN_BRACKET, CLOSE_BRACKET, OPEN_BRACE, CLOSE_BRACE] =
  Buffer.from('\n",\\[]{}')

function isSpace(byte: number | undefined): boolean {
  return byte === 0x20 || byte === 0x09 || byte === NEWLINE
}

/** Yields the items before invalid input, and then throws. */
export async function* jsonItems(input: AsyncIterable<Uint8Array>): AsyncGenerator<JsonItem[]> {
  const chunks = normalizedText(input)
  let line = 1
  for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) {
    const chunk = next.value
    const start = chunk.findIndex((byte) => !isSpace(byte) && !BYTE_ORDER_MARK.includes(byte))
    for (const byte of start < 0 ? chunk : chunk.subarray(0, start)) if (byte === NEWLINE) line++
    if (start < 0) continue
    const isArray = chunk[start] === OPEN_BRACKET
    const rest = prepend(chunk.subarray(isArray ? start + 1 : start), chunks)
    return yield* isArray ? elements(rest, line) : lines(rest, line)
  }
}

async function* prepend(first: Buffer, rest: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield first
  yield* rest
}

async function* lines(input: AsyncIterable<Buffer>, first: number): AsyncGenerator<JsonItem[]> {
  let line = first
  for await (const chunk of linesOf(input, ITEM_BYTES_MAX))
    yield chunk.map((bytes) => ({ bytes, line: line++ }))
}

async function* elements(input: AsyncIterable<Buffer>, line: number): AsyncGenerator<JsonItem[]> {
  const splitter = new ArraySplitter(line)
  // The last elements wait for the end of the input, in case this is only the first of several arrays.
  let items: JsonItem[] = []
  for await (const chunk of input) {
    try {
      splitter.push(chunk, items)
    } finally {
      if (!splitter.isClosed) {
        yield items
        items = []
      }
    }
  }
  splitter.finish()
  yield items
}

/** Takes the text after the opening bracket. */
class ArraySplitter {
  /** The array has ended, and was valid up to there. */
  isClosed = false
  private line: number
  /** Where the current element begins; undefined before its first character. */
  private startLine: number | undefined
  private count = 0
  /** Open brackets and braces, including the array's own. */
  private depth = 1
  private inString = false
  private escaped = false
  private parts: Buffer[] = []
  private partsBytes = 0

  constructor(line: number) {
    this.line = line
  }

  /** Adds the elements that end in `chunk` to `items`. */
  push(chunk: Buffer, items: JsonItem[]): void {
    let from = 0
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at]
      if (byte === NEWLINE) this.onNewline()
      if (isSpace(byte) && !this.inString) continue
      if (this.depth === 0)
        throw this.invalid(
          'text follows the end of the JSON array; to store each line as it is, leave out --jsonl',
        )
      if (!this.endsElement(byte)) {
        this.startLine ??= this.line
        continue
      }
      this.keep(chunk.subarray(from, at))
      from = at + 1
      if (this.startLine !== undefined) items.push(this.take(this.startLine))
      else if (byte === COMMA || this.count > 0)
        throw this.invalid('the JSON array has an extra comma')
      this.isClosed = this.depth === 0
    }
    if (this.startLine !== undefined) this.keep(chunk.subarray(from))
  }

  finish(): void {
    if (this.depth > 0) throw this.invalid('the input ends before the JSON array is closed')
  }

  private onNewline(): void {
    if (this.inString) throw this.invalid('a JSON string is not closed')
    this.line++
  }

  private endsElement(byte: number | undefined): boolean {
    if (this.inString) {
      this.inString = this.escaped || byte !== QUOTE
      this.escaped = !this.escaped && byte === BACKSLASH
    } else if (byte === QUOTE) this.inString = true
    else if (byte === OPEN_BRACKET || byte === OPEN_BRACE) this.depth++
    else if (byte === CLOSE_BRACKET) return --this.depth === 0
    else if (byte === CLOSE_BRACE && --this.depth === 0) throw this.invalid('a } has no {')
    else return byte === COMMA && this.depth === 1
    return false
  }

  private keep(part: Buffer): void {
    this.parts.push(part)
    this.partsBytes += part.length
    if (this.partsBytes <= ITEM_BYTES_MAX) return
    const message = `an element has more than ${ITEM_BYTES_MAX} bytes`
    throw new EastGuardError('RECORD_TOO_LARGE', message)
  }

  private take(line: number): JsonItem {
    const bytes = Buffer.concat(this.parts)
    this.parts = []
    this.partsBytes = 0
    this.startLine = undefined
    return { bytes, line, element: ++this.count }
  }

  private invalid(problem: string): UsageError {
    return new UsageError(`line ${this.line}: ${problem}`)
  }
}
