// Splits CSV into rows as spreadsheets save it: in UTF-8 or UTF-16, with any line ends, and with the
// delimiter that its first line shows.

import type { Options } from 'csv-parse'
import { UsageError } from '../failure.ts'
import { asUtf8 } from '../shell/script-lines.ts'
import { ITEM_BYTES_MAX } from './types.ts'

export interface Row {
  readonly cells: readonly string[]
  /** The line on which the row begins. */
  readonly line: number
  /** The line after the row's last. */
  readonly nextLine: number
}

interface RowChunk {
  readonly rows: readonly Row[]
  readonly bytes: number
}

const DELIMITERS = [',', ';', '\t', '|']
const HEADER_BYTES_MAX: number = 1024 * 1024
const LINE_END = /\r\n?|\n/g
/** Excel's way to declare the delimiter. */
const SEP_LINE = /^"?sep=(.)"?(\r\n?|\n)/
const STRAY_QUOTE = 'a field with a quote in it must be in quotes, with that quote doubled'
const PROBLEMS: Readonly<Record<string, string>> = {
  INVALID_OPENING_QUOTE: STRAY_QUOTE,
  CSV_INVALID_CLOSING_QUOTE: STRAY_QUOTE,
  CSV_NON_TRIMABLE_CHAR_AFTER_CLOSING_QUOTE: STRAY_QUOTE,
  CSV_QUOTE_NOT_CLOSED: 'a quote is not closed',
  CSV_MAX_RECORD_SIZE: `the row has more than ${ITEM_BYTES_MAX} bytes; a quote may not be closed`,
}

/** Yields the rows before an invalid one, and then throws. */
export async function* csvRows(
  input: AsyncIterable<Uint8Array>,
  delimiter: string | undefined,
): AsyncGenerator<RowChunk> {
  const chunks = asUtf8(input)
  const head = await readHead(chunks)
  const [declaration = '', declared] = SEP_LINE.exec(head.toString()) ?? []
  const start = head.subarray(Buffer.byteLength(declaration))
  const header = headerOf(start.toString()) ?? start.toString()
  if (header.includes('\0') || header.startsWith('PK\x03\x04'))
    throw new UsageError('the input is not text in UTF-8; save it as CSV UTF-8')
  let line = declared === undefined ? 1 : 2
  let rows: Row[] = []
  // Loaded here, so that other commands start without it.
  const { parse } = await import('csv-parse')
  const parser = parse({
    ...dialectOf(header, delimiter ?? declared),
    record_delimiter: ['\r\n', '\n', '\r'],
    relax_column_count: true,
    max_record_size: ITEM_BYTES_MAX,
    on_record: (cells: string[]) => {
      let lines = 1
      for (const cell of cells)
        if (cell.includes('\n') || cell.includes('\r')) lines += cell.match(LINE_END)?.length ?? 0
      rows.push({ cells, line, nextLine: line + lines })
      line += lines
      return null
    },
  })
  // The callbacks of write and end receive the error.
  parser.on('error', () => {})
  const utf8 = new Utf8Check()
  async function* feed(chunk: Buffer | undefined): AsyncGenerator<RowChunk> {
    rows = []
    const error = await new Promise<NodeJS.ErrnoException | null | undefined>((resolve) =>
      chunk === undefined ? parser.end(resolve) : parser.write(chunk, resolve),
    )
    const invalid = utf8.firstInvalid(chunk, rows)
    if (invalid !== undefined) rows.length = rows.indexOf(invalid)
    yield { rows, bytes: chunk?.length ?? 0 }
    if (invalid !== undefined) {
      throw new UsageError(
        `line ${invalid.line} is not UTF-8; save the file as CSV UTF-8, or convert it, as with iconv -f WINDOWS-1252 -t UTF-8`,
      )
    }
    if (error) throw new UsageError(`line ${line}: ${PROBLEMS[error.code ?? ''] ?? error.message}`)
  }
  yield* feed(start)
  for await (const chunk of chunks) yield* feed(chunk)
  yield* feed(undefined)
}

/** Reads until the header is complete, and drops a byte order mark. */
async function readHead(chunks: AsyncIterator<Buffer>): Promise<Buffer> {
  let head = Buffer.alloc(0)
  while (
    headerOf(
      head
        .toString()
        .replace(/^\ufeff/, '')
        .replace(SEP_LINE, ''),
    ) === undefined
  ) {
    if (head.length > HEADER_BYTES_MAX)
      throw new UsageError(
        'the input has no header line in its first MiB; a quote may not be closed',
      )
    const next = await chunks.next()
    if (next.done === true) break
    head = Buffer.concat([head, next.value])
  }
  return head.toString('hex', 0, 3) === 'efbbbf' ? head.subarray(3) : head
}

/** The first line that is not blank, with its quoted parts emptied. Undefined if it is incomplete. */
function headerOf(text: string): string | undefined {
  const unquoted = text.replace(/"[^"]*("|$)/g, '""').replace(/^\s*[\r\n]/, '')
  const end = unquoted.search(/[\r\n]/)
  return end < 0 ? undefined : unquoted.slice(0, end)
}

function dialectOf(
  header: string,
  given: string | undefined,
): Pick<Options, 'delimiter' | 'ltrim'> {
  // A name may well contain a comma, but not a tab.
  const candidates = header.trim().includes('\t') ? ['\t'] : DELIMITERS
  const found = given === undefined ? candidates.filter((each) => header.includes(each)) : [given]
  const [delimiter, other] = found
  if (other !== undefined) {
    throw new UsageError(
      `the header has both '${delimiter}' and '${other}'; choose one with --delimiter`,
    )
  }
  // A title line looks like the header of one column. Rows with any delimiter then fail as too long.
  if (delimiter === undefined) return { delimiter: DELIMITERS }
  const names = header.split(delimiter).slice(1)
  const isSpaced = names.length > 0 && names.every((name) => name.startsWith(' '))
  return { delimiter, ltrim: isSpaced && delimiter !== '\t' }
}

/** The parser replaces invalid bytes with U+FFFD, which valid text may contain too. */
class Utf8Check {
  private readonly decoder = new TextDecoder('utf-8', { fatal: true })
  private isValid = true

  firstInvalid(chunk: Buffer | undefined, rows: readonly Row[]): Row | undefined {
    try {
      if (this.isValid) this.decoder.decode(chunk, { stream: chunk !== undefined })
    } catch {
      this.isValid = false
    }
    if (this.isValid) return undefined
    return rows.find(({ cells }) => cells.some((cell) => cell.includes('\ufffd')))
  }
}
