// Staged range states: the state at the start of a segment, by token. A small one goes into the
// staging log, and any other into a checksummed file:
//
//   topics/<name>-<id>/range-<n>/<20-digit segment>.<token>.state

import type { SegmentKey } from '../../model/segment/key.ts'
import { type CheckedContent, openChecked } from '../checked-file.ts'
import { listIfExists } from '../recovery/on-disk.ts'
import { parseSegmentFile } from '../segment/paths.ts'
import { syncAfterRemoval } from '../trash.ts'
import type { StateDraft } from '../types.ts'
import { type StagedFiles, stagedPath } from './files.ts'
import type { StagedLog } from './log.ts'

export const STATE_EXTENSION = '.state'

export function statePath(topicName: string, key: SegmentKey, token: string): string {
  return stagedPath(topicName, key, token, STATE_EXTENSION)
}

export class StagedStates {
  private readonly files: StagedFiles
  private readonly log: StagedLog

  constructor(files: StagedFiles, log: StagedLog) {
    this.files = files
    this.log = log
  }

  async stage(key: SegmentKey, token: string, state: Uint8Array | StateDraft): Promise<void> {
    const path = this.files.path(key, token, STATE_EXTENSION)
    if (state instanceof Uint8Array && this.log.accepts(state.length))
      await this.log.put({ kind: 'state', key, token }, state)
    else await this.files.write(key, path, state)
  }

  /** Rejects with DAMAGED if the file is corrupt. */
  async load(key: SegmentKey, token: string): Promise<Uint8Array | CheckedContent | undefined> {
    const logged = this.log.get({ kind: 'state', key, token })
    return logged ?? openChecked(this.files.disk, this.files.path(key, token, STATE_EXTENSION))
  }

  /**
   * Removes the states of this and earlier segments, except this segment's state under `token`. A
   * range needs only the state at the start of its open segment.
   */
  async keep(key: SegmentKey, token: string): Promise<void> {
    this.log.dropWhere(key, (staged) => {
      if (staged.kind !== 'state' || staged.key.segment > key.segment) return false
      return staged.key.segment < key.segment || staged.token !== token
    })
    if (this.files.mayExist(key)) await this.files.runRemoval(() => this.removeOthers(key, token))
  }

  /** Not synced: a file that returns after a crash is collected again. */
  async drop(key: SegmentKey, token: string): Promise<void> {
    const { files } = this
    this.log.drop({ kind: 'state', key, token })
    if (!files.mayExist(key)) return
    await files.runRemoval(() => files.remove(key, files.path(key, token, STATE_EXTENSION)))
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
      await this.files.remove(key, `${dir}/${file.name}`)
      removed = true
    }
    if (removed) await syncAfterRemoval(disk, dir)
  }
}
