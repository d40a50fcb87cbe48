// Escapes the characters with which user-supplied text could control a terminal or forge a line.

/** Control characters, line separators, and bidirectional marks, overrides and isolates. */
const UNSAFE = /[\p{Cc}\u2028\u2029\p{Bidi_Control}]/gu

function unicodeEscape(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** The text on one line, with unsafe characters written as `\n`, `\t`, `\x1b` or `\u202e`. */
export function printable(text: string): string {
  return text.replace(UNSAFE, (character) => {
    if (character === '\n') return '\\n'
    if (character === '\t') return '\\t'
    return unicodeEscape(character).replace('u00', 'x')
  })
}

/** JSON.stringify, which by itself leaves the unsafe characters above U+001F unescaped. */
export function printableJson(value: unknown): string {
  return escapeJson(JSON.stringify(value))
}

/** Escapes the unsafe characters in one line of JSON. A parser reads the same value from it. */
export function escapeJson(json: string): string {
  return json.replace(UNSAFE, unicodeEscape)
}
