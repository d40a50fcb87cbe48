// Lists the staged range states, tails and range directories on disk, for garbage collection.

import type { SegmentKey } from '../model/segment/key.ts'
import type { Disk } from '../ports/disk.ts'
import { segmentFiles } from './recovery/on-disk.ts'
import { STATE_EXTENSION } from './staged-states.ts'
import { TAIL_EXTENSION } from './staged-tails.ts'
import type { LogStore, StagedFile } from './types.ts'

export async function listStaged(disk: Disk): ReturnType<LogStore['staged']> {
  const states: StagedFile[] = []
  const tails: StagedFile[] = []
  const ranges: Omit<SegmentKey, 'segment'>[] = []
  const files = segmentFiles(disk, (topicId, range) => ranges.push({ topicId, range }))
  for await (const { key, extension } of files) {
    const token = extension.slice(0, extension.lastIndexOf('.'))
    if (extension.endsWith(STATE_EXTENSION)) states.push({ key, token })
    else if (extension.endsWith(TAIL_EXTENSION)) tails.push({ key, token })
  }
  return { states, tails, ranges }
}
