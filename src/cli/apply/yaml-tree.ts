// Reads YAML into values that know their lines. Every scalar is text, so that a topic may be named
// 007 or true. Messages quote no value, because a secret may have been typed in its place.

import { isAlias, isMap, isScalar, isSeq, LineCounter, type ParsedNode, type YAMLMap } from 'yaml'
import {
  pasteHint,
  problemOf,
  shownKey,
  UNRESOLVED_ALIAS,
  yamlDocument,
} from '../../app/config/file.ts'
import { nearestName } from '../../base/nearest-name.ts'
import type { Faults } from './faults.ts'

/** The line of a map's value is that of its key. An empty value has none of the other fields. */
export interface Value {
  readonly line: number
  readonly text?: string
  readonly items?: readonly Value[]
  readonly entries?: Entries
}

export type Entries = ReadonlyMap<string, Value>

const NO_ENTRIES: Entries = new Map()
const MERGE_KEY = '<<'

export function readTree(text: string, faults: Faults): Value {
  const lineCounter = new LineCounter()
  // The parser's search for repeated keys takes quadratic time.
  const document = yamlDocument(text, { schema: 'failsafe', lineCounter, uniqueKeys: false })
  const lineAt = (offset: number): number => Math.max(1, lineCounter.linePos(offset).line)
  const problem = document.errors[0] ?? document.warnings[0]
  if (problem !== undefined) {
    faults.add(
      lineAt(problem.pos[0]),
      `this is not valid YAML: ${problemOf(problem)}${pasteHint(text)}`,
    )
    faults.throwIfAny()
  }
  const anchors = new Map<string, Value>()
  const read = (node: ParsedNode | null, keyLine?: number): Value => {
    const line = keyLine ?? lineAt(node?.range[0] ?? 0)
    if (isAlias(node))
      return { ...(anchors.get(node.source) ?? faults.add(line, UNRESOLVED_ALIAS)), line }
    const damage = isScalar(node) ? damageOf(node.source, node.type === 'PLAIN') : undefined
    if (damage !== undefined) faults.add(lineAt(node?.range[0] ?? 0), damage)
    const value = { line, ...contentOf(node) }
    if (node?.anchor !== undefined) anchors.set(node.anchor, value)
    return value
  }
  const contentOf = (node: ParsedNode | null): Omit<Value, 'line'> => {
    if (isMap(node)) return { entries: entriesIn(node) }
    if (isSeq(node)) return { items: node.items.map((item) => read(item)) }
    if (!isScalar(node)) return {}
    return node.type === 'PLAIN' && /^(|~|null)$/.test(node.source) ? {} : { text: node.source }
  }
  const entriesIn = ({ items }: YAMLMap.Parsed): Entries => {
    const entries = new Map<string, Value>()
    for (const pair of items) {
      const { line, text } = read(pair.key)
      const key = isScalar(pair.key) ? pair.key.source : text
      const earlier = entries.get(key ?? '')
      if (key === undefined) faults.add(line, 'a key must be a name')
      else if (earlier === undefined) entries.set(key, read(pair.value, line))
      else faults.add(line, `'${shownKey(key)}' is already on line ${earlier.line}`)
    }
    const merge = entries.get(MERGE_KEY)
    entries.delete(MERGE_KEY)
    const bases = listOf(merge).reverse()
    return new Map([
      ...bases.flatMap((base) => [...entriesOf(base, MERGE_KEY, faults)]),
      ...entries,
    ])
  }
  const root = read(document.contents)
  faults.throwIfAny()
  return root
}

/** Characters that an editor or a web page substitutes, and that would silently change a name. */
function damageOf(text: string, isUnquoted: boolean): string | undefined {
  if (text.includes('\uFFFD')) return 'the line is not valid UTF-8; save the file as UTF-8'
  if (!isUnquoted) return undefined
  if (text.includes('\u00A0')) return 'the line has a no-break space; use an ordinary space'
  return /^[“”„‘’]/.test(text) ? 'the line has curly quotes; use straight quotes' : undefined
}

export function isEmpty({ text, items, entries }: Value): boolean {
  return (text ?? items ?? entries) === undefined
}

export function entriesOf(value: Value | undefined, what: string, faults: Faults): Entries {
  if (value === undefined || isEmpty(value)) return NO_ENTRIES
  if (value.entries === undefined)
    faults.add(value.line, `${what} needs keys and values, each as 'key: value'`)
  return value.entries ?? NO_ENTRIES
}

/** Like `entriesOf`, but refuses other keys than `names`. */
export function fieldsOf(
  value: Value | undefined,
  what: string,
  names: readonly string[],
  faults: Faults,
  adviceFor?: (key: string) => string | undefined,
): Entries {
  const entries = [...entriesOf(value, what, faults)]
  for (const [key, { line }] of entries) {
    if (names.includes(key)) continue
    const near = nearestName(key, names)
    const advice =
      adviceFor?.(key) ?? (near === undefined ? `use ${names.join(', ')}` : `did you mean ${near}?`)
    faults.add(line, `${what} has no key '${shownKey(key)}'; ${advice}`)
  }
  return new Map(entries.filter(([key]) => names.includes(key)))
}

/** A single value counts as a list of one. */
export function listOf(value: Value | undefined): Value[] {
  return value === undefined || isEmpty(value) ? [] : [...(value.items ?? [value])]
}

export function textOf(value: Value, what: string, faults: Faults): string | undefined {
  return (
    value.text ??
    faults.add(value.line, `${what} needs ${isEmpty(value) ? 'a value' : 'a single value'}`)
  )
}

export function textsOf(value: Value | undefined, what: string, faults: Faults): string[] {
  const items = listOf(value)
  if (value !== undefined && items.length === 0) faults.add(value.line, `${what} needs a value`)
  return items.flatMap((item) => textOf(item, what, faults) ?? [])
}
