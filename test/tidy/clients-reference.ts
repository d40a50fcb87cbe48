// The generated parts of docs/kafka/clients.md: the client matrix and its recipes.

import { readFileSync } from 'node:fs'
import { HARMS, type Harm } from '../system/clients/matrix/history.ts'
import { RECIPES, ROWS } from '../system/clients/matrix/table.ts'

const DEFAULT_ROWS = ROWS.filter(({ mode }) => RECIPES[mode] === undefined)

function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |\n`
  return `${line(header)}|${'---|'.repeat(header.length)}\n${rows.map(line).join('')}`
}

export function clientsTable(): string {
  const rows = DEFAULT_ROWS.filter(({ mode }) => mode !== 'unflushed-abort')
  return table(
    ['client', 'modes'],
    [...new Set(rows.map(({ client }) => client))].map((client) => [
      client.title,
      rows.flatMap((row) => (row.client === client ? [row.mode] : [])).join(', '),
    ]),
  )
}

export function faultsTable(): string {
  const words = (harms: readonly Harm[] = []): string => harms.map((harm) => HARMS[harm]).join(', ')
  return table(
    ['client', 'mode', 'rolling restart', '`kill -9`'],
    DEFAULT_ROWS.filter(({ onKafka }) => Object.keys(onKafka).length > 0).map(
      ({ client, mode, onKafka }) => [
        client.title,
        mode,
        words(onKafka.restart),
        words(onKafka.kill),
      ],
    ),
  )
}

/** Replaces each code block that follows a comment with the file that the comment names. */
export function withRecipes(page: string): string {
  return page.replace(/(?<=<!-- Copied from (\S+) .*\n\n```ts\n)[^`]*/g, (_, path: string) =>
    readFileSync(path, 'utf8'),
  )
}
