// One partition of a connection's fetches.
//
//   active ── its reader is at the end, and it has nothing to report ──> idle
//     ^                                                                   │
//     └── records, a roll, a move, a deletion, a changed grant or request ┘
//
// Each request plans and reads the active partitions. An idle one only watches its reader.

import { EastGuardError } from '../../base/errors.ts'
import type { PartitionReader, ReadPosition, TopicsApi, Watcher } from '../../broker/api.ts'
import { topicId as asTopicId, type TopicId } from '../../model/ids.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import type { FetchedPartitionRequest, PartitionResponse } from '../../wire/kafka/fetch-codec.ts'
import { ZERO_UUID } from '../../wire/kafka/schema.ts'

type TopicRef = Parameters<TopicsApi['route']>[1]

export interface ReadOwner {
  readonly isolation: Isolation
  /** An idle partition has become active. */
  activate(read: PartitionRead): void
}

export class FetchedTopic {
  /** The name and the id as the client has sent them. Its version has only one of them. */
  readonly topic: string
  readonly topicId: string
  readonly ref: TopicRef
  readonly reads: Map<number, PartitionRead> = new Map()

  constructor({ topic, topicId }: Pick<FetchedTopic, 'topic' | 'topicId'>, usesId: boolean) {
    this.topic = topic
    this.topicId = topicId
    this.ref = usesId ? { topicId: asTopicId(topicId) } : { name: topic }
  }
}

export interface DivergingEpoch {
  readonly epoch: number
  readonly endOffset: number
}

/** Only a real epoch below the request's current one counts: some clients send 0 or the current one in its place. */
export function mayDiverge({
  lastFetchedEpoch,
  currentLeaderEpoch,
}: Pick<FetchedPartitionRequest, 'lastFetchedEpoch' | 'currentLeaderEpoch'>): boolean {
  return lastFetchedEpoch > 0 && lastFetchedEpoch < currentLeaderEpoch
}

export class PartitionRead implements ReadPosition, Watcher {
  readonly topic: FetchedTopic
  readonly partition: number
  readonly acceptsRuns = true
  isIdle = false
  /** The serial of the latest full request that named it. */
  listedIn = 0
  /** Partitions are read in ascending order of this number. */
  order = 0

  // What the client has asked for.
  fetchOffset = 0
  currentLeaderEpoch = -1
  lastFetchedEpoch = -1
  private partitionMaxBytes = 0

  // The plan, which holds while the reader is kept.
  /** Undefined if the topic was not found. */
  view: TopicView | undefined
  /** The replica in the client's rack, which serves the records instead of this broker. */
  preferredReadReplica: number | undefined
  /** Set if the client has read records that the log no longer has. It then gets no others. */
  divergingEpoch: DivergingEpoch | undefined
  /** Whether this broker serves it only as its former leader. */
  isMisdirected = false
  /** Whether it gets no records, because another broker may be delivering them. */
  isHeld = false
  reader: PartitionReader | undefined

  /** Undefined until the current request has refused or read the partition. */
  response: PartitionResponse | undefined
  /** The previous response without its records. Undefined if that had an error. */
  reported: PartitionResponse | undefined
  private readonly owner: ReadOwner

  constructor(owner: ReadOwner, topic: FetchedTopic, partition: number) {
    this.owner = owner
    this.topic = topic
    this.partition = partition
  }

  get topicId(): TopicId {
    return this.view?.topicId ?? asTopicId(ZERO_UUID)
  }

  get offset(): number {
    return this.divergingEpoch?.endOffset ?? this.fetchOffset
  }

  get isolation(): Isolation {
    return this.owner.isolation
  }

  get getsRecords(): boolean {
    return this.preferredReadReplica === undefined && this.divergingEpoch === undefined
  }

  get maxBytes(): number {
    return this.getsRecords && !this.isHeld ? Math.max(1, this.partitionMaxBytes) : 0
  }

  /** Whether its reader has returned records for which the client has not yet raised its offset. */
  get isAheadOfClient(): boolean {
    return this.reader !== undefined && this.reader.offset !== this.fetchOffset
  }

  /** A client that continues after the records that it got needs no new plan. */
  update(asked: FetchedPartitionRequest): void {
    const { fetchOffset, currentLeaderEpoch, lastFetchedEpoch } = asked
    const isUnchanged =
      fetchOffset === this.fetchOffset && lastFetchedEpoch === this.lastFetchedEpoch
    const continues =
      fetchOffset === this.reader?.offset &&
      currentLeaderEpoch === this.currentLeaderEpoch &&
      (isUnchanged || !mayDiverge(asked))
    this.fetchOffset = fetchOffset
    this.currentLeaderEpoch = currentLeaderEpoch
    this.lastFetchedEpoch = lastFetchedEpoch
    this.partitionMaxBytes = asked.partitionMaxBytes
    if (!continues) this.reset()
  }

  /** An incremental request leaves the partition out if the client has discarded its records. */
  checkOffset(): void {
    if (this.isAheadOfClient) this.reset()
  }

  /** Drops the reader, and makes the partition active. */
  reset(): void {
    const { isIdle } = this
    this.close()
    if (isIdle) this.owner.activate(this)
  }

  close(): void {
    if (this.isIdle) this.reader?.unwatch(this)
    this.isIdle = false
    this.reader = undefined
  }

  wake(): void {
    if (!this.isIdle) return
    this.reader?.unwatch(this)
    this.isIdle = false
    this.owner.activate(this)
  }

  /** The owner has taken it off its list of active partitions. */
  endRequest(): void {
    const { reader, response } = this
    this.response = undefined
    this.isHeld = false
    // Without a response, it became active too late for this request.
    if (response === undefined) return this.owner.activate(this)
    this.isIdle = true
    if (reader === undefined) return this.reset()
    try {
      reader.watch(this)
    } catch (error) {
      // The next request reports it.
      if (!(error instanceof EastGuardError)) throw error
      this.reset()
    }
  }
}
