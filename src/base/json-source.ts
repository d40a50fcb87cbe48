// Finds values in the text of valid JSON. A parsed value has lost the digits of large numbers, the
// order of numeric names and repeated names; its source has not.

/** The characters of one value. */
export interface Span {
  readonly start: number
  readonly end: number
  /** It is known to have no white space between its tokens. */
  readonly isCompact?: boolean
}

const SPACE = 0x20
const QUOTE = 0x22
const COMMA = 0x2c
const COLON = 0x3a
const OPEN_ARRAY = 0x5b
const BACKSLASH = 0x5c
const CLOSE_ARRAY = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

/** Outside its strings, valid JSON has no other control characters than white space. */
function skipSpace(text: string, from: number): number {
  let at = from
  while (at < text.length && text.charCodeAt(at) <= SPACE) at++
  return at
}

function endOfString(text: string, start: number): number {
  for (let at = start + 1; ; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) return at + 1
    if (code === BACKSLASH) at++
  }
}

/** The first value at or after `from`. */
export function valueAt(text: string, from: number): Span {
  const start = skipSpace(text, from)
  let at = start
  let isCompact = true
  for (let depth = 0; at < text.length; ) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) {
      at = endOfString(text, at)
      continue
    }
    if (code === OPEN_OBJECT || code === OPEN_ARRAY) depth++
    else if (code === CLOSE_OBJECT || code === CLOSE_ARRAY) depth--
    if (depth < 0 || (depth === 0 && (code === COMMA || code === COLON || code <= SPACE))) break
    if (code <= SPACE) isCompact = false
    at++
  }
  return { start, end: at, isCompact }
}

/**
 * Visits the items of the list, or the members of the object, that is next after `from`, and returns
 * its end. `visit` gets the start of each value and returns its end, so nested values are read once.
 */
export function walk(
  text: string,
  from: number,
  visit: (at: number, name: string) => number,
): number {
  const start = skipSpace(text, from)
  const isObject = text.charCodeAt(start) === OPEN_OBJECT
  let at = skipSpace(text, start + 1)
  while (text.charCodeAt(at) !== (isObject ? CLOSE_OBJECT : CLOSE_ARRAY)) {
    let name = ''
    if (isObject) {
      const end = endOfString(text, at)
      name = text.slice(at + 1, end - 1)
      if (name.includes('\\')) name = parsed(text, { start: at, end }) as string
      at = skipSpace(text, skipSpace(text, end) + 1)
    }
    at = skipSpace(text, visit(at, name))
    if (text.charCodeAt(at) === COMMA) at = skipSpace(text, at + 1)
  }
  return at + 1
}

/** The names and values of an object, in order. The items of a list have empty names. */
export function membersOf(text: string, from: number): [string, Span][] {
  const members: [string, Span][] = []
  walk(text, from, (at, name) => {
    const span = valueAt(text, at)
    members.push([name, span])
    return span.end
  })
  return members
}

export function parsed(text: string, { start, end }: Span): unknown {
  return JSON.parse(text.slice(start, end))
}

/** The value's text without the white space between its tokens. */
export function compacted(text: string, { start, end, isCompact }: Span): string {
  if (isCompact === true) return text.slice(start, end)
  let result = ''
  let runStart = start
  for (let at = start; at < end; ) {
    const code = text.charCodeAt(at)
    if (code <= SPACE) {
      result += text.slice(runStart, at)
      at = runStart = skipSpace(text, at)
    } else at = code === QUOTE ? endOfString(text, at) : at + 1
  }
  return result + text.slice(runStart, end)
}
