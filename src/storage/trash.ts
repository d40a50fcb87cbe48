// Atomic deletion: a path is durably renamed into trash/ and then removed. After a crash, the next
// boot empties trash/.

import { type Disk, DiskError } from '../ports/disk.ts'
import { directoryOf } from './checked-file.ts'
import { listIfExists } from './recovery/on-disk.ts'

export const TRASH_DIR = 'trash'

export class Trash {
  private readonly disk: Disk
  private number = 0

  constructor(disk: Disk) {
    this.disk = disk
  }

  /** At start: makes the directory and removes what a crash left in it. */
  async empty(): Promise<void> {
    await this.disk.makeDir(TRASH_DIR)
    for (const entry of await listIfExists(this.disk, TRASH_DIR)) {
      await this.disk.remove(`${TRASH_DIR}/${entry.name}`)
    }
    await this.disk.syncDir(TRASH_DIR)
  }

  /** An unused path. The next start removes whatever is there. */
  newPath(): string {
    return `${TRASH_DIR}/${++this.number}`
  }

  /** Durably deletes `paths`, which must share one parent directory. Ignores missing paths. */
  async remove(paths: readonly string[]): Promise<void> {
    const moved: string[] = []
    for (const path of paths) {
      const to = this.newPath()
      if (await this.moved(path, to)) moved.push(to)
    }
    if (moved.length === 0) return
    await this.disk.syncDir(TRASH_DIR)
    await syncAfterRemoval(this.disk, directoryOf(paths[0] as string))
    for (const path of moved) await this.disk.remove(path)
  }

  private async moved(from: string, to: string): Promise<boolean> {
    try {
      await this.disk.rename(from, to)
      return true
    } catch (error) {
      if (error instanceof DiskError && error.fault === 'not-found') return false
      throw error
    }
  }
}

/** Makes removals from `dir` durable, even if its range or topic was deleted in the meantime. */
export async function syncAfterRemoval(disk: Disk, dir: string): Promise<void> {
  try {
    await disk.syncDir(dir)
  } catch (error) {
    if (!(error instanceof DiskError) || error.fault !== 'not-found' || dir === '.') throw error
    await syncAfterRemoval(disk, directoryOf(dir))
  }
}
