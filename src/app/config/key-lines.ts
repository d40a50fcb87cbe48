// Splits a cluster key file into keys and comments, and finds the keys that were probably mistyped.
// Those stay as they are, because running brokers may be encrypting with them.

export interface KeyLine {
  /** From 1. */
  readonly number: number
  readonly key: string
}

const COMMENT = /^[\p{C}\s]*(#|\/[/*]|;|--(\s|$)|rem(\s|$))/iu
/**
 * Base64 of 16 bytes or more, which may begin with two slashes; or of 32 bytes without its padding.
 * Two slashes in front of such a key give a length that neither form has.
 */
const GENERATED = /^(?!\/{4})((?:[\w+/-]{4}){5,}[\w+/-]{2}[\w+/=-]{2}|[\w+/-]{43})$/

const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/\r/, 'has CR line ends, but only LF and CRLF separate keys, so its parts are one key'],
  [/\s(#|\/[/*]|;)/, 'seems to end with a comment, but that is part of the key'],
  [/[\p{C}\p{Zl}\p{Zp}\ufffd]/u, 'has invisible or invalid characters, which are part of the key'],
  [/^["'“‘].*["'”’]$/, 'is in quotes, which are part of the key'],
]

export function splitKeyFile(text: string): { keys: KeyLine[]; leadingComment?: KeyLine } {
  const lines = text
    .split('\n')
    .map((line, at) => ({ number: at + 1, key: line.trim() }))
    .filter(({ key }) => key !== '')
  const keys = lines.filter(({ key }) => !COMMENT.test(key) || GENERATED.test(key))
  const [first] = lines
  return first === undefined || first === keys[0] ? { keys } : { keys, leadingComment: first }
}

/** Never quotes the line. */
export function mistakeIn({ key }: KeyLine): string | undefined {
  return MISTAKES.find(([pattern]) => pattern.test(key))?.[1]
}
