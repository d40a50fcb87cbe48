// Finds the manual's pages and their code blocks.

import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'

const BLOCK = /^ *```(\w*)\n([^]*?)^ *```(?:\n\n *```text\n([^]*?)^ *```)?/gm
const HEADING = /(?<=^#+ ).*/gm

export interface Block {
  readonly page: string
  readonly line: number
  /** The nearest heading above it. */
  readonly heading: string
  readonly language: string
  readonly text: string
  /** What the page says that it prints: a `text` block that follows with no prose in between. */
  readonly output: string
}

/** In the order in which the manual's index lists them, followed by any that it lacks. */
export function manualPages(): string[] {
  const table = readFileSync('docs/README.md', 'utf8')
  const linked = Array.from(table.matchAll(/\(([\w./-]+\.md)\)/g), ([, page = '']) =>
    posix.join('docs', page),
  )
  const all = readdirSync('docs', { recursive: true, encoding: 'utf8' }).map(
    (name) => `docs/${name}`,
  )
  return [...new Set(['README.md', ...linked, ...all])].filter(
    (page) => page.endsWith('.md') && !/^docs\/internals|^CONTRIBUTING/.test(page),
  )
}

export function blocksOf(page: string): Block[] {
  return parseBlocks(page, readFileSync(page, 'utf8'))
}

export function parseBlocks(page: string, text: string): Block[] {
  return Array.from(text.matchAll(BLOCK), (match) => ({
    page,
    line: text.slice(0, match.index).split('\n').length,
    heading: text.slice(0, match.index).replace(BLOCK, '').match(HEADING)?.at(-1) ?? '',
    language: match[1] ?? '',
    text: match[2] ?? '',
    output: match[3] ?? '',
  }))
}

/** A `text` block that stands alone is the output of a command that the prose names. */
export function outputOf({ language, text, output }: Block): string {
  return language === 'text' ? text + output : output
}
