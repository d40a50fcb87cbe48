// Index of the replicas that this broker leads, by shard, and of those that are fenced or damaged.
// It is updated incrementally so that lease renewals need not scan idle ranges.

import { RoundRobin } from '../../base/collections/round-robin.ts'
import type { TopicId } from '../../model/ids.ts'
import type { RangeReplica } from './range-replica.ts'
import { WriteMeter } from './write-meter.ts'

export class ReplicaIndex {
  private readonly shardOf: (topicId: TopicId) => number
  private readonly byShard = new Map<number, Set<RangeReplica>>()
  readonly unfit: RoundRobin<RangeReplica> = new RoundRobin()
  /** The unfit replicas at which a producer has had to wait. */
  readonly awaited: RoundRobin<RangeReplica> = new RoundRobin()
  /** The unfit replicas that are damaged. */
  readonly broken: Set<RangeReplica> = new Set()
  /** The unfit replicas whose segment opened before this boot. */
  readonly restarted: Set<RangeReplica> = new Set()
  readonly writes: WriteMeter = new WriteMeter(({ topicId }) => {
    this.writtenIn.set(this.shardOf(topicId), this.writes.period)
  })
  /** The last sampling period with a write, by shard. */
  private readonly writtenIn = new Map<number, number>()

  constructor(shardOf: (topicId: TopicId) => number) {
    this.shardOf = shardOf
  }

  get shards(): IterableIterator<number> {
    return this.byShard.keys()
  }

  leadsIn(shard: number): boolean {
    return this.byShard.has(shard)
  }

  /** Whether a range of the shard was written in this sampling period or the previous one. */
  isActive(shard: number): boolean {
    return (this.writtenIn.get(shard) ?? Number.NEGATIVE_INFINITY) >= this.writes.period - 1
  }

  /** Records the replica's current role and status. */
  update(replica: RangeReplica, leads: boolean): void {
    const shard = this.shardOf(replica.key.topicId)
    const led = this.byShard.get(shard)
    if (leads) this.byShard.set(shard, (led ?? new Set<RangeReplica>()).add(replica))
    else if (led?.delete(replica) === true && led.size === 0) this.byShard.delete(shard)
    if (replica.status === 'broken') this.broken.add(replica)
    else this.broken.delete(replica)
    if (replica.status === 'live' && replica.fenced) this.restarted.add(replica)
    else this.restarted.delete(replica)
    const fenced = replica.status === 'live' && (replica.fenced || replica.fencedHere)
    if (replica.status === 'broken' || fenced) this.unfit.add(replica)
    else {
      this.unfit.delete(replica)
      this.awaited.delete(replica)
    }
  }

  onProducerBlocked(replica: RangeReplica): void {
    if (this.unfit.has(replica)) this.awaited.add(replica)
  }
}
