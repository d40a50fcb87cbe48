// Staged tails: a segment's last entries, stored with the range state by every replica of the next
// segment. If the old replicas fail before the seal, these may be the only copies.
//
//   <segment>.<token>.tail    entries (envelope, batch) in entry order
//
// A small tail goes into the staging log instead of a file. A tail is kept until the segment's own
// replicas are known to be complete.

import { concatBytes } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { ENVELOPE_BYTES, type Entry, putEnvelope } from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { directoryOf } from '../checked-file.ts'
import { entriesIn } from '../segment/check.ts'
import { syncAfterRemoval } from '../trash.ts'
import type { StagedFiles } from './files.ts'
import type { StagedLog } from './log.ts'

export const TAIL_EXTENSION = '.tail'

export class StagedTails {
  private readonly files: StagedFiles
  private readonly log: StagedLog

  constructor(files: StagedFiles, log: StagedLog) {
    this.files = files
    this.log = log
  }

  async stage(of: SegmentKey, token: string, entries: readonly Entry[]): Promise<void> {
    const ref = segmentRefOf(of)
    const parts: Uint8Array[] = []
    for (const entry of entries) {
      const envelope = new Uint8Array(ENVELOPE_BYTES)
      putEnvelope(envelope, 0, ref, entry)
      parts.push(envelope, entry.batch)
    }
    const path = this.files.path(of, token, TAIL_EXTENSION)
    const content = concatBytes(parts)
    if (this.log.accepts(content.length))
      await this.log.put({ kind: 'tail', key: of, token }, content)
    else await this.files.write(of, path, content)
  }

  /** Undefined if no tail has this token. Rejects with DAMAGED if the file is corrupt. */
  async load(of: SegmentKey, token: string): Promise<readonly Entry[] | undefined> {
    const path = this.files.path(of, token, TAIL_EXTENSION)
    const content = this.log.get({ kind: 'tail', key: of, token }) ?? (await this.files.read(path))
    if (content === undefined) return undefined
    const found = entriesIn(segmentRefOf(of), content)
    const last = found.at(-1)
    const end = last === undefined ? 0 : last.at + ENVELOPE_BYTES + last.entry.batch.length
    if (end < content.length) {
      throw new EastGuardError('DAMAGED', `${path} is damaged at byte ${end} of its content`)
    }
    return found.map(({ entry }) => entry)
  }

  async drop(of: SegmentKey, token: string): Promise<void> {
    this.log.drop({ kind: 'tail', key: of, token })
    if (!this.files.mayExist(of)) return
    await this.files.runRemoval(async () => {
      const path = this.files.path(of, token, TAIL_EXTENSION)
      await this.files.remove(of, path)
      await syncAfterRemoval(this.files.disk, directoryOf(path))
    })
  }
}
