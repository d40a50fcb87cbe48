// A fetch with an old leader epoch is still served by the same leader, where Kafka would refuse it. So
// a client can receive records of a new epoch while its OffsetForLeaderEpoch for the old one waits
// behind that fetch. librdkafka compares the answer with its newer position, takes the difference for
// a truncation, and delivers those records again. The answer must therefore include them.

import type { TopicId } from '../../model/ids.ts'
import { type KafkaClientSession, perSession } from './handler.ts'

/** What a fetch with an old epoch has returned of one partition. */
export interface StaleRead {
  readonly topicId: TopicId
  readonly partition: number
  readonly endOffset: number
}

class StaleFetches {
  /** The client may have sent one more fetch before it asks. */
  private previous: readonly StaleRead[] = []
  private latest: readonly StaleRead[] = []
  private ends: Map<string, number> | undefined

  onFetch(reads: readonly StaleRead[]): void {
    this.previous = this.latest
    this.latest = reads
    this.ends = undefined
  }

  /** 0 if the last two fetches had no such read. */
  endOf(topicId: TopicId, partition: number): number {
    this.ends ??= new Map(
      [...this.previous, ...this.latest].map((read) => [
        `${read.topicId} ${read.partition}`,
        read.endOffset,
      ]),
    )
    return this.ends.get(`${topicId} ${partition}`) ?? 0
  }
}

export const staleFetchesOf: (session: KafkaClientSession) => StaleFetches = perSession(
  () => new StaleFetches(),
)
