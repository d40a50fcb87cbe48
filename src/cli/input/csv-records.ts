// The input of `produce --csv`. Each row becomes a JSON object with the header's names. Cells stay
// strings, because a guess at their types would change identifiers such as 007 or 1E5.

import { UsageError } from '../failure.ts'
import { type Output, plural } from '../output.ts'
import { csvRows, type Row } from './csv-rows.ts'
import { didYouMean, type FieldRole, sameName } from './field-name.ts'
import { idFault } from './record-id.ts'
import type { InputOptions, InputRecord, RecordReader } from './types.ts'

const HEADER_ADVICE = 'the first line must name the columns, with no title above it'
/** A row that does not fit within this many lines of a doubtful header may be the real header. */
const PREAMBLE_LINES_MAX = 50
const COMMENT = /^(#+|\/\/|--)(\s|$)/

export function csvReader(options: InputOptions, out: Output): RecordReader {
  const { startAt = 1 } = options
  return async function* (input) {
    let table: CsvTable | undefined
    let next = 1
    const parse = (row: Row): InputRecord | undefined => {
      if (row.cells.every(isEmpty)) return undefined
      if (table === undefined) table = new CsvTable(row, options, out)
      else if (row.line >= startAt && !table.repeatsHeader(row)) return table.recordOf(row)
      return undefined
    }
    for await (const { rows, bytes } of csvRows(input, options.delimiter)) {
      const records: InputRecord[] = []
      const positions: number[] = []
      const first = next
      try {
        for (const row of rows) {
          const record = parse(row)
          next = row.nextLine
          if (record === undefined) continue
          records.push(record)
          positions.push(row.line)
        }
      } catch (error) {
        if (table?.mayBeTitle === true && next <= PREAMBLE_LINES_MAX) {
          records.length = 0
          positions.length = 0
          next = first
        }
        throw error
      } finally {
        yield { records, positions, unit: 'line', next, bytes }
      }
    }
  }
}

function isEmpty(cell: string): boolean {
  return cell.trim() === ''
}

class CsvTable {
  /** The header may be a title or a comment, and then the rows that follow may be too. */
  readonly mayBeTitle: boolean
  /** Set if the header looks like a comment. */
  private readonly commentLine: number | undefined
  /** Empty for a column without a name, which must hold nothing. */
  private readonly names: readonly string[]
  /** The start of each column's JSON member. */
  private readonly prefixes: readonly string[]
  private readonly keyColumn: number | undefined
  private readonly idColumn: number | undefined
  private readonly isDelimiterUnknown: boolean
  private readonly options: InputOptions
  private readonly out: Output
  private readonly warned = new Set<string>()

  constructor({ cells, line }: Row, options: InputOptions, out: Output) {
    const { keyField, idField, delimiter } = options
    this.isDelimiterUnknown = cells.length === 1 && delimiter === undefined
    const all = cells.map((cell) => cell.trim())
    const names = all.slice(0, all.findLastIndex((name) => name !== '') + 1)
    const seen = new Set<string>()
    for (const name of names) {
      if (seen.has(name) && name !== '')
        throw new UsageError(`line ${line}: two columns are named '${name}'; ${HEADER_ADVICE}`)
      seen.add(name)
    }
    this.names = names
    // A column of row numbers is often named '#'.
    const first = names.length > 1 && names[0] === '#' ? '' : (names[0] ?? '')
    this.commentLine = COMMENT.test(first) ? line : undefined
    this.mayBeTitle = names.length === 1 || first.startsWith('#') || COMMENT.test(first)
    this.prefixes = names.map((name) => `${JSON.stringify(name)}:`)
    this.keyColumn = keyField === undefined ? undefined : columnOf('key', keyField, names)
    this.idColumn = idField === undefined ? undefined : columnOf('id', idField, names)
    this.options = options
    this.out = out
    const odd = COMMENT.test(first) ? first : names.find((name) => /^-?\d[\d.,:/ -]*$/.test(name))
    if (odd !== undefined)
      this.warnOnce(line, `is read as the header, so '${odd}' is the name of a column`)
  }

  /** As in files that were joined with cat. */
  repeatsHeader({ cells, line }: Row): boolean {
    const { names } = this
    const repeats = names.length > 1 && names.every((name, i) => name === cells[i]?.trim())
    if (repeats) this.warnOnce(line, 'repeats the header and is skipped')
    return repeats
  }

  recordOf({ cells, line }: Row): InputRecord {
    const { names } = this
    if (this.commentLine === line - 1 && COMMENT.test(cells[0] ?? ''))
      throw new UsageError(`lines ${line - 1} and ${line} look like comments; ${HEADER_ADVICE}`)
    if (cells.length < names.length) {
      throw new UsageError(
        `line ${line} has ${plural(cells.length, 'field')}, but the header has ${names.length}`,
      )
    }
    // Written as text, because an object would move names that are numbers to the front.
    let members = ''
    for (let i = 0; i < cells.length; i++) {
      const cell = cells[i] as string
      if (names[i]) members += `${members && ','}${this.prefixes[i]}${JSON.stringify(cell)}`
      else if (!isEmpty(cell)) {
        throw new UsageError(
          `line ${line} has a value in column ${i + 1}, which has no name; ${HEADER_ADVICE}, and a field that contains the delimiter needs quotes`,
        )
      }
    }
    // With one column the delimiter is unknown, so the character may be part of the value.
    if (this.isDelimiterUnknown && cells.length > 1) {
      throw new UsageError(
        `line ${line} has ${cells.length} fields, but the header has 1; if the value ends with that character, name another with --delimiter`,
      )
    }
    return {
      key: this.keyOf(cells, line),
      value: Buffer.from(`{${members}}`),
      deduplicationId: this.idOf(cells, line),
    }
  }

  private idOf(cells: readonly string[], line: number): string | undefined {
    if (this.idColumn === undefined) return undefined
    const id = cells[this.idColumn] ?? ''
    const fault = idFault(id, this.options)
    if (fault !== undefined) throw new UsageError(`line ${line}: ${fault}`)
    if (id !== id.trim()) this.warnOnce(line, 'has spaces around its id: they stay in the id')
    return id
  }

  private keyOf(cells: readonly string[], line: number): string | null {
    if (this.keyColumn === undefined) return null
    const key = cells[this.keyColumn] ?? ''
    if (isEmpty(key)) {
      if (this.options.tombstone) throw new UsageError(`line ${line} has no key for its tombstone`)
      this.warnOnce(line, 'has an empty key field, so its record has no key')
      return null
    }
    if (key !== key.trim()) this.warnOnce(line, 'has spaces around its key: they stay in the key')
    return key
  }

  private warnOnce(line: number, problem: string): void {
    if (!this.warned.has(problem)) this.out.warn(`line ${line} ${problem}`)
    this.warned.add(problem)
  }
}

/** A name wins over a position. */
function columnOf(role: FieldRole, typed: string, names: readonly string[]): number {
  const named = names.indexOf(typed)
  const column = named < 0 && /^\d+$/.test(typed) ? Number(typed) - 1 : named
  if (names[column]) return column
  const same = sameName(role, typed, names)
  if (same !== undefined) return names.indexOf(same)
  throw new UsageError(
    `--${role}-field: there is no column '${typed}'${didYouMean(typed, names)}; the first line names ${names.join(', ')}`,
  )
}
