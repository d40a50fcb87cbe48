// Where the question for an offset of one partition has been sent. A search by time leads through the brokers that hold the
// partition's segments, oldest first:
//
//   A: "I lack segment 3; B and C have it" ──> B, from 3: "I lack 4; A and C have it" ──> A, from 4: the offset

import type { Address } from '../ports/streams.ts'
import type { Redirecting } from '../wire/native/redirect.ts'
import { addressName, type TopicRoute } from './route.ts'

export class RedirectHistory {
  /** Those before it have been searched. */
  fromSegment: number = 0
  /** Undefined: the leader. */
  to: Address | undefined
  /** Brokers that were asked since it last came further. */
  private readonly tried = new Set<string>()

  /** After a refusal of what was sent to `asked`. True: it has come further. */
  follow(route: TopicRoute, asked: Address | undefined, { error, redirect }: Redirecting): boolean {
    const { segment = 0, brokers = [] } = redirect ?? {}
    const further = error === 'NOT_REPLICA' && segment > this.fromSegment
    if (further) {
      this.fromSegment = segment
      this.tried.clear()
    }
    if (asked !== undefined) this.tried.add(addressName(asked))
    // The route's own addresses, by which partitions that go to one broker are asked for together.
    const left = brokers
      .filter(({ address }) => !this.tried.has(addressName(address)))
      .map(({ address }) => route.brokers.get(addressName(address)) ?? { address, gone: false })
    this.to = (left.find(({ gone }) => !gone) ?? left[0])?.address
    if (this.to === undefined) this.tried.clear()
    return further
  }
}
