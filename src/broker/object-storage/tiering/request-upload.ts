// Has one replica upload a segment, and tries the others if it cannot.

import { EastGuardError } from '../../../base/errors.ts'
import type { Segment, Topic } from '../../../core/metadata/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type SegmentKey, storageNumber } from '../../../model/segment/key.ts'
import { toEastGuardError } from '../../common/errors.ts'
import { type BrokerOptions, isUp } from '../../common/options.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import { TRANSFER_CALL_MS } from '../timings.ts'
import { UPLOAD_SEGMENT } from './uploader.ts'

export interface UploadCalls {
  readonly options: Pick<BrokerOptions, 'nodeId' | 'others'>
  readonly calls: PeerCalls
}

export function keyOf({ topicId }: Topic, { range, segment }: SegmentOfRange): SegmentKey {
  return { topicId, range: range.range, segment: storageNumber(segment) }
}

export function isAlive({ nodeId, others }: UploadCalls['options'], node: NodeId): boolean {
  return node === nodeId || others().some((peer) => peer.nodeId === node && isUp(peer))
}

/**
 * Resolves when the segment has an upload, or is gone. The upload in `of`, if any, counts only once it
 * has been read back: it is repaired in place or replaced. `onPoll` gets the bytes sent since its last
 * call, and may throw to stop the waiting.
 */
export async function requestUpload(
  { options, calls }: UploadCalls,
  topic: Topic,
  of: SegmentOfRange,
  onPoll: (bytes: number) => void,
): Promise<void> {
  const request = { key: keyOf(topic, of), replaces: of.segment.upload?.id ?? '' }
  let failure: EastGuardError | undefined
  for (const node of uploadersOf(of.segment).filter((each) => isAlive(options, each))) {
    for (let sent = 0; ; ) {
      const reply = await calls
        .call(node, UPLOAD_SEGMENT, request, TRANSFER_CALL_MS)
        .catch(toEastGuardError)
      if (reply instanceof EastGuardError) {
        if (failure?.code !== 'OBJECT_STORE_UNAVAILABLE') failure = reply
        break
      }
      onPoll(Math.max(0, reply.bytes - sent))
      sent = reply.bytes
      if (reply.isDone) return
    }
  }
  throw failure ?? new EastGuardError('NOT_READY', 'no replica of the segment is alive')
}

/** The followers take turns, and the busier leader comes last. Every caller gets the same order. */
function uploadersOf({ segment, replicas }: Segment): readonly NodeId[] {
  const followers = replicas.slice(1)
  const first = segment % Math.max(1, followers.length)
  return [...followers.slice(first), ...followers.slice(0, first), ...replicas.slice(0, 1)]
}
