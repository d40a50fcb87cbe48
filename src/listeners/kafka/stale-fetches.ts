// A fetch with an old leader epoch is still served by the same leader, where Kafka would refuse it. So
// a client can receive records of a new epoch while its OffsetForLeaderEpoch for the old one waits
// behind that fetch. librdkafka compares the answer with its newer position, takes the difference for
// a truncation, and delivers those records again. The answer must therefore include them.

import type { ReadSpan } from '../../broker/api.ts'
import type { TopicId } from '../../model/ids.ts'
import { type KafkaClientSession, perSession } from './handler.ts'

class StaleFetches {
  /** The client may have sent one more fetch before it asks. */
  private previous: readonly ReadSpan[] = []
  private latest: readonly ReadSpan[] = []
  private byPartition: Map<string, ReadSpan[]> | undefined

  onFetch(reads: readonly ReadSpan[]): void {
    this.previous = this.latest
    this.latest = reads
    this.byPartition = undefined
  }

  /** Extends an epoch's end. A read that began beyond it shows a real truncation, and does not count. */
  extend(topicId: TopicId, partition: number, endOffset: number): number {
    const reads = (this.byPartition ??= this.index()).get(`${topicId} ${partition}`) ?? []
    return reads.reduce(
      (end, read) => (read.offset <= end ? Math.max(end, read.endOffset) : end),
      endOffset,
    )
  }

  private index(): Map<string, ReadSpan[]> {
    const byPartition = new Map<string, ReadSpan[]>()
    for (const read of [...this.previous, ...this.latest]) {
      const key = `${read.topicId} ${read.partition}`
      // A request can name a partition many times.
      byPartition.set(key, [...(byPartition.get(key) ?? []).slice(-1), read])
    }
    return byPartition
  }
}

export const staleFetchesOf: (session: KafkaClientSession) => StaleFetches = perSession(
  () => new StaleFetches(),
)
