// Files that disappear or go back in time while a broker is down, as after a mistaken clean-up or
// a partial restore.

import { getU32 } from '../../base/bytes.ts'
import { parseKeyText } from '../../model/segment/key.ts'
import { type Copy, currentCopies, HEADER_PAGE_BYTES } from '../checkers/segment-files.ts'
import type { SimDisk } from '../ports/disk.ts'

export const FILE_LOSSES = ['deleted', 'emptied', 'stale', 'folder', 'with-inventory'] as const
export type FileLoss = (typeof FILE_LOSSES)[number]

/** Damages the file or pack of every range's newest segment. Returns false if there is none. */
export function loseFiles(disk: SimDisk, loss: FileLoss): boolean {
  const newest = new Map<string, { readonly segment: number; readonly copy: Copy }>()
  for (const [key, copy] of currentCopies(disk)) {
    const { topicId, range, segment } = parseKeyText(key)
    const id = `${topicId}/${range}`
    if (segment >= (newest.get(id)?.segment ?? 0)) newest.set(id, { segment, copy })
  }
  const files = new Map(Array.from(newest.values(), ({ copy }) => [copy.path, copy.isPacked]))
  for (const [path, isPacked] of files) {
    if (loss === 'emptied') disk.replace(path, new Uint8Array(0))
    else if (isPacked) disk.replace(path, undefined)
    else if (loss === 'stale') disk.replace(path, withoutLastBlock(disk.bytesOf(path)))
    else disk.replace(loss === 'folder' ? path.slice(0, path.lastIndexOf('/')) : path, undefined)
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
