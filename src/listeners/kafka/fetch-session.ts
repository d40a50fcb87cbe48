// The partitions that a connection fetches, kept between its requests so that a request costs time
// only for those that have changed.
//
// With a fetch session (KIP-227), the client sends only the changes and gets only those back. The
// requests of other clients are compared with the previous one, and answered in full.
//
// As in Kafka's sessions, a partition goes to the back of the order when it is added or gets records,
// so that a busy one cannot starve the rest.
//
// Unlike in Kafka, a session belongs to its connection, and so to one user. A client that does not
// find its session sends a full request, so one can be evicted at any time.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { BrokerPorts, Charge, ClientMemory, RequestContext } from '../../broker/api.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { type FetchRequest, TOPIC_ID_VERSION } from '../../wire/kafka/fetch-codec.ts'
import { FetchedTopic, PartitionRead, type ReadOwner } from './fetch-partition.ts'
import { isolationOf } from './isolation.ts'
import { FETCH_SESSION_UNUSED_MS_MAX } from './timings.ts'

/** A partition or a topic, with its reader, its watch and its part of a response. */
const ITEM_BYTES = 1024
/** A character of a topic's name takes up to two bytes, and twice three while a response is encoded. */
const NAME_CHAR_BYTES = 8
/** Sessions give way to consume streams, which are refused when their shared pool is full. */
const POOL_SHARE_MAX = 1 / 2
const INT32_MAX = 0x7fff_ffff

interface Connection {
  readonly context: RequestContext
  readonly memory: ClientMemory
  readonly ports: Pick<BrokerPorts, 'clock' | 'random'>
}

/** One topic of a full request, which may name a topic more than once. */
export interface Listed {
  readonly topic: FetchedTopic
  readonly reads: readonly PartitionRead[]
}

export class FetchSession implements ReadOwner {
  /** 0 unless the client has asked for a session and got one. */
  id = 0
  /** The current request's partitions in its order. Undefined if it is incremental. */
  listed: readonly Listed[] | undefined
  /** The partitions that are not idle, which the current request must read. */
  active: PartitionRead[] = []
  /** Set while a request waits for records. */
  onActive: ((read: PartitionRead) => void) | undefined
  isolation: Isolation = 'uncommitted'
  partitionCount = 0
  readonly topics: Map<string, FetchedTopic> = new Map()
  private readonly connection: Connection
  private readonly charge: Charge
  private nextEpoch = 0
  /** Counts the requests. */
  private serial = 0
  private lastOrder = 0
  /** The partition that last went to the back, if its request was not kept. */
  private lastServed: { readonly key: string; readonly partition: number } | undefined
  /** The total length of the topics' names. */
  private nameChars = 0
  /** Those that got records in the previous response. The client may not have taken them. */
  private delivered: PartitionRead[] = []
  private version = 0
  private rack = ''
  private principal: RequestContext['principal']
  private user: object | undefined
  /** Whether the partitions outlast the current request. */
  private isKept = false
  /** On the monotonic clock. Infinity during a request. */
  private unusedSinceMs = 0

  constructor(connection: Connection) {
    this.connection = connection
    this.charge = connection.memory.lastingCharge('streams')
  }

  /** Starts a request, which `end` ends. Returns an error code instead if it does not fit the session. */
  begin(request: FetchRequest, version: number): number {
    const { principal } = this.connection.context
    const isIncremental = request.sessionId !== 0 && request.sessionEpoch > 0
    if (principal?.name !== this.principal?.name) this.clear()
    const errorCode = isIncremental ? this.checkSession(request, version) : KAFKA_ERROR.NONE
    if (errorCode !== KAFKA_ERROR.NONE) return errorCode
    if (usesTopicIds(version) !== usesTopicIds(this.version)) this.clear()
    this.serial++
    this.applyOptions(request, version)
    if (isIncremental) this.applyChanges(request)
    else this.replaceAll(request)
    this.resumeOrder()
    for (const read of this.delivered) read.checkOffset()
    this.delivered = []
    this.isKept = this.reserve() && this.partitionCount > 0
    if (!this.isKept && isIncremental && this.partitionCount > 0) {
      this.clear()
      return KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND
    }
    if (!this.isKept) this.id = 0
    else if (!isIncremental) this.id = request.sessionEpoch === 0 ? this.newId() : 0
    this.nextEpoch = (request.sessionEpoch % INT32_MAX) + 1
    this.unusedSinceMs = Infinity
    return KAFKA_ERROR.NONE
  }

  /** Makes the partitions idle that have nothing more to report. Call when the response is built. */
  end(): void {
    this.listed = undefined
    this.unusedSinceMs = this.connection.ports.clock.monotonic()
    if (!this.isKept) return this.clear()
    const reads = this.active
    this.active = []
    for (const read of reads) {
      if (read.isAheadOfClient) this.delivered.push(read)
      read.endRequest()
    }
  }

  /** The active partitions that the request has not refused, in the order in which to read them. */
  unansweredInOrder(): PartitionRead[] {
    return this.active.sort(byOrder).filter(({ response }) => response === undefined)
  }

  /** Call for each partition that has had its turn. */
  moveToBack(read: PartitionRead): void {
    read.order = ++this.lastOrder
    if (!this.isKept) this.lastServed = { key: this.keyOf(read.topic), partition: read.partition }
  }

  activate(read: PartitionRead): void {
    this.active.push(read)
    this.onActive?.(read)
  }

  /** Whether it is unused, or holds memory that consume streams may need. */
  mustBeEvicted(nowMs: number): boolean {
    return (
      this.isKept &&
      (nowMs - this.unusedSinceMs >= FETCH_SESSION_UNUSED_MS_MAX || !this.poolHasRoom(0))
    )
  }

