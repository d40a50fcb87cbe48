// Files that disappear or go back in time while a broker is down, as after a mistaken clean-up or
// a partial restore.

import { getU32 } from '../../base/bytes.ts'
import type { SimDisk } from '../ports/disk.ts'
import { HEADER_PAGE_BYTES, segmentOf } from './files.ts'

export const FILE_LOSSES = ['deleted', 'emptied', 'stale', 'folder', 'with-inventory'] as const
export type FileLoss = (typeof FILE_LOSSES)[number]

/** Damages the newest segment file of every range. Returns false if there is none. */
export function loseFiles(disk: SimDisk, loss: FileLoss): boolean {
  const newest = new Map<string, string>()
  for (const path of disk.paths()) {
    if (segmentOf(path) !== undefined) newest.set(path.slice(0, path.lastIndexOf('/')), path)
  }
  for (const [folder, path] of newest) {
    if (loss === 'emptied') disk.replace(path, new Uint8Array(0))
    else if (loss === 'stale') disk.replace(path, withoutLastBlock(disk.bytesOf(path)))
    else disk.replace(loss === 'folder' ? folder : path, undefined)
  }
  if (loss === 'with-inventory') disk.replace('inventory', undefined)
  return newest.size > 0
}

/** The file as it was one flush earlier: every checksum in it is valid. */
function withoutLastBlock(bytes: Uint8Array): Uint8Array {
  let start = HEADER_PAGE_BYTES
  while (start + 16 <= bytes.length) {
    const next = start + getU32(bytes, start + 8) + getU32(bytes, start + 12)
    if (next === start || next >= bytes.length) break
    start = next
  }
  return bytes.subarray(0, start)
}
