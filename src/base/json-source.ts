// Finds values in the text of valid JSON. A parsed value has lost the digits of large numbers, the
// order of numeric names and repeated names; its source has not.

/** The characters of one value. */
export interface Span {
  readonly start: number
  readonly end: number
}

const isSpace = (character: string | undefined): boolean =>
  character === ' ' || character === '\n' || character === '\r' || character === '\t'

function skipSpace(text: string, from: number): number {
  let at = from
  while (isSpace(text[at])) at++
  return at
}

function endOfString(text: string, start: number): number {
  let at = start + 1
  while (text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at + 1
}

/** The first value at or after `from`. */
export function valueAt(text: string, from: number): Span {
  const start = skipSpace(text, from)
  let at = start
  for (let depth = 0; at < text.length; ) {
    const character = text[at]
    if (character === '{' || character === '[') depth++
    else if (character === '}' || character === ']') depth--
    if (
      depth < 0 ||
      (depth === 0 && (character === ',' || character === ':' || isSpace(character)))
    )
      break
    at = character === '"' ? endOfString(text, at) : at + 1
  }
  return { start, end: at }
}

/** The items of a list, or the names and values of an object in turn. */
export function partsOf(text: string, { start, end }: Span): Span[] {
  const parts: Span[] = []
  for (let at = skipSpace(text, start + 1); at < end - 1; ) {
    const part = valueAt(text, at)
    parts.push(part)
    at = skipSpace(text, part.end) + 1
  }
  return parts
}

/** The names and values of an object, in order. */
export function membersOf(text: string, object: Span): [string, Span][] {
  const parts = partsOf(text, object)
  return Array.from({ length: parts.length / 2 }, (_, i) => [
    parsed(text, parts[2 * i] as Span) as string,
    parts[2 * i + 1] as Span,
  ])
}

export function parsed(text: string, { start, end }: Span): unknown {
  return JSON.parse(text.slice(start, end))
}

/** The value's text without the white space between its tokens. */
export function compacted(text: string, { start, end }: Span): string {
  const runs: string[] = []
  let runStart = start
  for (let at = start; at < end; ) {
    if (isSpace(text[at])) {
      runs.push(text.slice(runStart, at))
      at = runStart = skipSpace(text, at)
    } else at = text[at] === '"' ? endOfString(text, at) : at + 1
  }
  return runs.join('') + text.slice(runStart, end)
}
