// Crash-safe truncation of a segment file at an entry number. The block that contains the new end
// must be rewritten in place, so its replacement is first saved in a redo file:
//
//   <segment>.cut   checksummed: u64 position, then the replacement block (possibly empty)
//
//   write and sync .cut ──> write the block to .log, truncate, sync ──> remove .cut
//                       \__ after a crash from here on, opening the segment redoes the rest
//
// The block is written before truncating, because on a full disk another file could take the freed
// space. If the write still finds no space, reads of the file fail until a retry succeeds.

import { concatBytes, getI64, putI64 } from '../../base/bytes.ts'
import type { Disk } from '../../ports/disk.ts'
import { directoryOf, readChecked, writeChecked } from '../checked-file.ts'
import type { LogFile } from './file.ts'

const POSITION_BYTES = 8

/** The block, possibly empty, that replaces everything from `position` on. */
export interface Truncation {
  readonly position: number
  readonly block: Uint8Array
}

/** Writes the redo file, which commits the truncation even if the broker crashes. */
export async function writeTruncationRedo(
  disk: Disk,
  base: string,
  { position, block }: Truncation,
): Promise<void> {
  const head = new Uint8Array(POSITION_BYTES)
  putI64(head, 0, position)
  await writeChecked(disk, `${base}.cut`, concatBytes([head, block]))
}

/** Completes an interrupted truncation if a .cut file exists. */
export async function resumeTruncation(disk: Disk, base: string, file: LogFile): Promise<void> {
  const content = await readChecked(disk, `${base}.cut`)
  if (content === undefined) return
  const cut = { position: getI64(content, 0), block: content.subarray(POSITION_BYTES) }
  await applyTruncation(disk, base, file, cut)
}

/** Applies the truncation and removes the .cut file. */
export async function applyTruncation(
  disk: Disk,
  base: string,
  file: LogFile,
  { position, block }: Truncation,
): Promise<void> {
  if (block.length > 0) await file.write([block], position)
  await file.truncate(position + block.length)
  await file.sync()
  await disk.remove(`${base}.cut`)
  await disk.syncDir(directoryOf(base))
}
