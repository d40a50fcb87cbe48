// Compares the output that the manual shows with the output of a run.

import assert from 'node:assert/strict'
import { blocksOf, outputOf } from './blocks.ts'

/** Removes what differs between runs: numbers with their units and plurals, ids, fingerprints and the widths of columns. */
function wording(line: string): string {
  return line
    .replace(/\b[a-f]{6}\b/g, '0')
    .replace(/[\w.:-]*\d[\w.:%-]*( ([KMG]i)?B\b| [mµ]?s\b)?/g, '0')
    .replace(/(?<=0 \w+)s\b/g, '')
    .replace(/─+/g, '─')
    .replace(/\s+/g, ' ')
    .trim()
}

/** In a shown line, `...` stands for any text, such as the other columns of a table. */
function patternOf(line: string): RegExp {
  const parts = line
    .split('...')
    .map((part) => wording(part).replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'))
  return new RegExp(`^${parts.join('.*')}$`)
}

/** Returns the first shown line that was not printed. A page may leave lines out, but keeps their order. */
export function missingLine(shown: string, printed: string): string | undefined {
  const lines = printed.split('\n').map(wording)
  let next = 0
  for (const line of shown.split('\n').map((each) => each.trim())) {
    if (line === '' || line === '...') continue
    const pattern = patternOf(line)
    next = lines.findIndex((each, i) => i >= next && pattern.test(each)) + 1
    if (next === 0) return line
  }
  return undefined
}

export function assertPrinted(shown: string, printed: string): void {
  const missing = missingLine(shown, printed)
  assert.equal(missing, undefined, `the page shows "${missing}", but the output is:\n${printed}`)
}

/** For a test that follows a procedure by itself: compares all the output under a page's heading. */
export function assertShown(page: string, heading: string, printed: string): void {
  const shown = blocksOf(page)
    .filter((block) => block.heading === heading)
    .map(outputOf)
    .join('')
  assert.notEqual(shown, '', `${page} shows no output under "${heading}" for:\n${printed}`)
  assertPrinted(shown, printed)
}
