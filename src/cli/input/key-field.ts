// Takes record keys from delimited lines for `produce --key-field`. The line is never modified.

import { UsageError } from '../failure.ts'
import { type Output, plural } from '../output.ts'

const CR = 0x0d
const QUOTE = 0x22
const SPACE = 0x20
const TAB = 0x09
const COMMON_DELIMITERS = ['\t', ',', ';', '|', ' ']

export class KeyField {
  private readonly field: number
  private readonly delimiter: Buffer
  private readonly out: Output
  private readonly warned = new Set<string>()
  private blankLines = 0
  private delimiterSeen = false
  private advice: string | undefined

  /** `field` counts from 1. */
  constructor(field: number, delimiter: string, out: Output) {
    this.field = field
    this.delimiter = Buffer.from(delimiter)
    this.out = out
  }

  /** Throws when the line has too few fields. Undefined for a blank line. */
  keyOf(line: Uint8Array, number: number): Uint8Array | undefined {
    const text = contentOf(line)
    if (isBlank(text)) {
      this.blankLines++
      return undefined
    }
    let from = 0
    for (let field = 1; ; field++) {
      const end = text.indexOf(this.delimiter, from)
      if (end >= 0) this.delimiterSeen = true
      else if (!this.delimiterSeen) this.advice ??= delimiterAdvice(text)
      if (text[from] === QUOTE) {
        this.warnOnce(
          number,
          'has a quoted field: quotes stay in the key and do not hide a delimiter',
        )
      }
      if (field === this.field) {
        const key = text.subarray(from, end < 0 ? text.length : end)
        if (key[0] === SPACE || key[key.length - 1] === SPACE) {
          this.warnOnce(number, 'has spaces around its key: they stay in the key')
        }
        if (key.length === 0) this.warnOnce(number, 'has an empty key')
        return key
      }
      if (end < 0) throw this.missingField(text, number, field)
      from = end + this.delimiter.length
    }
  }

  /** Call at the end of the input. */
  finish(): void {
    if (this.blankLines > 0) this.out.warn(`skipped ${plural(this.blankLines, 'blank line')}`)
    if (this.delimiterSeen || this.advice === undefined) return
    this.out.warn(
      `the delimiter '${this.delimiter.toString()}' never occurs, so each key is the whole line${this.advice}`,
    )
  }

  private missingField(text: Buffer, number: number, fields: number): UsageError {
    let cause = ''
    if (fields === 1) {
      cause = `; the delimiter '${this.delimiter.toString()}' does not occur in it${delimiterAdvice(text)}`
    }
    return new UsageError(
      `line ${number} has ${plural(fields, 'field')}: there is no field ${this.field} for the key${cause}`,
    )
  }

  private warnOnce(number: number, problem: string): void {
    if (this.warned.has(problem)) return
    this.warned.add(problem)
    this.out.warn(`line ${number} ${problem}`)
  }
}

/** The line without a UTF-8 byte order mark and without the CR of a CRLF line end. */
export function contentOf(line: Uint8Array): Buffer {
  const start = line[0] === 0xef && line[1] === 0xbb && line[2] === 0xbf ? 3 : 0
  let end = line.length
  while (end > start && line[end - 1] === CR) end--
  return Buffer.from(line.buffer, line.byteOffset + start, end - start)
}

export function isBlank(text: Buffer): boolean {
  return text.every((byte) => byte === SPACE || byte === TAB)
}

function delimiterAdvice(text: Buffer): string {
  const found = COMMON_DELIMITERS.find((delimiter) => text.includes(delimiter))
  return found === undefined ? '' : `; try --delimiter '${found}'`
}
