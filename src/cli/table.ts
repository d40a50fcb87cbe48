// Draws tables in time that is linear in their size: a listing can have 10,000 rows.

import { styleText } from 'node:util'
import { printable } from '../base/printable.ts'

/** An array is a cell of several lines. */
export type Cell = string | number | readonly string[]

const WIDE = /[\p{sc=Han}\p{sc=Hangul}\u3000-\u30ff\uff01-\uff60\p{Emoji_Presentation}]/gu
const ZERO_WIDTH = /[\p{Mn}\p{Me}\p{Cf}]/gu
/** A count or a size, or '-' for one that is unknown. */
const FIGURE = /^(-|\d+\+|[\d.]+ (B|[KMGT]iB))$/

/** The number of terminal columns that the text takes. */
function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length
  return Array.from(text.replace(ZERO_WIDTH, '').replace(WIDE, '..')).length
}

function linesOf(row: readonly Cell[]): string[][] {
  const cells = row.map((cell) => (typeof cell === 'object' ? cell : [String(cell)]))
  const height = Math.max(1, ...cells.map((lines) => lines.length))
  return Array.from({ length: height }, (_, i) => cells.map((lines) => printable(lines[i] ?? '')))
}

/** Only a terminal gets colours, and sizes that are aligned to the right as numbers are. */
export function drawTable(
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  terminal: boolean,
): string {
  const lines = rows.flatMap(linesOf)
  const isFigure = (cell: Cell | undefined): boolean =>
    typeof cell === 'number' || (terminal && typeof cell === 'string' && FIGURE.test(cell))
  const columns = head.map((title, i) => ({
    width: lines.reduce((most, line) => Math.max(most, widthOf(line[i] ?? '')), widthOf(title)),
    alignsRight: rows.length > 0 && rows.every((row) => isFigure(row[i])),
  }))
  const padded = (line: readonly string[]): string[] =>
    columns.map(({ width, alignsRight }, i) => {
      const text = line[i] ?? ''
      const fill = ' '.repeat(width - widthOf(text))
      return alignsRight ? ` ${fill}${text} ` : ` ${text}${fill} `
    })
  const styled = (colour: 'cyan' | 'gray', text: string): string =>
    terminal ? styleText(colour, text) : text
  const bar = styled('gray', '│')
  const rules = columns.map(({ width }) => '─'.repeat(width + 2))
  const titles = padded(head).map((title) => styled('cyan', title))
  return [
    styled('gray', `┌${rules.join('┬')}┐`),
    ...[titles, ...lines.map(padded)].map((cells) => `${bar}${cells.join(bar)}${bar}`),
    styled('gray', `└${rules.join('┴')}┘`),
    '',
  ].join('\n')
}
