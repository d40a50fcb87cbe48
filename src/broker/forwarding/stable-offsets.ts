// The last stable offsets of partitions whose open segment is on other brokers. Such an offset never
// falls, so once it has passed the sealed segments, they are read without asking again.

import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { StableOffsetSource } from '../read/committed.ts'
import { openReplicas, type PartitionRef, partitionName } from './locations.ts'
import { ABORT_INDEX } from './record-methods.ts'
import type { Router } from './router.ts'
import { OUTCOME_LOOKUP_TIMEOUT_MS, READ_FAIL_FAST_MS } from './timings.ts'

export class StableOffsets implements StableOffsetSource {
  private readonly router: Router
  private readonly offsets = new WeakMap<TopicRuntime, Map<number, number>>()
  /**
   * When the latest lookup failed, on the monotonic clock, for each set of replicas. Ranges on the
   * same brokers share an entry, so that a fetch does not wait for each of them in turn.
   */
  private readonly failedAt = new WeakMap<TopicRuntime, Map<string, number>>()

  constructor(router: Router) {
    this.router = router
  }

  known(ref: PartitionRef): number {
    // The sealed segments of a sole replica stay readable when its open segment is damaged. The
    // lookup of aborts then refuses their transactional batches.
    const isSoleReplica = openReplicas(ref).every((node) => node === this.router.calls.nodeId)
    const isLost = isSoleReplica && ref.runtime.replicaOf(ref.partition)?.status === 'broken'
    if (isLost) return Infinity
    return this.offsets.get(ref.runtime)?.get(ref.partition) ?? 0
  }

  raise({ runtime, partition }: PartitionRef, offset: number): void {
    const offsets = getOrAdd(this.offsets, runtime, () => new Map<number, number>())
    offsets.set(partition, Math.max(offset, offsets.get(partition) ?? 0))
  }

  async refresh(ref: PartitionRef, sealedEnd: number): Promise<void> {
    const { clock, calls } = this.router
    const { runtime, partition } = ref
    const what = `looking up the last stable offset of ${partitionName(ref)}`
    const failedAt = getOrAdd(this.failedAt, runtime, () => new Map<string, number>())
    const replicas = openReplicas(ref).toSorted().join()
    if (clock.monotonic() - (failedAt.get(replicas) ?? -Infinity) < READ_FAIL_FAST_MS)
      throw new EastGuardError('TIMEOUT', `${what} was skipped because another lookup failed`)
    const request = { topicId: runtime.topic.topicId, partition, from: sealedEnd, to: sealedEnd }
    try {
      await this.router.run({
        what,
        timeoutMs: OUTCOME_LOOKUP_TIMEOUT_MS,
        ref,
        isRead: true,
        candidates: () => openReplicas(ref),
        attempt: async (node, timeoutMs, giveUp) => {
          const index = await calls.call(node, ABORT_INDEX, request, timeoutMs, giveUp)
          if (index.highWatermark < sealedEnd)
            throw new EastGuardError(
              'NOT_REPLICA',
              `the replica on ${calls.nameOf(node)} is behind`,
            )
          this.raise(ref, index.stableOffset)
        },
      })
    } catch (error) {
      failedAt.set(replicas, clock.monotonic())
      throw error
    }
  }
}
