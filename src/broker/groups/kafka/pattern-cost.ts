// Estimates the cost of compiling an RE2 expression from its text, because a short one can take
// seconds and hundreds of megabytes.

/** Quoted text, an escape, a class, a group of flags, a repeat count or any other character. */
const TOKEN =
  /\\Q.*?(?:\\E|$)|\\[pPx]\{[^}]*\}?|\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]?|\(\?[\w-]*\)|\{(\d+),?(\d*)\}|./gsu
/** These add no operand, so a repeat count after them can apply to the one before. */
const NO_OPERAND = /^(\\Q|\(\?|[*+?]$)/
const UNICODE_CLASS = /\\[pP]/g
const BEYOND_ASCII = /\\x\{|[^\p{ASCII}]/gu

/** About the size of the program with its repeats written out. */
export function compileCost(pattern: string): number {
  const groupStarts: number[] = []
  let size = 0
  let operand = 0
  for (const [token, least, most] of pattern.matchAll(TOKEN)) {
    if (least !== undefined) {
      const count = Math.min(Math.max(1, Number(least), Number(most)), Number.MAX_SAFE_INTEGER)
      size += operand * (count - 1)
      operand *= count
      if (size > Number.MAX_SAFE_INTEGER) return Infinity
      continue
    }
    if (token === '(') groupStarts.push(size)
    size += token.startsWith('\\Q') ? token.length : 1
    if (token === ')') operand = size - (groupStarts.pop() ?? 0)
    else operand = NO_OPERAND.test(token) ? Math.max(1, operand) : 1
  }
  // Such classes are expanded into tables, and character by character if case is ignored.
  const count = (expression: RegExp): number => pattern.match(expression)?.length ?? 0
  return size + 100 * count(UNICODE_CLASS) + 1000 * count(BEYOND_ASCII)
}
