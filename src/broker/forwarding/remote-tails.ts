// Long polls for new records in partitions without a usable local replica. Readers at the same
// offset share one poll, so abandoned fetches do not accumulate calls on the other broker.

import { sleep } from '../../base/timing.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import { toEastGuardError } from '../common/errors.ts'
import { openReplicas, type PartitionRef } from './locations.ts'
import { WAIT } from './record-methods.ts'
import type { Router } from './router.ts'
import { TAIL_POLL_MS_MIN, TAIL_POLL_TIMEOUT_MS } from './timings.ts'

type Tail = PartitionRef & { readonly isolation: Isolation }
type TailListener = (end: number) => void

export class RemoteTails {
  private readonly router: Router
  private readonly polls = new Map<string, Set<TailListener>>()

  constructor(router: Router) {
    this.router = router
  }

  /** Whether a poll is still waiting for a record at `offset`. */
  isWaiting(ref: Tail, offset: number): boolean {
    return this.polls.size > 0 && this.polls.has(keyOf(ref, offset))
  }

  /** Calls `listener` once, when the poll ends for any reason. Returns a function that cancels. */
  watch(ref: Tail, offset: number, listener: TailListener): () => void {
    const key = keyOf(ref, offset)
    const listeners = this.polls.get(key) ?? new Set()
    if (!this.polls.has(key)) {
      this.polls.set(key, listeners)
      void this.pollUntilMoved(ref, offset).then((end) => {
        this.polls.delete(key)
        for (const notify of listeners) notify(end)
      })
    }
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }

  /** A leader that has failed does not end its polls, so the choice of a new leader does. */
  private pollUntilMoved(ref: Tail, offset: number): Promise<number> {
    const { runtime, partition } = ref
    const leader = runtime.openSegment(partition)?.replicas[0]
    return new Promise((resolve, reject) => {
      const finish = (end: number): void => {
        runtime.remotePolls.delete(onChanged)
        resolve(end)
      }
      const onChanged = (): void => {
        if (runtime.openSegment(partition)?.replicas[0] !== leader) finish(offset)
      }
      runtime.remotePolls.add(onChanged)
      this.poll(ref, offset).then(finish, reject)
    })
  }

  /** Errors are left for the next read to report. */
  private async poll(ref: Tail, offset: number): Promise<number> {
    const { router } = this
    const earliest = router.clock.monotonic() + TAIL_POLL_MS_MIN
    const { partition, isolation } = ref
    const position = { topicId: ref.runtime.topic.topicId, partition, offset, isolation }
    const node =
      ref.runtime.isDeletedForClients || ref.runtime.isEvicted
        ? undefined
        : router.upFirst(openReplicas(ref)).find((other) => !router.isSkipped(other))
    if (node !== undefined) {
      try {
        const end = await router.calls.call(node, WAIT, position, TAIL_POLL_TIMEOUT_MS)
        if (end > offset) return end
      } catch (error) {
        router.onFailure(node, toEastGuardError(error))
      }
    }
    await sleep(router.clock, Math.max(0, earliest - router.clock.monotonic()))
    return offset
  }
}

function keyOf({ runtime, partition, isolation }: Tail, offset: number): string {
  return `${runtime.topic.topicId}/${partition}/${offset}/${isolation}`
}
