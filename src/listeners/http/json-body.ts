// Reads a request's JSON body. Its values are counted and charged before it is parsed, because two
// bytes of JSON can become an object of a hundred.

import { type EastGuardError, messageOf } from '../../base/errors.ts'
import {
  type Charge,
  type ClientMemory,
  decodedBytes,
  disconnected,
  type RequestCost,
} from '../../broker/api.ts'
import type { HttpRequest } from '../../ports/http.ts'
import { HttpError, invalid } from './responses.ts'

const BODY_MIB_MAX = 4
/** Enough for the most records, each with the most headers. */
const VALUES_MAX = 300_000
const DEPTH_MAX = 32
/** The text, its strings, and the batches that are built from them. */
const MEMORY_PER_BODY_BYTE = 6
const decoder = new TextDecoder('utf-8', { fatal: true })

/** Adds its charges to `charges`, which the caller releases when the request is done. */
export async function readJson(
  request: HttpRequest,
  cost: RequestCost,
  memory: ClientMemory,
  charges: Charge[],
  prepare?: (body: unknown, text: string) => void,
): Promise<unknown> {
  // A browser cannot send this type to another origin without a preflight, which is refused.
  if (!/^application\/json\s*(;|$)/i.test(request.headers['content-type'] ?? '')) {
    const hint = 'send the header "Content-Type: application/json"'
    throw new HttpError(415, 'MALFORMED_REQUEST', 'the body must be JSON', hint)
  }
  const bytesMax = BODY_MIB_MAX * 2 ** 20
  const declared = Number(request.headers['content-length'] ?? bytesMax)
  const received = memory.charge('received')
  charges.push(received)
  if (declared <= bytesMax && !(await received.add(declared))) throw disconnected()
  const bytes = await request.readBody(bytesMax)
  if (bytes === undefined) throw tooLarge(`the body is larger than ${BODY_MIB_MAX} MiB`)
  received.set(bytes.length)
  const needed = decodedBytes(cost, countValues(bytes), MEMORY_PER_BODY_BYTE * bytes.length)
  const decoded = memory.charge(memory.poolFor(needed))
  charges.push(decoded)
  if (!(await decoded.add(needed))) throw disconnected()
  return await memory.inTurn(needed, () => {
    const text = decodeText(bytes)
    const body = parseJson(text)
    prepare?.(body, text)
    return body
  })
}

function decodeText(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes)
  } catch {
    throw notJson('it is not UTF-8', 'save or encode the body as UTF-8')
  }
}

function parseJson(text: string): unknown {
  if (text.trim() === '') throw notJson('it is empty', 'send a JSON object, such as {}')
  try {
    return JSON.parse(text)
  } catch (error) {
    // The parser may quote the body, which can hold a password.
    const cause = messageOf(error).replace(/, (\.\.\.)?".*/s, '')
    const hint =
      'send one JSON object, with names and strings in double quotes, and without comments or trailing commas'
    throw notJson(cause, hint)
  }
}

function notJson(cause: string, hint: string): EastGuardError {
  return invalid(`the body is not valid JSON: ${cause}`, hint)
}

const code = (character: string): number => character.charCodeAt(0)
const [QUOTE, BACKSLASH, COMMA] = [code('"'), code('\\'), code(',')]
const [OPEN_ARRAY, CLOSE_ARRAY] = [code('['), code(']')]
const [OPEN_OBJECT, CLOSE_OBJECT] = [code('{'), code('}')]

/** An upper bound on the values in valid JSON. Throws past the limits. */
export function countValues(json: Uint8Array): number {
  let values = 1
  let depth = 0
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]
    if (byte === QUOTE) {
      while (++at < json.length && json[at] !== QUOTE) if (json[at] === BACKSLASH) at++
    } else if (byte === COMMA) values++
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
      values++
      if (++depth > DEPTH_MAX)
        throw new HttpError(
          400,
          'INVALID_ARGUMENT',
          `the body is nested more than ${DEPTH_MAX} levels deep`,
          'send nested data as a string',
        )
    }
  }
  if (values > VALUES_MAX) throw tooLarge(`the body has more than ${VALUES_MAX} values`)
  return values
}

function tooLarge(message: string): EastGuardError {
  return new HttpError(413, 'FRAME_TOO_LARGE', message, 'send fewer records per request')
}