  /** During a request, this takes effect when the request ends. */
  evict(): void {
    this.isKept = false
    if (this.unusedSinceMs !== Infinity) this.clear()
  }

  /** Drops all partitions and their watches. */
  clear(): void {
    for (const topic of this.topics.values()) for (const read of topic.reads.values()) read.close()
    this.topics.clear()
    this.active = []
    this.onActive = undefined
    this.delivered = []
    this.partitionCount = 0
    this.nameChars = 0
    this.id = 0
    this.isKept = false
    this.charge.release()
  }

  private checkSession({ sessionId, sessionEpoch }: FetchRequest, version: number): number {
    if (sessionId !== this.id) return KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND
    if (sessionEpoch !== this.nextEpoch) return KAFKA_ERROR.INVALID_FETCH_SESSION_EPOCH
    return usesTopicIds(version) === usesTopicIds(this.version)
      ? KAFKA_ERROR.NONE
      : KAFKA_ERROR.FETCH_SESSION_TOPIC_ID_ERROR
  }

  /** A reader is opened for one isolation, login and set of grants, and the rest decides where it may read. */
  private applyOptions(request: FetchRequest, version: number): void {
    const { principal } = this.connection.context
    const user = principal?.currentUser?.()
    const isolation = isolationOf(request)
    const isSame =
      isolation === this.isolation &&
      principal === this.principal &&
      user === this.user &&
      version === this.version &&
      request.rackId === this.rack
    if (isSame) return
    this.isolation = isolation
    this.principal = principal
    this.user = user
    this.version = version
    this.rack = request.rackId
    for (const topic of this.topics.values()) for (const read of topic.reads.values()) read.reset()
  }

  private applyChanges({ topics, forgottenTopicsData }: FetchRequest): void {
    for (const asked of topics) {
      if (asked.partitions.length === 0) continue
      const topic = this.topicOf(asked)
      for (const each of asked.partitions) this.readOf(topic, each.partition).update(each)
    }
    if (forgottenTopicsData.length === 0) return
    for (const forgotten of forgottenTopicsData) {
      const topic = this.topics.get(this.keyOf(forgotten))
      for (const partition of forgotten.partitions) {
        const read = topic?.reads.get(partition)
        if (read !== undefined) this.remove(read)
      }
    }
    this.active = this.active.filter((read) => read.topic.reads.get(read.partition) === read)
  }

  /** As in Kafka, a partition that is named twice is read once, from the offset that came last. */
  private replaceAll(request: FetchRequest): void {
    const { serial } = this
    const listed: Listed[] = []
    let count = 0
    for (const asked of request.topics) {
      if (asked.partitions.length === 0) continue
      const topic = this.topicOf(asked)
      const reads: PartitionRead[] = []
      for (const each of asked.partitions) {
        const read = this.readOf(topic, each.partition)
        read.update(each)
        if (read.listedIn !== serial) reads.push(read)
        read.listedIn = serial
      }
      count += reads.length
      if (reads.length > 0) listed.push({ topic, reads })
    }
    if (count < this.partitionCount) {
      for (const topic of this.topics.values())
        for (const read of topic.reads.values()) if (read.listedIn !== serial) this.remove(read)
    }
    this.listed = listed
    this.active = []
    for (const { reads } of listed)
      for (const read of reads) if (!read.isIdle) this.active.push(read)
  }

  /** The order is lost with partitions that are not kept, so reading resumes after the last one served. */
  private resumeOrder(): void {
    const { lastServed } = this
    if (lastServed === undefined) return
    this.lastServed = undefined
    const last = this.topics.get(lastServed.key)?.reads.get(lastServed.partition)?.order ?? 0
    for (const read of this.active) if (read.order <= last) read.order = ++this.lastOrder
  }

  private keyOf({ topic, topicId }: Pick<FetchedTopic, 'topic' | 'topicId'>): string {
    return usesTopicIds(this.version) ? topicId : topic
  }

  private topicOf(asked: Pick<FetchedTopic, 'topic' | 'topicId'>): FetchedTopic {
    return getOrAdd(this.topics, this.keyOf(asked), () => {
      this.nameChars += asked.topic.length
      return new FetchedTopic(asked, usesTopicIds(this.version))
    })
  }

  private readOf(topic: FetchedTopic, partition: number): PartitionRead {
    let read = topic.reads.get(partition)
    if (read === undefined) {
      read = new PartitionRead(this, topic, partition)
      read.order = ++this.lastOrder
      topic.reads.set(partition, read)
      this.partitionCount++
      this.active.push(read)
    }
    return read
  }

  private remove(read: PartitionRead): void {
    const { topic } = read
    read.close()
    topic.reads.delete(read.partition)
    this.partitionCount--
    if (topic.reads.size > 0) return
    this.topics.delete(this.keyOf(topic))
    this.nameChars -= topic.topic.length
  }

  private reserve(): boolean {
    const items = this.partitionCount + this.topics.size
    const growth = items * ITEM_BYTES + this.nameChars * NAME_CHAR_BYTES - this.charge.bytes
    if (growth > 0) return this.poolHasRoom(growth) && this.charge.tryAdd(growth)
    this.charge.set(this.charge.bytes + growth)
    return true
  }

  private poolHasRoom(bytes: number): boolean {
    const { pool } = this.charge.account
    return pool.bytes + bytes <= POOL_SHARE_MAX * pool.bytesMax
  }

  private newId(): number {
    return 1 + Math.floor(this.connection.ports.random.float() * (INT32_MAX - 1))
  }
}

function byOrder(a: PartitionRead, b: PartitionRead): number {
  return a.order - b.order
}

function usesTopicIds(version: number): boolean {
  return version >= TOPIC_ID_VERSION
}
