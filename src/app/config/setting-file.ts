// Reads the file that a key or flag names. `name` is that key or flag, for errors.

import { hasCertificate } from './pem.ts'
import { readTextFile } from './text-file.ts'

/** Errors leave out the path, which may be a misplaced secret. */
export function readSettingFile(name: string, path: string): string {
  let text: string | undefined
  try {
    text = readTextFile(path)
  } catch (error) {
    throw new Error(`${name} cannot be read (${(error as NodeJS.ErrnoException).code})`)
  }
  if (text === undefined) throw new Error(`${name} cannot be used: the file does not exist`)
  return text
}

/** The certificate authorities in a PEM file. Undefined for an empty path. */
export function readAuthorities(name: string, path: string): string | undefined {
  if (path === '') return undefined
  const text = readSettingFile(name, path)
  if (!hasCertificate(text)) throw new Error(`${name} cannot be used: it has no PEM certificate`)
  return text
}
