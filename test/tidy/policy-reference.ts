// Generates the tables of policy keys in the reference pages from the policy table.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { relative } from 'node:path/posix'
import { showPolicyValue } from '../../src/cli/commands/policy.ts'
import { POLICY_ROWS, type PolicyKey } from '../../src/model/topic/policy.ts'

const SOURCE = readFileSync('src/model/topic/policy.ts', 'utf8')
const UNITS = { count: '', duration: ' ms', size: ' bytes', rate: ' bytes per second' }

/** The row's doc comment, in which the path of a page becomes a link. */
function helpOf({ property }: PolicyKey): string {
  const [, comment] = SOURCE.match(`/\\*\\*((?:(?!\\*/)[^])*)\\*/\\s+${property}: \\{`) ?? []
  assert.ok(comment !== undefined, `the policy key ${property} needs a doc comment`)
  return comment
    .replace(/\s*\n\s*\*?\s*/g, ' ')
    .replace(
      /docs\/[\w/-]+\.md(#[\w-]+)?/g,
      (path) => `[details](${relative('docs/reference', path)})`,
    )
    .trim()
}

function plain(value: number): string {
  return value.toLocaleString('en-US')
}

function withUnit(row: PolicyKey, value: number | string): string {
  if (typeof value === 'string') return `\`${value}\``
  if (value <= 0 || row.type === 'count') return plain(value)
  return showPolicyValue(row.property, value).replace('.0 ', ' ')
}

function allowed(row: PolicyKey, show: (value: number) => string, unit: string = ''): string {
  if ('choices' in row) return row.choices.map((choice) => `\`${choice}\``).join(', ')
  if (row.type === 'ratio') return '0 to 1'
  const { min, max, unlimited } = row
  const range =
    max === undefined ? `${show(min)}${unit} or more` : `${show(min)} to ${show(max)}${unit}`
  return unlimited ? `${range}, or -1` : range
}

function table(head: readonly string[], cells: (row: PolicyKey) => readonly string[]): string {
  const line = (items: readonly string[]): string => `| ${items.join(' | ')} |\n`
  return `${line(head)}|${'---|'.repeat(head.length)}\n${POLICY_ROWS.map(cells).map(line).join('')}`
}

export function topicsTable(): string {
  return table(['name', 'default', 'allowed', 'changes later', 'meaning'], (row) => [
    `\`${row.name}\``,
    row.derived ?? (row.default === undefined ? 'none' : withUnit(row, row.default)),
    allowed(row, (value) => withUnit(row, value)),
    row.changes ?? 'yes',
    [
      helpOf(row),
      row.option && `Set by \`${row.option}\`.`,
      row.kafka &&
        `Kafka: \`${row.kafka}\`${row.type === 'size' && row.kafkaValue === 'per partition' ? ', which counts per partition' : ''}.`,
    ]
      .filter(Boolean)
      .join(' '),
  ])
}

export function nativeProtocolTable(): string {
  return table(['key', 'value'], (row) => [
    `\`${row.name}\``,
    allowed(row, plain, 'min' in row ? UNITS[row.type] : ''),
  ])
}
