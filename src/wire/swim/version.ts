// The version range of a SWIM message. Datagrams have no handshake, so each message states the
// versions at which it can be read, and the receiver reads it at the highest one that it knows:
//
//   u8 oldest version │ the fields of that version │ [u8 newest version │ the fields added since]

import { type ByteReader, Truncated } from '../../base/cursor.ts'

export const SWIM_VERSION = 3

export function readOldestVersion(r: ByteReader, what: 'packet' | 'sync'): void {
  const version = r.u8()
  if (version !== SWIM_VERSION)
    throw new Truncated(`unsupported ${what} version ${version}, expected ${SWIM_VERSION}`)
}

/** Ends a message. Throws Truncated on trailing bytes that do not belong to a newer version. */
export function skipNewerFields(r: ByteReader): void {
  if (r.left > 0 && r.u8() <= SWIM_VERSION) throw new Truncated('unexpected trailing bytes')
  r.raw(r.left)
}
