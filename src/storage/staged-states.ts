// Staged range states: one checksummed file per token, with the state at the start of a segment.
//
//   topics/<name>-<id>/range-<n>/<20-digit segment>.<token>.state

import type { SegmentKey } from '../model/segment/key.ts'
import { listIfExists } from './recovery/on-disk.ts'
import { parseSegmentFile } from './segment/paths.ts'
import { type StagedFiles, stagedPath } from './staged-files.ts'
import { syncAfterRemoval } from './trash.ts'

export const STATE_EXTENSION = '.state'

export function statePath(topicName: string, key: SegmentKey, token: string): string {
  return stagedPath(topicName, key, token, STATE_EXTENSION)
}

export class StagedStates {
  private readonly files: StagedFiles

  constructor(files: StagedFiles) {
    this.files = files
  }

  async stage(key: SegmentKey, token: string, state: Uint8Array): Promise<void> {
    await this.files.write(key, this.files.path(key, token, STATE_EXTENSION), state)
  }

  /** Rejects with DAMAGED if the file is corrupt. */
  async load(key: SegmentKey, token: string): Promise<Uint8Array | undefined> {
    return this.files.read(this.files.path(key, token, STATE_EXTENSION))
  }

  /**
   * Removes the states of this and earlier segments, except this segment's state under `token`. A
   * range needs only the state at the start of its open segment.
   */
  async keep(key: SegmentKey, token: string): Promise<void> {
    await this.files.runRemoval(() => this.removeOthers(key, token))
  }

  /** Not synced: a file that returns after a crash is collected again. */
  async drop(key: SegmentKey, token: string): Promise<void> {
    const { files } = this
    await files.runRemoval(() => files.disk.remove(files.path(key, token, STATE_EXTENSION)))
  }

  private async removeOthers(key: SegmentKey, token: string): Promise<void> {
    const { disk } = this.files
    const dir = this.files.dir(key)
    let removed = false
    for (const file of await listIfExists(disk, dir)) {
      const part = parseSegmentFile(file.name)
      if (part === undefined || !part.extension.endsWith(STATE_EXTENSION)) continue
      if (part.segment > key.segment) continue
      if (part.segment === key.segment && part.extension === `${token}${STATE_EXTENSION}`) continue
      await disk.remove(`${dir}/${file.name}`)
      removed = true
    }
    if (removed) await syncAfterRemoval(disk, dir)
  }
}
