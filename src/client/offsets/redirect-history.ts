// Follows the redirects of one partition's offset lookup. A search by timestamp visits the brokers
// that store the partition's segments, oldest first:
//
//   A: "segment 3 is on B, C" ──> B, from 3: "segment 4 is on A, C" ──> A, from 4: the offset

import type { Address } from '../../ports/streams.ts'
import type { Redirecting } from '../../wire/native/redirect.ts'
import { addressName, type TopicRoute } from '../network/route.ts'

export class RedirectHistory {
  /** The first segment not yet searched. */
  fromSegment: number = 0
  /** The next broker to query; undefined for the leader. */
  to: Address | undefined
  /** Brokers queried since `fromSegment` last advanced. */
  private readonly tried = new Set<string>()

  /** Picks the next broker after an error from `from`. Returns true if the search advanced. */
  follow(route: TopicRoute, from: Address | undefined, { error, redirect }: Redirecting): boolean {
    const { segment = 0, brokers = [] } = redirect ?? {}
    const further = error === 'NOT_REPLICA' && segment > this.fromSegment
    if (further) {
      this.fromSegment = segment
      this.tried.clear()
    }
    if (from !== undefined) this.tried.add(addressName(from))
    // Reuse the route's Address objects, because requests are grouped by object identity.
    const left = brokers
      .filter(({ address }) => !this.tried.has(addressName(address)))
      .map(({ address }) => route.brokers.get(addressName(address)) ?? { address, isDown: false })
    this.to = (left.find(({ isDown }) => !isDown) ?? left[0])?.address
    if (this.to === undefined) this.tried.clear()
    return further
  }
}
