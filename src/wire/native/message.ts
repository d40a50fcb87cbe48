// The request and response codec of an operation. PRODUCE has none: it is read in place.

import { type ByteReader, type ByteWriter, readItems, Truncated } from '../../base/cursor.ts'

export interface Message<Request, Response> {
  readonly operation: number
  writeRequest(w: ByteWriter, request: Request): void
  /** Throws Truncated on malformed bytes. */
  readRequest(r: ByteReader): Request
  writeResponse(w: ByteWriter, response: Response): void
  readResponse(r: ByteReader): Response
}

/** Reads a list, rejecting an excessive count before allocating. */
export function readBounded<T>(
  r: ByteReader,
  minBytes: number,
  max: number,
  what: string,
  read: (r: ByteReader) => T,
): readonly T[] {
  const count = r.count(minBytes)
  if (count > max) throw new Truncated(`${count} ${what}, at most ${max} are allowed`)
  return readItems(r, count, read)
}

/** Reads a u8 enum index. */
export function readChoice<T>(r: ByteReader, words: readonly T[], what: string): T {
  const place = r.u8()
  const word = words[place]
  if (word === undefined) throw new Truncated(`${what} ${place} must be below ${words.length}`)
  return word
}
