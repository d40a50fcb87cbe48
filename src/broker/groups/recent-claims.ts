// A worker of release 0.4.0 claims like any member, and then fetches the progress without naming its
// epochs. They are taken from its connection's claim, because the partitions may have a newer owner.

import { LruMap } from '../../base/collections/lru-map.ts'
import { positionKey } from '../../core/offsets/rules.ts'
import type { ClaimRequest } from '../../model/group/offsets.ts'
import type { ProgressQuery } from '../../model/group/progress-messages.ts'
import type { RequestContext } from '../api/request-context.ts'

/** An entry is needed for one round trip. */
const ENTRIES_MAX = 10_000

export class RecentClaims {
  private readonly claims = new LruMap<string, { context: RequestContext; epoch: number }>(
    ENTRIES_MAX,
  )

  add(context: RequestContext, { group, partitions }: ClaimRequest): void {
    for (const at of partitions)
      this.claims.set(`${group}/${positionKey(at)}`, { context, epoch: at.epoch })
  }

  /** Removes and returns the connection's claim of the queried partitions, if it has made one. */
  take(context: RequestContext, { group, partitions }: ProgressQuery): ClaimRequest | undefined {
    const claimed = partitions.flatMap((at) => {
      const key = `${group}/${positionKey(at)}`
      const claim = this.claims.get(key)
      if (claim?.context !== context) return []
      this.claims.delete(key)
      return { topicId: at.topicId, partition: at.partition, epoch: claim.epoch }
    })
    return claimed.length > 0 ? { group, partitions: claimed } : undefined
  }
}
