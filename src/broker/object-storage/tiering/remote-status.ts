// Sums up, from the metadata, how much of a topic is in the object store.

import { isOffloaded, needsUpload } from '../../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../../core/metadata/types.ts'
import { isLost } from '../../../model/segment/lost.ts'
import { hasRemoteStorage } from '../../../model/topic/policy.ts'
import type { RemoteStorageStatus } from '../../../model/topic/remote-storage.ts'
import { segmentTimes } from '../../maintenance/segment-times.ts'

type Totals = { -readonly [Key in keyof RemoteStorageStatus]: number }

export function remoteStatusOf(
  topic: Topic,
  nowMs: number,
  ranges: readonly Range[] = topic.ranges,
): RemoteStorageStatus {
  const totals: Totals = {
    uploadedBytes: 0,
    uploadedSegments: 0,
    offloadedBytes: 0,
    offloadedSegments: 0,
    pendingBytes: 0,
    pendingSegments: 0,
    lagMs: 0,
  }
  const timeOf = segmentTimes(topic, nowMs)
  for (const range of ranges) {
    for (const [index, segment] of range.segments.entries()) {
      const { upload, bytes = 0 } = segment
      if (needsUpload(segment) && hasRemoteStorage(topic.policy)) {
        totals.pendingBytes += bytes
        totals.pendingSegments++
        totals.lagMs = Math.max(totals.lagMs, nowMs - (timeOf(range, index).sealedMs ?? nowMs))
      }
      if (upload === undefined) continue
      totals.uploadedBytes += upload.bytes
      totals.uploadedSegments++
      if (!isOffloaded(segment) || isLost(segment)) continue
      totals.offloadedBytes += upload.bytes
      totals.offloadedSegments++
    }
  }
  return totals
}
