// Ranges that wait for a reconciler, with one queue per priority. Every operation takes constant
// time, except for dropping a shard.

import { Deque } from '../../base/collections/deque.ts'

/** Why a range needs attention, most urgent first. */
const PRIORITIES = [
  /** Producers are known to be waiting. */
  'blocked',
  /** A replica has failed or is stopping, and the range was written recently. */
  'written',
  /** The leader has failed or is stopping. */
  'leader',
  /** A follower has failed or is stopping. */
  'follower',
  /** A replica is down, and nothing is known to wait for the range. */
  'idle',
  /** The same for a follower that no broker can replace, so the roll only saves the next write a wait. */
  'dormant',
  'routine',
  /** The range can regain a replica. Those written recently go first. */
  'restore-written',
  'restore',
  /** A replica's broker is draining. */
  'drain',
] as const

export type Priority = (typeof PRIORITIES)[number]

interface Place<T> {
  readonly id: string
  readonly priority: Priority
  readonly item: T
}

export class WaitingRanges<T> {
  /** Each range's current place. The queues may also hold outdated ones, which are skipped. */
  private readonly places = new Map<string, Place<T>>()
  // Bounded: a range has at most one place per priority while it waits.
  private readonly queues = PRIORITIES.map(() => new Deque<Place<T>>(Number.POSITIVE_INFINITY))

  get size(): number {
    return this.places.size
  }

  /** It may count ranges that have since moved to another queue. */
  countOf(priority: Priority): number {
    return this.queues[PRIORITIES.indexOf(priority)]?.size ?? 0
  }

  get(id: string): T | undefined {
    return this.places.get(id)?.item
  }

  /** A range that is already waiting keeps its place, unless `priority` is higher. */
  add(id: string, priority: Priority, item: T): void {
    const rank = PRIORITIES.indexOf(priority)
    const known = this.places.get(id)
    if (known !== undefined && PRIORITIES.indexOf(known.priority) <= rank) return
    const place = { id, priority, item }
    this.places.set(id, place)
    this.queues[rank]?.push(place)
  }

  /** Removes the most urgent range whose priority `admits` accepts. */
  take(admits: (priority: Priority) => boolean): Place<T> | undefined {
    for (const queue of this.queues) {
      for (let place = queue.peek(); place !== undefined; place = queue.peek()) {
        const isCurrent = this.places.get(place.id) === place
        if (isCurrent && !admits(place.priority)) break
        queue.shift()
        if (!isCurrent) continue
        this.places.delete(place.id)
        return place
      }
    }
    return undefined
  }

  deleteWhere(matches: (item: T) => boolean): void {
    for (const [id, { item }] of this.places) if (matches(item)) this.places.delete(id)
  }
}
