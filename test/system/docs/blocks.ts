// Finds the manual's pages and their code blocks.

import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'

export interface Block {
  readonly page: string
  readonly line: number
  readonly language: string
  readonly text: string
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
  const text = readFileSync(page, 'utf8')
  return Array.from(text.matchAll(/^ *```(\w*)\n([^]*?)^ *```/gm), (match) => ({
    page,
    line: text.slice(0, match.index).split('\n').length,
    language: match[1] ?? '',
    text: match[2] ?? '',
  }))
}
