// Parses a Walrus request: a command word, a topic and a payload, separated by single spaces.

import { EMPTY, fromUtf8, utf8 } from '../../base/bytes.ts'

export interface WalrusRequest {
  readonly command: 'REGISTER' | 'PUT' | 'GET' | 'STATE' | 'METRICS'
  readonly topic: string
  /** For PUT, a view of the body. Otherwise empty. */
  readonly payload: Uint8Array
}

/** Unlike `trimEnd`, this includes U+0085 and excludes U+FEFF. */
const WHITE_SPACE = /\p{White_Space}/u
const SPACE = 0x20

/** Returns the error message for an invalid request. `body` is undefined for an invalid frame. */
export function parseRequest(body: Uint8Array | undefined): WalrusRequest | string {
  if (body === undefined) return 'invalid frame length'
  let text: string
  try {
    text = fromUtf8(body)
  } catch {
    return 'invalid utf-8'
  }
  let end = text.length
  while (WHITE_SPACE.test(text.charAt(end - 1))) end--
  const [command, topic, rest, more] = text.slice(0, end).split(' ', 4)
  if (command === 'METRICS') return { command, topic: '', payload: EMPTY }
  if (command !== 'PUT' && command !== 'GET' && command !== 'REGISTER' && command !== 'STATE') {
    return 'unknown command'
  }
  if (topic === undefined) return `${command} requires a topic`
  if (command !== 'PUT') return { command, topic, payload: EMPTY }
  // `PUT  x`, with two spaces, has only one argument.
  if ((topic === '' ? more : rest) === undefined) return 'PUT requires a payload'
  const trimmedBytes = end === text.length ? 0 : utf8(text.slice(end)).length
  const start = body.indexOf(SPACE, command.length + 1) + 1
  return { command, topic, payload: body.subarray(start, body.length - trimmedBytes) }
}
