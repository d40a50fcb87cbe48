// A broker that is cut off may hold values that compaction has removed elsewhere, along with their
// tombstones. It therefore serves a compacted topic only after a recent metadata read barrier.

import type { RangeContext } from '../range/context.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'

const VALID_MS = 2000

/** A pending barrier, or the monotonic time until which the last one holds. */
const barriers = new WeakMap<TopicRuntime, Promise<void> | number>()

/** Undefined if the metadata is fresh. Otherwise resolves when it is, or rejects. */
export function refreshMetadata(
  { clock, metadata }: Pick<RangeContext, 'clock' | 'metadata'>,
  runtime: TopicRuntime,
): Promise<void> | undefined {
  const last = barriers.get(runtime) ?? Number.NEGATIVE_INFINITY
  if (typeof last !== 'number') return last
  if (clock.monotonic() < last) return undefined
  const barrier = metadata.readBarrier({ topicId: runtime.topic.topicId }).then(
    () => void barriers.set(runtime, clock.monotonic() + VALID_MS),
    (error: unknown) => {
      barriers.delete(runtime)
      throw error
    },
  )
  barriers.set(runtime, barrier)
  return barrier
}
