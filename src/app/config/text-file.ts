// Reads small text files as editors save them.

import { readFileSync } from 'node:fs'

/** Reads UTF-8, or UTF-16 with a byte order mark. Undefined if the file does not exist. */
export function readTextFile(path: string): string | undefined {
  let bytes: Buffer
  try {
    bytes = readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
  return decodeText(bytes)
}

export function decodeText(bytes: Buffer): string {
  const mark = bytes.toString('hex', 0, 2)
  const encoding = mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8'
  return new TextDecoder(encoding).decode(bytes)
}

/** Drops the byte order mark and the final line breaks that editors add. */
export function readSecretFile(path: string): string {
  const text = readTextFile(path)
  if (text === undefined) throw new Error('the file does not exist')
  return text.replace(/[\r\n]+$/, '')
}
