// Lists the staged range states, tails and range directories on disk, for garbage collection.

import type { SegmentKey } from '../../model/segment/key.ts'
import { segmentFiles } from '../recovery/on-disk.ts'
import type { LogStore, StagedFile } from '../types.ts'
import { type StagedFiles, stagedPath } from './files.ts'
import type { StagedLog } from './log.ts'
import { STATE_EXTENSION } from './states.ts'
import { TAIL_EXTENSION } from './tails.ts'

export async function listStaged(
  staged: StagedFiles,
  log: StagedLog,
): ReturnType<LogStore['staged']> {
  const states: StagedFile[] = []
  const tails: StagedFile[] = []
  const ranges: Omit<SegmentKey, 'segment'>[] = []
  const files = segmentFiles(staged.disk, (topicId, range) => ranges.push({ topicId, range }))
  for await (const { key, topicName, extension } of files) {
    const token = extension.slice(0, extension.lastIndexOf('.'))
    if (extension.endsWith(STATE_EXTENSION)) states.push({ key, token })
    else if (extension.endsWith(TAIL_EXTENSION)) tails.push({ key, token })
    else continue
    staged.note(key, stagedPath(topicName, key, token, extension.slice(token.length)))
  }
  staged.isListed = true
  for (const { kind, key, token } of log.all()) {
    if (kind === 'state') states.push({ key, token })
    else tails.push({ key, token })
  }
  return { states, tails, ranges }
}
