// Removes a file or a directory tree.
//
// Freeing a large file at once can stall the WAL's writes, for example while ext4 discards its
// blocks. Such a file is therefore unlinked while open and then truncated in steps.

import fs, { type FileHandle } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCode } from './faults.ts'

const STEP_BYTES = 8 * 1024 * 1024

export async function remove(path: string): Promise<void> {
  let file: FileHandle | undefined
  try {
    file = await openIfLarge(path)
  } catch (error) {
    // The steps are an optimisation, so their errors are ignored. Closing frees whatever is left.
    if (errorCode(error) === 'ENOENT') return
  }
  try {
    await fs.unlink(path)
    if (file !== undefined) await shrink(file, dirname(path)).catch(() => {})
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') await fs.rm(path, { recursive: true, force: true })
  } finally {
    await file?.close().catch(() => {})
  }
}

async function openIfLarge(path: string): Promise<FileHandle | undefined> {
  const stats = await fs.lstat(path)
  return stats.isFile() && stats.size > 2 * STEP_BYTES ? await fs.open(path, 'r+') : undefined
}

async function shrink(file: FileHandle, parent: string): Promise<void> {
  const { nlink, size } = await file.stat()
  // Another hard link, such as a backup's, still needs the contents.
  if (nlink > 0) return
  // Without this sync, a crash could bring the name back with part of the contents.
  const directory = await fs.open(parent, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
  for (let left = size - STEP_BYTES; left > 0; left -= STEP_BYTES) await file.truncate(left)
}
