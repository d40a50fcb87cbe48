import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawTable } from '../../../src/cli/table.ts'

test('a table aligns numbers, wide characters and cells of several lines, and escapes its text', () => {
  const rows = [
    ['日本語', 1, ['a', 'b']],
    ['e\u0301\n', 200, '-'],
  ]
  assert.deepEqual(drawTable(['name', 'n', 'x'], rows, false).split('\n'), [
    '┌────────┬─────┬───┐',
    '│ name   │   n │ x │',
    '│ 日本語 │   1 │ a │',
    '│        │     │ b │',
    '│ e\u0301\\n    │ 200 │ - │',
    '└────────┴─────┴───┘',
    '',
  ])
})
